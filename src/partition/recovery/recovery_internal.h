/*
 * recovery_internal.h — what recovery.c and recovery_lanes.c share.
 *
 * What is found of one partition is written to that partition's places only (the keyspace, groups,
 * sessions, group logs, last_seen, is_baseless): so several of these structs may work at the same
 * time on different partitions of one shard.  What is summed up is in the struct itself.
 */
#pragma once

#include "partition/recovery/recovery.h"
#include "partition/recovery/recovery_member.h"
#include "storage/snapshot/snapshot.h"

struct recovery_lanes;

/* A damaged snapshot file. */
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
    struct recovery_lanes *lanes;  /* NULL: all is done here */
    struct recovery_member member; /* with is_clustered */
    bool is_clustered;
    uint64_t *last_seen; /* per group: sequence of its newest record read; owned */
    bool *is_baseless;   /* per group: no snapshot was good; only a log from index 1 helps; owned */
    struct rejected *rejected; /* owned */
    uint32_t rejected_count;
    uint64_t newest_sequence;             /* of the last entry, whose time is result->newest_ms */
    uint64_t unexplained;                 /* lost records that no gap has explained yet */
    uint64_t covered_sequence;            /* the newest that a loaded snapshot speaks of */
    uint64_t last_damage;                 /* highest lost sequence */
    uint64_t cut_records;                 /* acknowledged ones that are missing at the log's end */
    uint64_t next_sequence, next_segment; /* where the log goes on */
    uint64_t start_ns;
    uint64_t log_done;   /* bytes of the log that progress knows of */
    uint64_t file_bytes; /* of the snapshot just loaded */
    struct buffer aux;   /* of the snapshot just loaded */
    bool has_left_gap;   /* before next_sequence; only the next segment's header will show it */
    bool has_foreign;    /* files of another node: refuse to start */
    char *error;
    size_t error_size;
};

/* Loads the newest good one of a group's snapshots; `files` are all of that group. */
void recovery_load_group(struct recovery *recovery, const struct snapshot_file *files,
                         uint32_t count);
/* The next record of the log.  < 0: it is nothing that this version can apply. */
MUST_USE int recovery_replay(struct recovery *recovery, const struct aof_record *record);

/* ── recovery_member.c, for recovery_verdict.c ───────────────────────────────────────────────── */

/* NULL: no layout has such a group. */
struct group_log *group_log_of(const struct recovery_member *member, uint32_t group);
uint32_t group_log_number(const struct recovery_member *member, const struct group_log *log);

static inline uint64_t group_log_last(const struct group_log *log)
{
    return log->applied + (log->kept_end - log->kept_head);
}

/* Drops the kept entries from this index on. */
void group_log_drop(struct group_log *log, uint64_t from_index);

/* The snapshot becomes its base; nothing may be kept. */
void group_log_stand_at(struct group_log *log, const struct partition_base *base);

/* Applies all that is kept.  Returns false if it has skipped an entry that cannot be applied. */
bool group_log_apply_all(struct recovery_member *member, struct group_log *log);

/* A snapshot proves that its entry is committed: applies the log up to there, if it has that entry.
 * False: one makes no sense. */
MUST_USE bool group_log_commit_to(struct recovery_member *member, struct group_log *log,
                                  const struct partition_base *base);

/* A configuration in which this node does not vote. */
struct raft_config recovery_member_config_of_others(const struct recovery_member *member);

/* All that was written below `sequence` is committed, and nobody else votes.  is_now: the new
 * cluster begins with this start; else the meta file, the meta group's snapshot, is of the new
 * one.  Returns false if it has skipped an entry that cannot be applied. */
bool recovery_member_refound(struct recovery_member *member, uint64_t sequence, bool is_now);

/* ── recovery_lanes.c: the same, by several threads ──────────────────────────────────────────────
 *
 * Each lane has a row of partitions, and a struct recovery of its own.  It begins with what `whole`
 * knows, and recovery_lanes_gather adds to that what the lanes have found: in between `whole` is
 * not to be looked at.  What concerns several partitions (damage, the meta group) is done by the
 * caller, gathered. */

/* NULL: the machine does not give so many threads. */
struct recovery_lanes *recovery_lanes_new(struct recovery *whole, uint32_t count);
/* As recovery_load_group; `files` stay where they are until the next gather. */
void recovery_lanes_load(struct recovery_lanes *lanes, const struct snapshot_file *files,
                         uint32_t count);
/* As recovery_replay, for an entry of a partition, or what Raft wrote about one.  The record is
 * copied. */
void recovery_lanes_replay(struct recovery_lanes *lanes, const struct aof_record *record);
/* Applies an entry of a wide group, which is committed, to its partition.  It is copied. */
void recovery_lanes_apply(struct recovery_lanes *lanes, uint32_t partition, struct slice entry);

/* True when a lane has found what it cannot go on with; gather says what. */
bool recovery_lanes_failed(const struct recovery_lanes *lanes);
/* < 0: a lane has failed, and whole->error says why. */
int recovery_lanes_gather(struct recovery_lanes *lanes);
void recovery_lanes_free(struct recovery_lanes *lanes); /* NULL is allowed */
