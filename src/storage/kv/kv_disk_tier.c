/*
 * kv_disk_tier.c — see kv_disk_tier.h.  Its sections are setup and teardown, counting, saving,
 * unloading and loading.
 */
#include "storage/kv/kv_disk_tier.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/mem.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/items_large_value.h"

enum {
    /* The maximum number of entries in one segment of the hash table. */
    PICKED_MAX = KV_BLOCKS_MAX * KV_BLOCK_BUCKETS * KV_BUCKET_SLOTS,
    /* The assumed minimum size of a tree node.  It is used to estimate how many nodes to free after
     * values are unloaded. */
    NODE_BYTES_MIN = 64,
};

thread_local uint64_t kv_unread_at;

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

void kv_file_unref(struct kv_file *file)
{
    if (file != NULL && --file->refs == 0) {
        file->ops->free(file);
    }
}

void kv_tier_begin(struct kv *kv)
{
    ASSERT(kv->tier == NULL && !kv_is_overlay(kv));
    kv->tier = mem_zalloc(sizeof(*kv->tier));
    kv->tier->stats.is_counted = kv->table.count == 0;
}

void kv_tier_reclaim(struct kv *kv)
{
    struct kv_tier *tier = kv->tier;
    while (tier->retired_count > 0) {
        kv_entry_free(tier->retired[--tier->retired_count]);
    }
    mem_free(tier->retired);
    tier->retired = NULL;
    tier->retired_capacity = 0;
    buffer_free(&tier->unread);
}

void kv_tier_end(struct kv *kv)
{
    ASSERT(kv->tier->stats.cold_keys == 0);
    kv_tier_reclaim(kv);
    kv_file_unref(kv->tier->file);
    mem_free(kv->tier);
    kv->tier = NULL;
}

const struct kv_tier_stats *kv_tier_stats(const struct kv *kv)
{
    return kv->tier != NULL ? &kv->tier->stats : NULL;
}

uint64_t kv_saved_bytes(const struct kv *kv)
{
    const struct kv_tier_stats *stats = kv_tier_stats(kv);
    return stats != NULL && stats->movable_bytes > stats->unsaved_bytes
               ? stats->movable_bytes - stats->unsaved_bytes
               : 0;
}

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

static void count(struct kv_tier *tier, const struct kv_entry *entry, enum kv_tier_change change)
{
    struct kv_tier_stats *stats = &tier->stats;
    uint64_t sign = change == TIER_GONE ? UINT64_MAX : 1;
    uint64_t version = kv_entry_version(entry);
    if (kv_entry_is_stub(entry)) {
        stats->cold_keys += sign;
        stats->cold_bytes += sign * kv_entry_data_bytes(entry);
        stats->stub_bytes += sign * kv_entry_memory(entry);
        return;
    }
    if (!kv_entry_is_movable(entry)) {
        return;
    }
    if (UNLIKELY(version < tier->saving_below) && change == TIER_WRITTEN) {
        tier->saved_below = tier->saving_below = 0;
        stats->unsaved_bytes = stats->fresh_bytes = stats->movable_bytes;
    }
    uint64_t bytes = sign * kv_entry_data_bytes(entry);
    stats->movable_bytes += bytes;
    stats->unsaved_bytes += version >= tier->saved_below ? bytes : 0;
    stats->fresh_bytes += version >= tier->saving_below ? bytes : 0;
    tier->newest = version > tier->newest ? version : tier->newest;
}

void kv_tier_note(struct kv *kv, const struct kv_entry *entry, uint64_t hash,
                  enum kv_tier_change change)
{
    if (LIKELY(kv->tier->stats.is_counted) || hash < kv->tier->counted_below) {
        count(kv->tier, entry, change);
    }
}

void kv_tier_clear(struct kv *kv)
{
    struct kv_tier_stats *stats = &kv->tier->stats;
    *stats = (struct kv_tier_stats){ .is_counted = true, .is_unreadable = stats->is_unreadable };
}

