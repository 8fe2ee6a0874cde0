/*
 * group.h — one partition's place in its log, the same record on a lone node and on a member.
 *
 *   applied <= last_index; what lies between is under way
 *
 * A lone node proposes and applies by this record alone.  Of a replicated group the replica knows
 * term and last index as well; `applied` is kept in both.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct group {
    uint64_t term;
    uint64_t last_index; /* newest entry proposed */
    uint64_t applied;    /* newest entry applied */
    uint64_t time_ms;    /* of the newest entry applied */
    /* Snapshots: the newest and the one before.  0: none.  The log from `needed_sequence` on must
     * be kept so that the older of two generations could still be rolled forward. */
    uint64_t snapshot_index;
    uint64_t snapshot_index_before;
    uint64_t snapshot_sequence; /* the snapshot holds every record of the group up to here */
    uint64_t needed_sequence;   /* UINT64_MAX: the log is not needed for this group */
    bool wants_snapshot;        /* though nothing may have changed: a file has gone bad */
    bool is_damaged;            /* refused to clients: its files did not verify */
    uint64_t disputed; /* ranges of hashes (bits) about which its replicas do not agree, and no
                          majority does: nothing above ANY is read (repair/anti_entropy/verify.h) */
};

/* An entry stands in the log at `sequence`: the log is needed from the first such on. */
static inline void group_logged(struct group *group, uint64_t sequence)
{
    if (group->needed_sequence == UINT64_MAX) {
        group->needed_sequence = sequence;
    }
}
