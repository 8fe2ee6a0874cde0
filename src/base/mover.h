/*
 * mover.h — one step of defragmentation, as the owners of memory see it.
 *
 * An owner offers its blocks one after the other, and stores the pointers that it gets back.  It
 * stops when the mover has seen enough, and goes on from there in the next step.  Only addresses
 * change, never sizes or contents, so replicas may move their blocks independently.
 *
 * Read next: mem.h (which pages are sparse), partition/memory/defrag.h (when this is done).
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Which blocks may move in this step. */
enum mover_reach {
    MOVE_NOTHING,
    /* A reader may point into shared values, so only what a write may change in place can move. */
    MOVE_UNSHARED,
    MOVE_ALL,
};

struct mover {
    enum mover_reach reach;
    /* The step ends once `seen` has reached this. */
    uint64_t seen_max;
    uint64_t seen, moved;
    /* Blocks in sparse pages that could not move now, but may later. */
    uint64_t held;
};

static inline bool mover_goes_on(const struct mover *mover)
{
    return mover->seen < mover->seen_max;
}

/* Counts the block as seen, and returns whether it should move now.  is_shared: it belongs to a
 * value that has several owners. */
bool mover_wants(struct mover *mover, const void *block, size_t size, bool is_shared);
/* Moves a block that the mover wants.  Returns where it is now. */
MUST_USE void *mover_move(struct mover *mover, void *block, size_t size);
/* Both at once, for a block to which there is one pointer. */
MUST_USE void *mover_offer(struct mover *mover, void *block, size_t size, bool is_shared);
