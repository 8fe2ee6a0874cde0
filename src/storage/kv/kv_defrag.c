/*
 * kv_defrag.c — entries move out of nearly empty pages.
 *
 * Only the table points to an entry, and walks, which begin their group anew when something has
 * changed.  A long text moves with its entry unless others share it.  The nodes of large
 * collections stay where they are.
 *
 * Read next: base/mem.h (which pages are sparse), partition/memory/defrag.h (when this is done).
 */
#include "base/assert.h"
#include "base/mem.h"
#include "storage/kv/kv_internal.h"

/* Entries, and the texts of some; pairs stand beside each other. */
struct batch {
    struct kv_entry *entries[MEM_SPARSE_MAX];
    void *memory[MEM_SPARSE_MAX];
    uint32_t count;
};

static uint32_t move_entry(struct kv *kv, struct kv_entry *entry)
{
    struct slice key = kv_entry_key_slice(entry);
    uint64_t hash = kv_hash(kv, key);
    struct kv_place place = kv_table_find(&kv->table, key, hash);
    ASSERT(place.bucket != NULL && kv_place_entry(place) == entry);
    kv_table_replace(&kv->table, place, hash, kv_entry_move(entry));
    return 1;
}

static uint32_t batch_move(struct kv *kv, struct batch *batch)
{
    bool is_sparse[MEM_SPARSE_MAX];
    uint32_t moved = 0;
    mem_find_sparse(batch->memory, batch->count, is_sparse);
    for (uint32_t i = 0; i < batch->count; i++) {
        if (!is_sparse[i]) {
            continue;
        }
        if (batch->memory[i] == batch->entries[i]) {
            moved += move_entry(kv, batch->entries[i]);
        } else {
            kv_entry_move_text(batch->entries[i]);
            moved += 1;
        }
    }
    batch->count = 0;
    return moved;
}

/* A text comes before its entry, which must still be where it was then. */
static void batch_add(struct batch *batch, struct kv_entry *entry)
{
    void *text = kv_entry_own_text(entry);
    if (text != NULL) {
        batch->entries[batch->count] = entry;
        batch->memory[batch->count++] = text;
    }
    batch->entries[batch->count] = entry;
    batch->memory[batch->count++] = entry;
}

uint32_t kv_defrag(struct kv *kv, uint64_t *position, uint32_t count)
{
    enum { SCAN = 128 };
    const struct kv_entry *entries[SCAN + KV_SCAN_SLACK];
    struct batch batch = { .count = 0 };
    uint32_t moved = 0;
    uint32_t seen = 0;
    do {
        uint32_t found = kv_scan(kv, position, SCAN, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < found; i++) {
            batch_add(&batch, (struct kv_entry *)(uintptr_t)entries[i]);
            if (batch.count + 2 > MEM_SPARSE_MAX) {
                moved += batch_move(kv, &batch);
            }
        }
        seen += found;
    } while (*position != 0 && seen < count);
    moved += batch_move(kv, &batch);
    kv->changes += moved; /* walks look again */
    return moved;
}
