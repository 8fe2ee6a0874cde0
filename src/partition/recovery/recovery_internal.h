/*
 * recovery_internal.h — the state of a recovery, which recovery.c and recovery_threads.c share.
 *
 * Whatever is found about one partition is written only to that partition's slots (in the keyspace,
 * groups, sessions, group logs, last_seen and is_baseless).  So several threads, each with its own
 * struct recovery, may work on different partitions of one store at the same time.  Totals are kept
 * in the struct itself.
 */
#pragma once

#include "partition/recovery/recovery.h"
#include "partition/recovery/recovery_member.h"
#include "storage/snapshot/snapshot.h"

struct recovery_lanes;

/* A snapshot file that recovery has rejected because it is damaged. */
struct rejected {
    uint32_t group;
    char file[64];
};

struct recovery {
    struct io *io;
    struct log *log;
    const struct recovery_options *options;
    struct shard *shard;
    struct recovery_result *result;
    struct aof_reader *reader;
    /* The worker threads of a parallel recovery, or NULL if this thread does all the work. */
    struct recovery_lanes *lanes;
    /* The recovery state of the Raft logs.  It is used only if is_clustered is set. */
    struct recovery_member member;
    bool is_clustered;
    /* For each group, the sequence number of the newest log record that was read.  The array is
     * owned by this struct. */
    uint64_t *last_seen;
    /* For each group, true if none of its snapshots was intact, so that only a log from index 1 can
     * restore it.  The array is owned by this struct. */
    bool *is_baseless;
    /* The damaged snapshot files that were found.  The array is owned by this struct. */
    struct rejected *rejected;
    uint32_t rejected_count;
    /* The sequence number of the last log entry that was read, whose time is result->newest_ms. */
    uint64_t newest_sequence;
    /* The number of lost log records that have not yet been attributed to a partition by a gap in
     * its indexes. */
    uint64_t unexplained;
    /* The highest log sequence number that any loaded snapshot covers. */
    uint64_t covered_sequence;
    /* The highest sequence number of a log record that was lost through damage. */
    uint64_t last_damage;
    /* The number of acknowledged records that are missing at the end of the log. */
    uint64_t cut_records;
    /* The sequence number and the segment number with which the log continues after recovery. */
    uint64_t next_sequence, next_segment;
    uint64_t start_ns;
    /* The bytes of the log that have been reported as read to the progress counter. */
    uint64_t log_done;
    /* The file size of the snapshot that was just loaded. */
    uint64_t file_bytes;
    /* The auxiliary data (Raft configuration, and replies stored for retries) of the snapshot that
     * was just loaded. */
    struct buffer aux;
    /* True if sequence numbers were skipped before next_sequence.  Only the header of the next log
     * segment will record that gap. */
    bool has_left_gap;
    /* True if files of another node were found, in which case the node refuses to start. */
    bool has_foreign;
    char *error;
    size_t error_size;
};

/* Loads the newest intact snapshot among `files`, which all belong to the same group. */
void recovery_load_group(struct recovery *recovery, const struct snapshot_file *files,
                         uint32_t count);
/* Replays the next record of the log.  Returns a negative value if this version of the program
 * cannot apply the record. */
[[nodiscard]] int recovery_replay(struct recovery *recovery, const struct aof_record *record);

/* ── recovery_member.c, for recovery_replica_positions.c ─────────────────────────────────────── */

/* Returns the recovery state of a group's log, or NULL if no layout of groups has such a group
 * number. */
struct group_log *group_log_of(const struct recovery_member *member, uint32_t group);
uint32_t group_log_number(const struct recovery_member *member, const struct group_log *log);

static inline uint64_t group_log_last(const struct group_log *log)
{
    return log->applied + (log->kept_end - log->kept_head);
}

/* Drops the group's buffered, unapplied log entries from `from_index` on. */
void group_log_drop(struct group_log *log, uint64_t from_index);

/* Makes the snapshot `base` the starting point of the group's log.  The log must have no buffered
 * entries. */
void group_log_stand_at(struct group_log *log, const struct partition_base *base);

/* Applies all buffered entries of the group's log as if they were committed.  Returns false if it
 * has skipped an entry that cannot be applied. */
bool group_log_apply_all(struct recovery_member *member, struct group_log *log);

/* Applies the group's log up to the entry of the snapshot `base`, if the log has that entry, since
 * a snapshot proves that its entry is committed.  Returns false if an entry cannot be applied. */
[[nodiscard]] bool group_log_commit_to(struct recovery_member *member, struct group_log *log,
                                       const struct partition_base *base);

/* Returns a Raft configuration in which this node does not vote. */
struct raft_config recovery_member_config_of_others(const struct recovery_member *member);

/* Starts a new cluster from this node's data: all records below `sequence` count as committed, and
 * no other node votes.  `is_now` says that the new cluster begins with this start.  Otherwise the
 * meta file (the meta group's snapshot) already belongs to it.  Returns false if an entry that
 * cannot be applied was skipped. */
bool recovery_member_refound(struct recovery_member *member, uint64_t sequence, bool is_now);

/* ── recovery_threads.c: the same, by several threads ────────────────────────────────────────── */

/* Starts up to `count` worker threads (lanes) that recover partitions in parallel.  Returns NULL if
 * the system cannot provide the threads. */
struct recovery_lanes *recovery_lanes_new(struct recovery *whole, uint32_t count);
/* Has a worker thread load a group's snapshot, as recovery_load_group does.  `files` must stay
 * valid until the next recovery_lanes_gather. */
void recovery_lanes_load(struct recovery_lanes *lanes, const struct snapshot_file *files,
                         uint32_t count);
/* Has a worker thread replay a log record, as recovery_replay does.  The record is a partition's
 * entry or Raft state, and is copied. */
void recovery_lanes_replay(struct recovery_lanes *lanes, const struct aof_record *record);
/* Has a worker thread apply a committed entry of a multi-partition group to `partition`.  The entry
 * is copied. */
void recovery_lanes_apply(struct recovery_lanes *lanes, uint32_t partition, struct slice entry);

/* Returns true if a recovery thread has met a fatal error.  recovery_lanes_gather then reports the
 * error. */
bool recovery_lanes_failed(const struct recovery_lanes *lanes);
/* Waits for all recovery threads, and merges their results into the main recovery.  Returns a
 * negative value if a thread has failed, with the reason in whole->error. */
int recovery_lanes_gather(struct recovery_lanes *lanes);
/* Stops the recovery threads and frees them.  `lanes` may be NULL. */
void recovery_lanes_free(struct recovery_lanes *lanes);
