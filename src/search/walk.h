/*
 * walk.h — one walk of a partition's keys feeds all indexes that are to build it.
 *
 * An index joins at the beginning of a partition.  One that has many keys left to read sits out,
 * and gets a later walk, which costs less than the indexing that has caused it.  Within a partition
 * the walk waits while too many keys are unread, so there a slow index does hold up the quick ones.
 *
 * Read next: upkeep.h.
 */
#pragma once

#include "search/prefixes.h"
#include "search/upkeep.h"

/* Begins the next partition if none is under way.  False: it has to wait for the indexes. */
bool walk_goes_on(struct upkeep_shared *shared);
/* After that.  Hands some keys to their indexes; returns the cost, in the bytes of pace_spend. */
size_t walk_step(struct upkeep_shared *shared, struct prefixes *prefixes);