static void count_found(void *context, uint64_t hash, const struct kv_entry *entry)
{
    (void)hash;
    count(context, entry, TIER_BACK);
}

/* Flushed entries are swept first, because no walk shows them, and their removal is deducted. */
void kv_tier_count(struct kv *kv, uint32_t budget)
{
    struct kv_tier *tier = kv->tier;
    ASSERT(!tier->stats.is_counted);
    if (kv->table.has_flushed) {
        (void)kv_sweep(kv, &budget);
        return;
    }
    tier->stats.is_counted =
        !kv_range_unordered(kv, &tier->counted_below, UINT64_MAX, budget, count_found, tier);
}

void kv_tier_verify(const struct kv *kv)
{
    const struct kv_tier_stats *kept = &kv->tier->stats;
    struct kv_tier tier = { .saved_below = kv->tier->saved_below,
                            .saving_below = kv->tier->saving_below };
    (void)kv_range(kv, &(uint64_t){ 0 }, UINT64_MAX, UINT32_MAX, count_found, &tier);
    ASSERT(!kept->is_counted || kv->table.has_flushed ||
           memcmp(kept, &tier.stats, offsetof(struct kv_tier_stats, is_counted)) == 0);
}

/* ── saving ──────────────────────────────────────────────────────────────────────────────────── */

void kv_save_begin(struct kv *kv)
{
    struct kv_tier *tier = kv->tier;
    if (tier->stats.is_counted) {
        tier->saving_below = tier->newest + 1;
        tier->stats.fresh_bytes = 0;
    }
}

void kv_save_end(struct kv *kv, struct kv_file *file)
{
    struct kv_tier *tier = kv->tier;
    kv_file_unref(tier->file);
    tier->file = file;
    tier->saved_below = tier->saving_below;
    tier->stats.unsaved_bytes = tier->stats.fresh_bytes;
    tier->stats.is_unreadable = false;
    tier->unread.size = 0;
}

struct kv_file *kv_tier_file(const struct kv *kv)
{
    return kv->tier != NULL ? kv->tier->file : NULL;
}

/* ── unloading ───────────────────────────────────────────────────────────────────────────────── */

/* The entries that a scan of the partition's hash table has selected.  They are collected first and
 * processed later, because the table must not change during the scan. */
struct picked {
    bool (*is_chosen)(struct picked *picked, const struct kv_entry *entry);
    const struct kv *kv;
    bool spares_used;
    uint32_t looked, count;
    struct kv_walk_item items[PICKED_MAX];
};

static void pick(void *context, uint64_t hash, const struct kv_entry *entry)
{
    struct picked *picked = context;
    picked->looked++;
    if (picked->count < PICKED_MAX && picked->is_chosen(picked, entry)) {
        picked->items[picked->count++] =
            (struct kv_walk_item){ .hash = hash, .entry = (struct kv_entry *)(uintptr_t)entry };
    }
}

static void picked_begin(struct picked *picked, const struct kv *kv,
                         bool (*is_chosen)(struct picked *, const struct kv_entry *))
{
    picked->is_chosen = is_chosen;
    picked->kv = kv;
    picked->spares_used = false;
    picked->looked = picked->count = 0;
}

static void pick_hash(struct picked *picked, uint64_t hash)
{
    struct kv_walk walk;
    for (uint32_t i = 0, count = kv_live_range(&walk, picked->kv, hash, hash); i < count; i++) {
        pick(picked, hash, walk.items[i].entry);
    }
    kv_walk_end(&walk);
}

static bool is_any(struct picked *picked, const struct kv_entry *entry)
{
    (void)picked;
    return !kv_entry_is_stub(entry);
}

static bool is_saved_and_idle(struct picked *picked, const struct kv_entry *entry)
{
    if (kv_entry_is_stub(entry) || kv_entry_version(entry) >= picked->kv->tier->saved_below) {
        return false;
    }
    bool is_used = (kv_entry_flags(entry) & KV_ENTRY_REFERENCED) != 0;
    ((struct kv_entry *)(uintptr_t)entry)->word &= ~((uint64_t)KV_ENTRY_REFERENCED << 48);
    return !is_used || !picked->spares_used;
}

