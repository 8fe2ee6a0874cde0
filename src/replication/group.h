/*
 * group.h — one partition's place in its log, the same record on a lone node and on a member.
 *
 *   applied <= last_index; what lies between is under way
 *
 * A lone node proposes and applies by this record alone.  On a member indexes are those of the Raft
 * group that owns the partition, and its replica knows how far that is (shard_applied).
 */
#pragma once

#include "replication/moments.h"
#include "storage/wal/entry.h"

#include <stdbool.h>
#include <stdint.h>

struct hash_set;

struct group {
    uint64_t term;
    uint64_t last_index; /* newest entry proposed */
    uint64_t applied;    /* newest entry applied */
    uint64_t time_ms;    /* of the newest entry applied */

    /* The snapshot that its keys were loaded from.  It may be ahead of the rest of its group: then
     * entries up to here are passed over. */
    uint64_t base_index, base_term;
    /* Apply reads from `applied` up to these two. */
    bool is_damaged;       /* refused to clients: its files did not verify; a member fetches it */
    bool is_spoiled;       /* it is damaged, but only in memory (partition/spoiled.h) */
    uint64_t missed_index; /* of a member's damaged partition: the newest entry that it lacks */

    /* Snapshots: the newest and the one before.  0: none.  The log from `needed_sequence` on must
     * be kept so that the older of two generations could still be rolled forward. */
    uint64_t snapshot_index;
    uint64_t snapshot_index_before;
    uint64_t snapshot_sequence;    /* the snapshot holds every record of the group up to here */
    uint64_t needed_sequence;      /* UINT64_MAX: the log is not needed for this group */
    bool wants_snapshot;           /* though nothing may have changed: a file has gone bad */
    const struct hash_set *staged; /* borrowed: the keys that a large change has locked while it is
                                      logged; no key may be removed then (pieces.h).  NULL: none */
    uint64_t disputed; /* ranges of hashes (bits) about which its replicas do not agree, and no
                          majority does: nothing above ANY is read (repair/anti_entropy/verify.h) */

    struct moments earlier; /* what `applied` has been */
};

static inline bool group_is_damaged(const struct group *group)
{
    return group->is_damaged;
}

static inline bool group_is_disputed(const struct group *group)
{
    return group->disputed != 0;
}

/* An entry stands in the log at `sequence`: the log is needed from the first such on. */
static inline void group_logged(struct group *group, uint64_t sequence)
{
    if (group->needed_sequence == UINT64_MAX) {
        group->needed_sequence = sequence;
    }
}

/* Whether a decoded entry may stand in the log of the group with this number, with all its
 * parts. */
bool entry_belongs(const struct entry *entry, uint32_t number);
