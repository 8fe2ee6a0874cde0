/*
 * partition_state.h — a partition's replication state: its position in its log and its snapshots.
 * Despite its name, struct group describes one partition, not a Raft group.  It is the same on a
 * standalone node and on a cluster member.
 *
 *   applied <= last_index; the entries between them are in flight
 *
 * A standalone node proposes and applies by this struct alone.  On a member the indexes are those
 * of the Raft group that owns the partition, and its replica knows how far that group has got
 * (shard_applied).
 */
#pragma once

#include "replication/applied_index_history.h"
#include "storage/wal/entry.h"

#include <stdint.h>

struct hash_set;

struct group {
    uint64_t term;
    /* The index of the newest log entry that was proposed for the partition. */
    uint64_t last_index;
    /* The index of the newest log entry that was applied to the partition. */
    uint64_t applied;
    /* The timestamp of the newest log entry that was applied to the partition. */
    uint64_t time_ms;

    /* The index and term of the snapshot that the partition's keys were loaded from.  It may be
     * ahead of the rest of its Raft group, and entries up to this index are then skipped. */
    uint64_t base_index, base_term;
    /* True if the partition is refused to clients, because its files failed verification or
     * is_spoiled is set.  A cluster member then fetches it from a peer. */
    bool is_damaged;
    /* True if the partition is damaged only in memory, not in its files
     * (partition/memory_corruption.h).  Applying an entry reads the fields from `applied` up to
     * this one. */
    bool is_spoiled;
    /* For a damaged partition on a cluster member, the index of the newest log entry that it
     * lacks. */
    uint64_t missed_index;

    /* The log index of the partition's newest snapshot, or 0 if it has none.  snapshot_index_before
     * is that of the generation before it. */
    uint64_t snapshot_index;
    uint64_t snapshot_index_before;
    /* The newest snapshot includes every AOF record of the partition up to this sequence number. */
    uint64_t snapshot_sequence;
    /* The AOF must be kept from this sequence number on, so that the older of the two snapshots can
     * still be rolled forward.  It is UINT64_MAX if the partition needs no log. */
    uint64_t needed_sequence;
    /* True if the partition needs a new snapshot even if it has not changed, because one of its
     * files is corrupt. */
    bool wants_snapshot;
    /* The keys that a large change has locked while it is logged in chunks (chunked_change.h), or
     * NULL.  No key may expire or be evicted meanwhile.  The set is not owned. */
    const struct hash_set *staged;
    /* A bit for each range of key hashes in which the replicas differ and no majority agrees
     * (repair/anti_entropy/verify.h).  While any is set, only reads at consistency level ANY are
     * served. */
    uint64_t disputed;

    /* The recent history of `applied`, which tells how far the partition had been applied at an
     * earlier time. */
    struct moments earlier;
};

static inline bool group_is_damaged(const struct group *group)
{
    return group->is_damaged;
}

static inline bool group_is_disputed(const struct group *group)
{
    return group->disputed != 0;
}

/* Records that an entry of the partition was written to the AOF at `sequence`.  The AOF must be
 * kept from the first such entry on. */
static inline void group_logged(struct group *group, uint64_t sequence)
{
    if (group->needed_sequence == UINT64_MAX) {
        group->needed_sequence = sequence;
    }
}

/* Returns true if a decoded log entry, with all entries or commands nested in it, is valid in the
 * log of the Raft group with this number. */
bool entry_belongs(const struct entry *entry, uint32_t number);