/* Returns whether the entry's value may be dropped from memory now.  A sorted set with removed
 * members still to sweep may not, because other code may hold on to (pin) its trees
 * (values/zset_lazy_range_delete.h). */
static bool may_leave(const struct kv *kv, const struct kv_entry *entry, uint64_t hash)
{
    return kv_entry_flaw(entry) == 0 && kv_entry_is_movable(entry) &&
           (kv_entry_large(entry) == NULL || kv_entry_large(entry)->stale == NULL) &&
           (kv->views_count == 0 || kv_views_can_read(kv, entry, hash));
}

static uint64_t unload_picked(struct kv *kv, const struct picked *picked,
                              const struct kv_guard *guard)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < picked->count; i++) {
        struct kv_entry *entry = picked->items[i].entry;
        uint64_t hash = picked->items[i].hash;
        if (!may_leave(kv, entry, hash) || (guard != NULL && guard->is_held(guard, hash))) {
            continue;
        }
        struct kv_entry *stub = kv_stub_new(entry);
        if (stub != NULL) {
            bytes += kv_entry_data_bytes(entry);
            kv_exchange(kv, entry, hash, stub);
            kv_entry_free(entry);
        }
    }
    if (bytes > 0 && tree_heap_has_trash(&kv->heap)) {
        (void)tree_reclaim(&kv->heap, (uint32_t)(bytes / NODE_BYTES_MIN));
    }
    return bytes;
}

static bool is_saved_and_used(struct picked *picked, const struct kv_entry *entry)
{
    bool is_used = (kv_entry_flags(entry) & KV_ENTRY_REFERENCED) != 0;
    return is_saved_and_idle(picked, entry) && is_used;
}

bool kv_take_use(struct kv *kv, uint64_t hash)
{
    struct picked picked;
    picked_begin(&picked, kv, is_saved_and_used);
    pick_hash(&picked, hash);
    return picked.count > 0;
}

uint64_t kv_unload(struct kv *kv, uint64_t hash, const struct kv_guard *guard)
{
    struct picked picked;
    picked_begin(&picked, kv, is_saved_and_idle);
    pick_hash(&picked, hash);
    return unload_picked(kv, &picked, guard);
}

uint64_t kv_unload_idle(struct kv *kv, uint64_t *position, bool spares_used,
                        const struct kv_guard *guard, uint32_t *looked)
{
    struct picked picked;
    picked_begin(&picked, kv, is_saved_and_idle);
    picked.spares_used = spares_used;
    if (!kv_range_unordered(kv, position, UINT64_MAX, /* budget= */ 1, pick, &picked)) {
        *position = 0;
    }
    *looked += picked.looked + 1;
    return unload_picked(kv, &picked, guard);
}

uint64_t kv_unload_range(struct kv *kv, uint64_t first, uint64_t last)
{
    struct picked picked;
    uint64_t bytes = 0;
    for (bool has_more = true; has_more;) {
        picked_begin(&picked, kv, is_any);
        has_more = kv_range_unordered(kv, &first, last, /* budget= */ 1, pick, &picked);
        bytes += unload_picked(kv, &picked, /* guard= */ NULL);
    }
    return bytes;
}

void kv_unload_saved(struct kv *kv, const struct kv_guard *guard)
{
    uint64_t position = 0;
    for (bool has_more = true; has_more && kv_saved_bytes(kv) > 0; has_more = position != 0) {
        (void)kv_unload_idle(kv, &position, /* spares_used= */ false, guard, &(uint32_t){ 0 });
    }
}

/* ── loading ─────────────────────────────────────────────────────────────────────────────────── */

