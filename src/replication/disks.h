/*
 * disks.h — what a leader does with a write when some disk of its group is full.
 *
 * A write needs room on the leader's disk and on those of a majority:
 *
 *   the leader is full, a majority has room   The write waits.  The leader is about to hand the
 *                                             group over, and its successor logs the write.
 *   full disks leave no majority              The write is refused before it is logged.  Otherwise
 *                                             it would use up the space that is kept for deletions,
 *                                             and then time out with an unknown outcome.
 *
 * A hand-over can fail, so the wait ends after half of the request timeout.  What is known of other
 * nodes may be stale: it only decides when a write is refused, and no guarantee rests on it.
 *
 * Read next: control/health/disk_watch.h, which fills this in and has the leadership handed over.
 */
#pragma once

#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct consensus;
struct replica;

/* Another member that cannot be counted on to store a write. */
struct unfit_member {
    uint64_t node;
    bool is_full; /* otherwise it does not answer, or its disk has stalled */
};

struct disks {
    bool is_own_full; /* as the others are told */
    uint32_t unfit_count;
    uint64_t wait_until_ms;      /* for a successor; 0: no write has met the full disk yet */
    uint64_t leadership_changes; /* of the consensus, when that wait began */
    struct unfit_member unfit[MEMBERS_MAX];
};

/* For a write that this leader's own disk has no room for.  True: it waits for a successor. */
bool disks_await_successor(struct consensus *consensus, const struct replica *replica);
/* For a write that this leader has room for.  True: too many of the other voters have none. */
bool disks_lack_majority(const struct consensus *consensus, const struct replica *replica);
/* While `takes_no_entries`, of the message that has just come: to its leader it was lost.  But a
 * group that has no majority without this node's full disk only deletes, and that has to go on. */
bool disks_drop_message(const struct consensus *consensus, const struct replica *replica);
