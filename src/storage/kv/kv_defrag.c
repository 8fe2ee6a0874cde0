/*
 * kv_defrag.c — see kv_defrag.h.
 *
 * An entry can be moved because only the hash tables and iterators point to it, and iterators
 * reload their entries after any change.  A long string is not moved while other entries share it.
 */
#include "storage/kv/kv_defrag.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/btree/tree_defrag.h"
#include "storage/kv/kv_database_tables.h"
#include "storage/kv/kv_internal.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/values/items_large_value.h"

enum {
    SCAN_ENTRIES = 64,
    POSITION_SHIFT = 64 - KV_POSITION_BITS,
    /* A shared tree leaf exists twice while it is being moved.  A pass may always use this many
     * extra bytes for such copies. */
    FORWARDED_BYTES_MIN = 4 << 20,
    /* In addition to FORWARDED_BYTES_MIN, copies of shared leaves may take 1/FORWARDED_SHARE of the
     * memory of the partition's tree nodes. */
    FORWARDED_SHARE = 8,
};

/* The parts of a large value, in the order in which defragmentation visits them. */
enum part { PART_HEAD, PART_RANKED, PART_MEMBERS, PART_OWN };

struct kv_pass {
    /* The kv_scan cursor at which defragmentation resumes.  Of the entries at exactly this
     * position, the first `passed` are done. */
    uint64_t position;
    uint32_t passed;
    /* The part of the next entry's large value, and the item's rank within that part, at which
     * defragmentation resumes. */
    enum part part;
    uint64_t rank;
    bool is_second_round;
    struct tree_forwards forwards;
};

/* Defragments one tree of a large value, resuming at pass->rank.  Returns true if the tree is
 * finished. */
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
        if (large->shared.refs == 1 && large->stale == NULL) {
            /* The value's header can be moved only if nothing but this entry points to it. */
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

/* Defragments an entry's value.  Returns false if the step's budget ran out before the value was
 * finished. */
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
    struct kv_secondary_place secondary = kv_secondary_find(kv, entry, hash);
    struct kv_entry *moved = mover_move(mover, entry, kv_entry_own_bytes(entry));
    kv_table_replace(&kv->table, place, hash, moved);
    kv_secondary_replace(secondary, hash, moved);
}

static uint64_t position_of(const struct kv *kv, const struct kv_entry *entry)
{
    return kv_hash(kv, kv_entry_key_slice(entry)) >> POSITION_SHIFT << POSITION_SHIFT;
}

/* Defragments the next batch of entries.  Returns true if it reached the end of the partition. */
static bool visit_some(struct kv *kv, struct kv_pass *pass, struct mover *mover)
{
    const struct kv_entry *entries[SCAN_ENTRIES + KV_SCAN_SLACK];
    uint64_t next = pass->position;
    uint32_t found = kv_scan(kv, &next, SCAN_ENTRIES, entries, ARRAY_COUNT(entries));
    if (found > 0 && position_of(kv, entries[0]) != pass->position) {
        /* The key at which the previous step paused has been deleted, so the progress within it is
         * reset. */
        pass->passed = 0;
        pass->part = PART_HEAD;
        pass->rank = 0;
    }
    uint32_t done = pass->passed < found ? pass->passed : found;
    while (done < found && mover_has_budget(mover) &&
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
    for (uint32_t i = first; i < done; i++) {
        /* The entries themselves are moved last, because that invalidates the pointers in
         * `entries`. */
        visit_entry(kv, mover, (struct kv_entry *)(uintptr_t)entries[i]);
    }
    return done == found && next == 0;
}

bool kv_defrag(struct kv *kv, struct mover *mover)
{
    if (kv->table.has_flushed) {
        /* A later pass finds the gaps that the sweep is going to leave. */
        kv_defrag_end(kv);
        return true;
    }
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
    while (!is_over && mover_has_budget(mover)) {
        is_over = visit_some(kv, pass, mover);
    }
    /* Raising the change counter makes open iterators reload their pointers to entries. */
    kv->changes += mover->moved - moved;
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
