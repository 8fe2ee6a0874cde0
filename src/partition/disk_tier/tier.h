/*
 * tier.h — tiered storage: lets a node hold more data than fits into its memory (`max-data`).
 *
 * The snapshot files are the disk tier.  Every key stays in memory, and a *saved* value, one that
 * is in its partition's newest file, may be unloaded (storage/kv/kv_disk_tier.h).  None of that is
 * logged: each node decides for itself, and a value that is needed but cold is loaded with a
 * blocking read.  The neighbouring files make such reads rare:
 *
 *   needed_values_of_command.h   finds the values that a request needs (the request waits while
 *                                storage/snapshot/cold_value_reads.h reads them, and the event loop
 *                                goes on)
 *   log_value_prefetch.h         does the same for the entries of a member's log
 *   value_unload_policy.h        chooses the values to unload
 *
 * The *room* is the memory that `maxmemory` leaves for values that can move to disk.  As unsaved
 * values fill it:
 *
 *   at 3/4   the partition that has most of them for its size gets a snapshot
 *   at 7/8   writes wait; a little earlier while a large file is far from done, so that they go on
 *            at the pace of the disk instead of stalling until it is done
 *   at 9/8   the node accepts no more entries from other leaders
 *
 * When `max-data` is switched on or `maxmemory` is lowered, unsaved values may fill the room many
 * times over.  The last two thresholds then begin at that level, and sink by half of what each
 * snapshot saves.  The other half is for new writes, up to an eighth of the room for each snapshot.
 *
 * A follower that has caught up may be at 9/8 when it becomes a leader.  The threshold for its
 * writes then begins at that level too, and sinks in the same way.
 *
 * If snapshots fail, writes are refused instead, as on a full disk.
 *
 * A member that cannot read a value fetches the whole partition from its peers.  Without peers,
 * reads of the key return an error, and the next start uses the older file and the log.
 */
#pragma once

#include "partition/disk_tier/log_value_prefetch.h"
#include "partition/disk_tier/value_unload_policy.h"
#include "storage/snapshot/cold_value_reads.h"
#include "storage/snapshot/snapshot.h"

struct log;
struct shard;

/* The statistics of tiered storage, summed over all partitions. */
struct tier_counts {
    struct kv_tier_stats values;
    /* The memory that the partitions take. */
    uint64_t memory_bytes;
    /* The bytes of data that have to stay in memory: the keys and metadata of values that are only
     * on disk, and data that cannot move to disk. */
    uint64_t staying_bytes;
    /* The bytes of values that could move to disk, but that a snapshot view needs or whose
     * partition is damaged. */
    uint64_t held_bytes;
    /* The bytes of values that no snapshot file holds yet, in partitions whose last snapshot has
     * failed. */
    uint64_t failing_bytes;
    /* The part of failing_bytes that is in partitions whose snapshot failed because of a corrupt
     * value. */
    uint64_t spoiled_bytes;
};

struct tier {
    /* The node's store, whose `tier` points back to this struct while any value may be only on
     * disk. */
    struct shard *shard;
    struct log *log;
    struct cold_files files;
    struct cold_reads reads;
    struct log_ahead ahead;
    struct unloader unloader;

    /* True if `max-data` is set.  Otherwise all values that are only on disk are loaded back into
     * memory. */
    bool is_on;
    /* The value of `maxmemory`, or 0 if there is no limit. */
    uint64_t memory_limit;
    /* An upper bound on room_bytes, the memory for values that can move to disk.  Only tests lower
     * it. */
    uint64_t room_max;
    /* The thresholds for values that no snapshot file holds yet assume at least this much memory
     * for values, so that writes do not wait for tiny snapshots.  Only tests lower it. */
    uint64_t unsaved_min;
    /* True if `ulimit -n` allows a third open file for each partition (kv_views_take_file). */
    bool has_spare_descriptors;

    struct tier_counts counts;
    /* These counters as they were when the partitions' memory statistics were last summed.  A
     * change means that they have to be summed again. */
    uint64_t entries_applied, replacements, failed_reads;
    bool is_count_due;
    /* The memory that the process had allocated outside the partitions at the last sample. */
    uint64_t other_bytes;
    uint64_t room_bytes;
    /* After the memory limit was lowered, this many bytes of values that no snapshot file holds yet
     * count as filling only 3/4 of the memory for values.  It is 0 once they really fit. */
    uint64_t inherited_bytes;
    /* Values that no snapshot file holds yet may exceed the usual threshold at which writes wait
     * (7/8 of room_bytes) by this much, because the node had those bytes when it became a
     * leader. */
    uint64_t surplus_bytes;
    /* The value of consensus->leaders_count in the last iteration of the event loop, to detect that
     * the node has become a leader. */
    uint32_t leaders_count;
    uint64_t loads;
    /* The state of each partition's last snapshot failure.  The array is owned by this struct. */
    struct file_failure {
        /* The partition gets no snapshot before this time.  It is 0 if its last snapshot
         * succeeded. */
        uint64_t retry_ms;
        /* True if the partition's last snapshot failed because of a corrupt value, not because of
         * the disk. */
        bool has_bad_value;
    } *failures;
    /* After the disk has failed a snapshot, no partition gets a snapshot before this time.
     * Otherwise it is 0. */
    uint64_t disk_retry_ms;
    /* The bytes of values that no snapshot file holds yet, and that the snapshot in progress is
     * going to save. */
    uint64_t saving_bytes;
    /* The progress of the snapshot that is being written, in percent. */
    uint32_t saving_percent;
    bool wants_file, is_behind, is_stuck;
    /* True if some read of a value from disk had been in progress for a long time at the last
     * check. */
    bool is_slow;
    /* The time at which the reads of values from disk were last checked for slowness. */
    uint64_t timed_ms;

