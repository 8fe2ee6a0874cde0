/*
 * tier.h — a node holds more data than fits into its memory (`max-data`).
 *
 * The snapshot files are the tier.  Every key stays in memory, and a value that its partition's
 * newest file has may leave (storage/kv/kv_tier.h).  Nothing of that is logged: each node decides
 * for itself, and a value that is needed and cold is read on the spot.  The files beside this one
 * see to it that this hardly ever happens:
 *
 *   wants.h       which values a request needs
 *                 (it waits while storage/snapshot/cold_reads.h reads them, and the loop goes on)
 *   log_ahead.h   the same for the entries of a member's log
 *   unload.h      which values leave
 *
 * The *room* is what `maxmemory` leaves for values that can move.  As unsaved ones fill it:
 *
 *   at 3/4   the partition that has most of them for its size gets a snapshot
 *   at 7/8   writes wait; a little earlier while a large file is far from done, so that they go on
 *            at the pace of the disk instead of standing still until it is
 *   at 9/8   the node takes no more entries from other leaders
 *
 * When `max-data` is switched on or `maxmemory` is lowered, unsaved values may fill many rooms.
 * The last two marks then begin at that level, and sink by half of what each snapshot saves.  The
 * other half is for new writes, up to an eighth of the room for each snapshot.
 *
 * A follower that has caught up may be at 9/8 when it becomes a leader.  The mark for its writes
 * then begins at that level too, and sinks in the same way.
 *
 * Where snapshots fail, writes are refused as on a full disk instead.
 *
 * A member that cannot read a value fetches the whole partition from its peers.  Without peers the
 * key answers an error, and the next start takes the older file and the log.
 */
#pragma once

#include "partition/tier/log_ahead.h"
#include "partition/tier/unload.h"
#include "storage/snapshot/cold_reads.h"
#include "storage/snapshot/snapshot.h"

struct log;
struct shard;

/* Of all partitions. */
struct tier_counts {
    struct kv_tier_stats values;
    uint64_t memory_bytes;  /* that the partitions take */
    uint64_t staying_bytes; /* of their data: stubs, and what cannot move */
    uint64_t held_bytes;    /* movable, but a view needs them, or their partition is damaged */
    uint64_t failing_bytes; /* unsaved, in partitions whose last snapshot has failed ... */
    uint64_t spoiled_bytes; /* ... and of those: at a bad value */
};

struct tier {
    struct shard *shard; /* borrowed; shard->tier points back while any value may be cold */
    struct log *log;
    struct cold_files files;
    struct cold_reads reads;
    struct log_ahead ahead;
    struct unloader unloader;

    bool is_on;            /* else what is cold comes back */
    uint64_t memory_limit; /* 0: none */
    uint64_t room_max;     /* only tests lower these two */
    uint64_t unsaved_min;  /* no write waits below it */
    /* `ulimit -n` allows a third open file for each partition (kv_views_take_file). */
    bool has_spare_descriptors;

    struct tier_counts counts;
    uint64_t entries_applied, replacements, failed_reads; /* when those were taken */
    bool is_count_due;
    uint64_t other_bytes; /* that the process had allocated beside them at the last sample */
    uint64_t room_bytes;
    /* So many unsaved bytes count as 3/4 of a room that was lowered; 0: they fit into it. */
    uint64_t inherited_bytes;
    /* So far above 7/8 writes go on, because the node had those bytes when it began to lead. */
    uint64_t surplus_bytes;
    uint32_t leaders_count; /* of the consensus, in the last turn */
    uint64_t loads;
    struct file_failure {
        uint64_t retry_ms;   /* no snapshot before; 0: the last one was good */
        bool has_bad_value;  /* else the disk has failed it */
    } * failures;            /* owned, by partition */
    uint64_t disk_retry_ms;  /* of all partitions, after the latter */
    uint64_t saving_bytes;   /* unsaved ones that the file under way has ... */
    uint32_t saving_percent; /* ... and how far that is */
    bool wants_file, is_behind, is_stuck;
    bool is_slow;      /* a read had been under way for long ... */
    uint64_t timed_ms; /* ... when they were last looked at */

    struct {
        uint32_t partition, ticket;
        uint64_t position;
    } drain;
    _Atomic(int64_t) allowance; /* of the start */
};

void tier_init(struct tier *tier, struct shard *shard, struct log *log);
/* Nothing more is submitted.  `files.busy` has to come to 0 before tier_deinit. */
void tier_stop(struct tier *tier);
/* Before shard_deinit; the struct has to outlive that. */
void tier_deinit(struct tier *tier);
void tier_configure(struct tier *tier, bool is_on, uint64_t memory_limit);

/* How the start loads its files. */
struct snapshot_tier tier_for_start(struct tier *tier);
/* When it is over, before any request. */
void tier_started(struct tier *tier);
/* What a partition that arrives may keep in memory. */
uint64_t tier_spare_bytes(const struct tier *tier);

/* A few times a second, with the allocator's count. */
void tier_sample(struct tier *tier, uint64_t allocated);
/* These two need shard->tier.  Each turn, behind its events.  True: some ticket of cold_reads.h is
 * done, or the disk is slow. */
bool tier_take_reads(struct tier *tier);
/* Each turn, where nobody points to an entry without a lock.  True: writes may go on again. */
bool tier_step(struct tier *tier);
/* All saved values leave now; returns how many have. */
uint64_t tier_unload_all(struct tier *tier);

/* These take shard->tier, which may be NULL. */
bool tier_has_work(const struct tier *tier);
/* As tier_is_slow, but only just after the reads were timed: a few times a second. */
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

/* The disk has failed the last snapshot. */
static inline bool tier_lacks_disk(const struct tier *tier)
{
    return tier != NULL && tier->disk_retry_ms != 0;
}

/* What another node can answer should go there. */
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

/* ── for who writes snapshots ────────────────────────────────────────────────────────────────── */

/* By how much a snapshot of the partition is worth its while now; 0: not at all. */
double tier_file_worth(const struct tier *tier, uint32_t partition);
void tier_note_saving(struct tier *tier, uint32_t partition, uint32_t percent);
/* error: 0, or the writer's. */
void tier_note_saved(struct tier *tier, uint32_t partition, int error);
