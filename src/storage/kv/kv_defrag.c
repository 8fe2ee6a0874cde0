/*
 * kv_defrag.c — see kv_defrag.h.
 *
 * Only the table points to an entry, and walks, which begin their group anew when something has
 * changed.  A long text stays where it is while other entries share it.
 */
#include "storage/kv/kv_defrag.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/btree/tree_defrag.h"
#include "storage/kv/kv_block.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/items_large.h"

enum {
    SCAN_ENTRIES = 64,
    POSITION_SHIFT = 64 - KV_POSITION_BITS,
    /* A forwarded leaf exists twice for a while.  A pass may add so many bytes ... */
    FORWARDED_BYTES_MIN = 4 << 20,
    FORWARDED_SHARE = 8, /* ... and this part of the partition's nodes */
};

/* The parts of a large value, in the order in which they are visited. */
enum part { PART_HEAD, PART_RANKED, PART_MEMBERS, PART_OWN };

struct kv_pass {
    /* As kv_scan takes it.  Of the entries that have this very position, `passed` are done. */
    uint64_t position;
    uint32_t passed;
    /* Where the pass goes on in the next entry's value. */
    enum part part;
    uint64_t rank;
    bool is_second_round;
    struct tree_forwards forwards;
};

/* True: the tree is done. */
static bool visit_tree(struct kv_pass *pass, struct mover *mover, const struct items_large *large,
                       struct tree *tree)
{
    pass->rank = tree_defrag(mover, &pass->forwards, tree, pass->rank, large->shared.refs > 1);
    return pass->rank == tree_count(tree);
}

static bool visit_part(struct kv_pass *pass, struct mover *mover, struct kv_entry *entry)
{
    struct items_large *large = kv_entry_large(entry);
    const struct value_ops *ops = value_ops_of(large->type);
    switch (pass->part) {
    case PART_HEAD:
        if (large->shared.refs == 1 && large->stale == NULL) { /* nothing else points to it */
            kv_entry_set_shared(entry, mover_offer(mover, large, items_large_size(large->type),
                                                   /* is_shared= */ false));
        }
        return true;
    case PART_RANKED:
        return visit_tree(pass, mover, large, &large->ranked);
    case PART_MEMBERS:
        return visit_tree(pass, mover, large, &large->members);
    case PART_OWN:
        break;
    }
    return ops->defrag == NULL || ops->defrag(large, mover, &pass->rank);
}

/* False: the step has ended within the value. */
static bool visit_value(struct kv_pass *pass, struct mover *mover, struct kv_entry *entry)
{
    struct kv_block *block = kv_entry_block(entry);
    if (block != NULL && block->shared.refs == 1) {
        kv_entry_set_shared(
            entry, mover_offer(mover, block, kv_block_memory(block->size), /* is_shared= */ false));
    }
    for (; kv_entry_large(entry) != NULL && pass->part <= PART_OWN; pass->part++) {
        if (!visit_part(pass, mover, entry)) {
            return false;
        }
        pass->rank = 0;
    }
    pass->part = PART_HEAD;
    pass->rank = 0;
    return true;
}

static void visit_entry(struct kv *kv, struct mover *mover, struct kv_entry *entry)
{
    if (!mover_wants(mover, entry, kv_entry_own_bytes(entry), /* is_shared= */ false)) {
        return;
    }
    struct slice key = kv_entry_key_slice(entry);
    uint64_t hash = kv_hash(kv, key);
    struct kv_place place = kv_table_find(&kv->table, key, hash);
    ASSERT(place.bucket != NULL && kv_place_entry(place) == entry);
    kv_table_replace(&kv->table, place, hash, mover_move(mover, entry, kv_entry_own_bytes(entry)));
}

static uint64_t position_of(const struct kv *kv, const struct kv_entry *entry)
{
    return kv_hash(kv, kv_entry_key_slice(entry)) >> POSITION_SHIFT << POSITION_SHIFT;
}

/* Visits a few entries.  True: they were the last. */
static bool visit_some(struct kv *kv, struct kv_pass *pass, struct mover *mover)
{
    const struct kv_entry *entries[SCAN_ENTRIES + KV_SCAN_SLACK];
    uint64_t next = pass->position;
    uint32_t found = kv_scan(kv, &next, SCAN_ENTRIES, entries, ARRAY_COUNT(entries));
    if (found > 0 && position_of(kv, entries[0]) != pass->position) { /* that key is gone */
        pass->passed = 0;
        pass->part = PART_HEAD;
        pass->rank = 0;
    }
    uint32_t done = pass->passed < found ? pass->passed : found;
    while (done < found && mover_goes_on(mover) &&
           visit_value(pass, mover, (struct kv_entry *)(uintptr_t)entries[done])) {
        done += 1;
    }
    uint32_t first = pass->passed;
    pass->position = done < found ? position_of(kv, entries[done]) : next;
    pass->passed = 0;
    while (done < found && pass->passed < done &&
           position_of(kv, entries[done - pass->passed - 1]) == pass->position) {
        pass->passed += 1;
    }
    for (uint32_t i = first; i < done; i++) { /* last, since `entries` is stale afterwards */
        visit_entry(kv, mover, (struct kv_entry *)(uintptr_t)entries[i]);
    }
    return done == found && next == 0;
}

bool kv_defrag(struct kv *kv, struct mover *mover)
{
    if (kv->pass == NULL) {
        kv->pass = mem_zalloc(sizeof(*kv->pass));
        kv->pass->forwards = tree_forwards_make(
            &kv->heap, FORWARDED_BYTES_MIN + kv->heap.nodes_bytes / FORWARDED_SHARE);
    }
    struct kv_pass *pass = kv->pass;
    uint64_t moved = mover->moved;
    if (mover->reach == MOVE_ALL && kv_is_shown(kv)) {
        mover->reach = MOVE_UNSHARED;
    }
    bool is_over = false;
    while (!is_over && mover_goes_on(mover)) {
        is_over = visit_some(kv, pass, mover);
    }
    kv->changes += mover->moved - moved; /* walks look again */
    if (is_over && !pass->is_second_round && pass->forwards.table.root != NULL) {
        *pass = (struct kv_pass){ .is_second_round = true, .forwards = pass->forwards };
        pass->forwards.room_bytes = 0;
        return false;
    }
    if (is_over) {
        kv_defrag_end(kv);
    }
    return is_over;
}

void kv_defrag_end(struct kv *kv)
{
    if (kv->pass != NULL) {
        tree_forwards_clear(&kv->pass->forwards);
        mem_free(kv->pass);
        kv->pass = NULL;
    }
}