    struct {
        uint32_t partition, ticket;
        uint64_t position;
    } drain;
    /* The bytes of values that recovery may still load into memory from the snapshot files. */
    _Atomic(int64_t) allowance;
};

void tier_init(struct tier *tier, struct shard *shard, struct log *log);
/* Stops submitting disk operations.  `files.busy` has to drop to 0 before tier_deinit is called. */
void tier_stop(struct tier *tier);
/* Frees the tier's resources.  Call it before shard_deinit, and keep the struct itself valid until
 * after that. */
void tier_deinit(struct tier *tier);
void tier_configure(struct tier *tier, bool is_on, uint64_t memory_limit);

/* Returns the settings with which recovery loads the snapshot files, including how many bytes of
 * values may stay in memory. */
struct snapshot_tier tier_for_start(struct tier *tier);
/* Tells the tier that recovery has finished.  It must be called before any request runs. */
void tier_started(struct tier *tier);
/* Returns how many bytes of values a partition that is being received from another node may keep in
 * memory. */
uint64_t tier_spare_bytes(const struct tier *tier);

/* Updates the tier's memory statistics.  Call it a few times a second, with the allocator's total
 * of allocated bytes. */
void tier_sample(struct tier *tier, uint64_t allocated);
/* Handles the completed reads of values from disk.  Returns true if a requested batch of reads (a
 * ticket, cold_value_reads.h) is done, or the disk is slow.  Call it in each iteration of the event
 * loop, after its events.  Like tier_step, it requires shard->tier to be set. */
bool tier_take_reads(struct tier *tier);
/* Unloads values as needed, and decides whether writes have to wait.  Returns true if waiting
 * writes may resume.  Call it in each iteration of the event loop, at a point where no unlocked
 * entry is referenced. */
bool tier_step(struct tier *tier);
/* Unloads from memory now all values that a snapshot file holds, and returns how many were
 * unloaded. */
uint64_t tier_unload_all(struct tier *tier);

/* Returns true if the tier has work to do at once.  This function and those below take shard->tier,
 * which may be NULL. */
bool tier_has_work(const struct tier *tier);
/* Returns true if reads of values from disk are slow, like tier_is_slow, but only right after they
 * were timed, which happens a few times a second. */
bool tier_is_found_slow(const struct tier *tier);

static inline bool tier_holds_writes(const struct tier *tier)
{
    return UNLIKELY(tier != NULL) && tier->is_behind && !tier->is_stuck;
}

static inline bool tier_refuses_writes(const struct tier *tier)
{
    return UNLIKELY(tier != NULL) && tier->is_stuck;
}

static inline bool tier_has_failed_file(const struct tier *tier)
{
    return tier != NULL && tier->counts.failing_bytes > 0;
}

/* Returns true if the last snapshot has failed because of a disk error. */
static inline bool tier_lacks_disk(const struct tier *tier)
{
    return tier != NULL && tier->disk_retry_ms != 0;
}

/* Returns true if reads of values from disk are slow, so that requests that another node can answer
 * should be sent there. */
static inline bool tier_is_slow(const struct tier *tier)
{
    return UNLIKELY(tier != NULL) && tier->is_slow;
}

static inline bool tier_is_on(const struct tier *tier)
{
    return UNLIKELY(tier != NULL) && tier->is_on;
}

static inline bool tier_is_read(const struct tier *tier, uint32_t ticket)
{
    return LIKELY(ticket == 0) || tier == NULL || cold_reads_are_done(&tier->reads, ticket);
}

/* ── for the snapshot writer ─────────────────────────────────────────────────────────────────── */

/* Returns how worthwhile a snapshot of the partition is now, as the share of its data that its
 * snapshot file does not hold yet.  0 means that it should get none. */
double tier_file_worth(const struct tier *tier, uint32_t partition);
void tier_note_saving(struct tier *tier, uint32_t partition, uint32_t percent);
/* Records the result of a partition's snapshot.  `error` is 0 on success, or else the snapshot
 * writer's error code. */
void tier_note_saved(struct tier *tier, uint32_t partition, int error);
