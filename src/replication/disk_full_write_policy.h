/*
 * disk_full_write_policy.h — decides what a leader does with a write when some disk of its group is
 * full.
 *
 * A write needs room on the leader's disk and on those of a majority:
 *
 * - If the leader's disk is full but a majority has room, the write waits.  The leader is about to
 *   hand the group over, and its successor logs the write.
 * - If full disks leave no majority, the write is refused before it is logged.  Otherwise it would
 *   use up the space that is reserved for deletions, and then time out with an unknown outcome.
 *
 * A hand-over can fail, so the wait ends after half of the request timeout.  What is known of other
 * nodes may be stale.  It only decides when a write is refused, and no guarantee depends on it.
 *
 * Read next: control/health/disk_full_stall_detector.h, which fills in struct disks and has the
 * leadership handed over.
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>

struct consensus;
struct replica;

/* Another member that cannot be counted on to store a write. */
struct unfit_member {
    uint64_t node;
    /* True if the member's disk is full.  Otherwise the member does not answer, or its disk has
     * stalled. */
    bool is_full;
};

struct disks {
    /* True if this node's disk is full, as it is reported to the other members. */
    bool is_own_full;
    uint32_t unfit_count;
    /* The time until which writes wait for another leader to take over from this full node.  0
     * means that no write has met the full disk yet. */
    uint64_t wait_until_ms;
    /* The value of consensus->leadership_changes when writes began to wait for another leader. */
    uint64_t leadership_changes;
    struct unfit_member unfit[MEMBERS_MAX];
};

/* Returns true if a write for which this leader's own disk has no room should wait for another
 * leader to take over, instead of being refused. */
bool disks_await_successor(struct consensus *consensus, const struct replica *replica);
/* Returns true if a write has to be refused although this leader has room for it, because too many
 * of the other voters' disks are full. */
bool disks_lack_majority(const struct consensus *consensus, const struct replica *replica);
/* Returns true if the Raft message that has just arrived is to be dropped, as if it were lost.  It
 * is called while `takes_no_entries` is set.  A group that has no majority without this node's full
 * disk logs only deletions, and those are accepted. */
bool disks_drop_message(const struct consensus *consensus, const struct replica *replica);