struct kv_entry *kv_tier_read(struct kv *kv, struct kv_file *file, const struct kv_cursor *cursor,
                              const struct kv_entry *stub, uint64_t hash)
{
    if (!kv_entry_check(stub)) {
        return NULL;
    }
    /* Another key may be in the middle of an edit.  Its observer and journal are detached, so that
     * they do not record the loading of this value. */
    struct tree_observer *observer = kv->heap.observer;
    struct buffer *journal = kv->heap.journal;
    kv->heap.observer = NULL;
    kv->heap.journal = NULL;
    struct kv_entry *entry =
        file != NULL ? file->ops->read(file, cursor, stub, hash, &kv->heap) : NULL;
    kv->heap.observer = observer;
    kv->heap.journal = journal;
    if (entry == NULL) {
        kv_unread_at = ++seals_broken;
    }
    if (entry == NULL && kv->tier != NULL && kv->tier->file == file) {
        kv->tier->stats.is_unreadable = true;
    }
    return entry;
}

const struct kv_entry *kv_tier_load(struct kv *kv, const struct kv_entry *stub, uint64_t hash,
                                    const struct kv_cursor *cursor)
{
    struct kv_tier *tier = kv->tier;
    for (size_t at = 0; at < tier->unread.size; at += sizeof(hash)) {
        if (memcmp(tier->unread.data + at, &hash, sizeof(hash)) == 0) {
            kv_unread_at = ++seals_broken;
            return NULL;
        }
    }
    struct kv_entry *entry = kv_tier_read(kv, tier->file, cursor, stub, hash);
    if (entry == NULL) {
        buffer_append(&tier->unread, &hash, sizeof(hash));
        return NULL;
    }
    entry->word |= (uint64_t)KV_ENTRY_REFERENCED << 48;
    kv_exchange(kv, stub, hash, entry);
    ARRAY_RESERVE(tier->retired, tier->retired_count, tier->retired_capacity, 16);
    tier->retired[tier->retired_count++] = (struct kv_entry *)(uintptr_t)stub;
    tier->file->ops->note_load(tier->file, hash, kv_entry_data_bytes(entry));
    return entry;
}

bool kv_wants_load(struct kv *kv, struct slice key, uint64_t hash)
{
    struct kv_place place = kv_live_place(kv, key, hash);
    if (place.bucket == NULL || kv->tier == NULL) {
        return false;
    }
    struct kv_entry *entry = kv_place_entry(place);
    if (kv_entry_is_stub(entry)) {
        return true;
    }
    entry->word |= (uint64_t)KV_ENTRY_REFERENCED << 48;
    return false;
}

bool kv_is_cold(const struct kv *kv, struct slice key, uint64_t hash)
{
    struct kv_place place = kv_live_place(kv, key, hash);
    return place.bucket != NULL && kv_entry_is_stub(kv_place_entry(place));
}

static bool is_stub(struct picked *picked, const struct kv_entry *entry)
{
    (void)picked;
    return kv_entry_is_stub(entry);
}

uint64_t kv_cold_bytes(const struct kv *kv, uint64_t hash)
{
    struct picked picked;
    picked_begin(&picked, kv, is_stub);
    pick_hash(&picked, hash);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < picked.count; i++) {
        const struct kv_entry *stub = picked.items[i].entry;
        bytes += kv_entry_flaw(stub) == 0 ? kv_entry_data_bytes(stub) : 1;
    }
    return bytes;
}

void kv_load(struct kv *kv, uint64_t hash, const struct kv_cursor *cursor)
{
    struct picked picked;
    picked_begin(&picked, kv, is_stub);
    pick_hash(&picked, hash);
    for (uint32_t i = 0; i < picked.count; i++) {
        (void)kv_tier_load(kv, picked.items[i].entry, hash, cursor);
    }
}

struct kv_entry *kv_read_copy(const struct kv *kv, const struct kv_entry *entry)
{
    if (!kv_entry_is_stub(entry)) {
        return kv_entry_share(entry);
    }
    return kv_tier_read((struct kv *)(uintptr_t)kv, kv->tier->file, /* cursor= */ NULL, entry,
                        kv_hash(kv, kv_entry_key_slice(entry)));
}
