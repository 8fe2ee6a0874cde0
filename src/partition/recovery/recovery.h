/*
 * recovery.h — from a data directory to a serving shard: newest good snapshots, then the log.
 *
 * For each partition the newest snapshot that verifies is loaded (else the one before); then every
 * log entry after it is applied.  What was durable and cannot be read any more is damage: the
 * partitions it may concern are not served (`strict`), or served with what is left (`salvage`).
 * Nothing is ever dropped without a line that says what and where.
 *
 * A member of a cluster applies only what is known to be committed and hands the rest to Raft
 * (recovery_member.h).  There damage is no error to clients: a group that may have lost something
 * is marked suspect, and gets it from its peers.
 */
#pragma once

#include "meta/members.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "storage/data_dir.h"
#include "storage/snapshot/snapshot.h"

struct io;
struct log;
struct recovery;

struct recovery_options {
    const char *dir;
    bool salvage; /* serve damaged partitions with what could be read */
    enum aof_sync sync;
    uint64_t segment_bytes;
    const struct data_dir_meta *meta;
    struct slice users;                 /* of the meta file, which the log may patch */
    bool refounds;                      /* a member begins a new cluster with what it has */
    uint32_t threads;                   /* that share the work; 0 and 1: only the caller's */
    struct recovery_progress *progress; /* NULL: nobody looks */
    struct snapshot_tier tier;
    /* With a tier, saved values leave memory so that the start stays below this; 0: no limit. */
    uint64_t memory_limit;
    /* The last process has written all records below this one (node/lost_log_write_detector.h), or
     * it is 0. */
    uint64_t noted_end;
    /* True if the last process's note is still there, even if it names no end. */
    bool has_note;
    volatile uint64_t *end_note; /* It becomes aof_options.end_note. */
};

/* How far a recovery is; any thread may look. */
struct recovery_progress {
    _Atomic(uint64_t) done_bytes;
    _Atomic(uint64_t) total_bytes; /* of the files that it is going to read */
};

struct recovery_result {
    uint64_t snapshots, snapshot_keys, snapshots_rejected;
    uint64_t records, skipped; /* log records applied; already in a snapshot */
    uint64_t damages;
    bool is_torn;        /* an unacknowledged tail was left behind */
    bool has_lost_cache; /* The log ends before recovery_options.noted_end. */
    bool has_kept_power; /* The machine is known to have run on since the log was written. */
    uint64_t next_segment;
    uint64_t newest_ms; /* time of the last entry read; 0: there was none */
    uint64_t took_ms;
    /* Of a member of a cluster. */
    struct members members;      /* as far as the meta group's entries are committed */
    struct buffer users;         /* owned; the latest (meta/user_list.h) */
    struct layout layout;        /* of `logs`; that of `members` may be older or newer */
    struct replica_log *logs;    /* groups, then the meta group; owned */
    uint32_t logs_count;         /* 0: not clustered */
    uint32_t suspects;           /* groups that may have lost something */
    uint64_t clustered_sequence; /* for the meta file, before anything is appended: it is lower
                                    than it was when the log had ended before it */
};

/* Fills the shard and opens its AOF.  < 0: cannot start; `error` says why in one line. */
[[nodiscard]] int recovery_run(struct io *io, struct log *log,
                               const struct recovery_options *options, struct shard *shard,
                               struct recovery_result *out_result, char *error, size_t error_size);
/* The same in parts, so that the loop can go on meanwhile: recovery_load only reads, and may run on
 * another thread; the shard is its until then.  recovery_open belongs to the loop: it takes the
 * shard that now has what was loaded, and writes.  All that was passed to recovery_begin has to
 * stay until recovery_end.  Who ends in between, and has not given the result's logs away, drops
 * them. */
struct recovery *recovery_begin(struct io *io, struct log *log,
                                const struct recovery_options *options, struct shard *shard,
                                struct recovery_result *out_result, char *error, size_t error_size);
[[nodiscard]] int recovery_load(struct recovery *recovery);
[[nodiscard]] int recovery_open(struct recovery *recovery, struct shard *shard);
void recovery_end(struct recovery *recovery);

/* recovery_progress.c: finds out how much there is to read. */
void recovery_progress_begin(struct io *io, const char *dir, struct recovery_progress *progress);
/* NULL is allowed. */
void recovery_progress_add(struct recovery_progress *progress, uint64_t bytes);

/* Frees the logs, but for the entries' bytes, which consensus_new has taken over. */
void recovery_logs_free(struct recovery_result *result);
/* Frees the bytes as well: nobody took them. */
void recovery_logs_drop(struct recovery_result *result);

/* True when no replica is suspect (any more), but for those that were vacated: their disk says so.
 * NULL: a lone node. */
bool recovery_is_settled(const struct consensus *consensus);
/* Notes in the meta file's contents on which machine, and how, this process writes the log; the
 * next recovery asks for it.  Called at start (is_settled: no suspects), and before every later
 * write of the meta file (is_settled: recovery_is_settled): as long as a replica is suspect these
 * fields keep their old values, so that a crash does not make it look sound.  For the same reason a
 * stop may only be called clean when the node is settled. */
void recovery_stamp(struct io *io, bool is_settled, enum aof_sync sync, struct data_dir_meta *meta);
/* Returns true if the machine has run without a break since the log was last written.  If it hides
 * its boot id, or did so then, the last process's note is the proof: no tmpfs outlasts a boot. */
bool recovery_has_kept_power(struct io *io, const struct data_dir_meta *meta, bool has_note);
/* If the recovery has found that power or cache was lost, makes the meta file's contents say so for
 * as long as recovery_stamp keeps those fields.  A start calls it before it changes any of them. */
void recovery_stamp_loss(const struct recovery_result *result, struct data_dir_meta *meta);
