/*
 * defrag_step_interface.h — the interface through which data structures take part in one step of
 * memory defragmentation.
 *
 * A data structure offers its allocations to the mover one by one, and stores the pointers that it
 * gets back.  It stops when the step's budget is used up, and resumes there in the next step.  Only
 * addresses change, never sizes or contents, so replicas may defragment independently.
 *
 * Read next: mem.h (which pages are sparse), partition/memory/defrag.h (when defragmentation runs).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Which allocations may be moved in this defragmentation step. */
enum mover_reach {
    MOVE_NOTHING,
    /* Only values with a single owner may move, which a write could change in place anyway.  A
     * reader may hold pointers into shared values. */
    MOVE_UNSHARED,
    MOVE_ALL,
};

struct mover {
    enum mover_reach reach;
    /* The budget of this defragmentation step, which ends once `seen`, the number of allocations
     * examined, reaches it. */
    uint64_t seen_max;
    uint64_t seen, moved;
    /* The number of allocations in sparsely used pages that could not be moved now, but may be
     * moved later. */
    uint64_t held;
};

static inline bool mover_has_budget(const struct mover *mover)
{
    return mover->seen < mover->seen_max;
}

/* Counts the block as examined, and returns whether defragmentation should move it now.
 * `is_shared` says that it belongs to a value with several owners. */
bool mover_wants(struct mover *mover, const void *block, size_t size, bool is_shared);
/* Moves a block for which mover_wants returned true, and returns its new address. */
[[nodiscard]] void *mover_move(struct mover *mover, void *block, size_t size);
/* Moves the block if mover_wants says so, and returns its current address.  The caller must hold
 * the only pointer to the block. */
[[nodiscard]] void *mover_offer(struct mover *mover, void *block, size_t size, bool is_shared);
