/*
 * snapshot_transfer_internal.h — what the two ends of a transfer share: snapshot_transfer.c
 * fetches what snapshot_transfer_jobs.c asks for, snapshot_transfer_send.c sends.
 *
 * One BULK link per transfer, dialed by the one who wants the snapshot.  Frames, little-endian:
 *
 *   ASK      u16 partition, u64 lowest index wanted
 *   BEGIN    u16 partition, u64 index, u64 term, u64 time_ms, then the aux part (group_aux.h), of
 *            the
 *            meta group the members (members.h)
 *   BLOCK    u32 entries, then the entries (storage/snapshot/snapshot_block.h)
 *   PIECE    the beginning of the next BLOCK, or more of it: a value may be larger than a frame
 *   END      u64 entries in all, u64 digest over the blocks' checksums
 *   REFUSED  a text for people; only that of transfer_busy is looked at
 *
 * ASK with FLAG_DELTA offers a delta (snapshot_delta.h), BEGIN with it agrees.  Then, behind BEGIN:
 *
 *   OUTLINE  from who asked: u64 index of what he has, more of its outline; FLAG_LAST ends it
 *   GONE     among the blocks: more of what is gone
 *   END      has a third number: u64 digest of all that the sender has
 *
 * Who reads for long without anything to say sends an OUTLINE or a GONE all the same.
 */
#pragma once

#include "base/limits.h"
#include "chaos/rate_limiter.h"
#include "io/io.h"
#include "meta/user_list.h"
#include "partition/catch_up/catch_up.h"
#include "partition/shard.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "storage/snapshot/cold_load.h"
#include "storage/snapshot/snapshot.h"
#include "storage/snapshot/snapshot_delta.h"

enum {
    BEGIN_HEADER_BYTES = 26,
    BLOCK_HEADER_BYTES = 4,
    OUTLINE_HEADER_BYTES = 8,
    END_BYTES = 16,
    END_DELTA_BYTES = 24,
    FLAG_DELTA = 1,
    FLAG_LAST = 1,
    NOTES_BYTES = 16 << 10,     /* of an outline, or of what is gone, are worth a frame ... */
    NOTES_EVERY_MS = 1000,      /* ... and whatever there is after this time */
    BLOCK_ENTRIES = 512,        /* make a block full: some tens of microseconds */
    LINK_QUEUE_BYTES = 1 << 20, /* a sender waits while more than this is on its way */
    PIECE_BYTES = 1 << 20, /* larger blocks are cut, so that turns are short at the lowest rate */
    KEEP_MS = TRANSFER_STALL_MS + 20000,   /* A count lapses so long after the last block. */
    PROGRESSES_MAX = 32,                   /* more copies at once show too little as sent */
    RECLAIM_PER_BLOCK = 2 * BLOCK_ENTRIES, /* This frees more than a block brings. */
    BACKOFF_FIRST_MS = 50,
    BACKOFF_MAX_MS = 5000,
    WRITE_STEP_ENTRIES = 256, /* encoded for the snapshot file in one iteration */
};

static const uint64_t NS_PER_MS = 1000000;

/* Every release says these words. */
static const char transfer_busy[] = "too many transfers are under way";

enum fetch_result {
    FETCHED,
    FETCH_BUSY,    /* the sender has no place now */
    FETCH_REFUSED, /* by a sender that has nothing against a later one */
    FETCH_FAILED,
};

enum fetch_state {
    FETCH_FREE,
    FETCH_DIALING,
    FETCH_RECEIVING,
    FETCH_COPYING,
    FETCH_CHECKING,
    FETCH_WRITING,
    FETCH_ENDING,
};

/* What one replica needs from one node: all its partitions, for raft, or those that are damaged. */
struct fetch_job {
    struct replica *replica; /* NULL: free */
    bool is_repair;
    uint64_t from, wanted_index;
    uint32_t left;     /* partitions that are due, and not under way (`is_due`) */
    uint32_t running;  /* fetches */
    uint32_t failures; /* in a row */
    uint64_t pause_until_ns;
    struct raft_snapshot oldest; /* of those that have come: raft goes on from there */
    struct log_end end;          /* as of that */
};

struct fetch {
    enum fetch_state state;
    struct fetch_job *job;
    uint32_t partition; /* or GROUP_META */
    struct replica *replica;
    uint64_t link;
    uint64_t from;         /* the node */
    uint64_t asked_index;  /* a sender that has applied less refuses */
    uint64_t wanted_index; /* an older state does not replace the partition */
    struct snapshot_meta meta;
    struct raft_config config;
    struct sessions sessions;
    struct buffer aux;      /* as received: goes into the snapshot file; of the meta group: users */
    struct members members; /* of the meta group */
    bool has_begun;
    struct kv *kv; /* owned; NULL of the meta group */
    uint64_t entries, digest;
    struct buffer pieces;           /* of a block, so far */
    struct snapshot_writer *writer; /* owned; kept for the next fetch */
    struct kv_view *view;
    uint64_t deadline_ns;
    uint64_t bytes; /* both ways */

    struct cold_load cold;      /* with a kv: the writer is fed as blocks come */
    _Atomic(int64_t) allowance; /* of that */
    bool is_paused;             /* its link */

    struct delta_taker *taker; /* owned; from the offer until it is declined, or checked */
    bool is_delta;             /* the sender has agreed */
    uint64_t since;
    struct buffer outline; /* not sent yet */
    uint64_t contents;     /* the sender's digest of them */
    uint64_t whole_bytes;
};

struct sending {
    uint64_t link; /* 0: free */
    uint64_t to;   /* the node */
    uint32_t group;
    struct kv_view *view; /* NULL of the meta group */
    uint64_t entries, digest, bytes;
    struct buffer block;    /* being filled, or sent in pieces */
    size_t block_at;        /* so much of it is sent */
    uint32_t block_entries; /* in it */
    bool is_ended;          /* nothing more is sent; the other side closes the link */
    uint64_t deadline_ns;   /* without any progress */

    struct delta_giver *giver; /* owned; NULL: all is sent */
    bool awaits_outline;
    struct buffer gone; /* not sent yet */
};

struct copy_progress {
    uint64_t to;
    uint32_t group;
    uint64_t bytes; /* kv_whole_bytes of the partitions that were sent to their end */
    uint64_t until_ms;
};

/* Fetches of one group from one node have failed in a row. */
struct backoff {
    uint64_t from; /* 0: the last one has not */
    uint64_t until_ns;
    uint32_t pause_ms;
};

struct snapshot_transfers {
    struct shard *shard;
    struct peers *peers;
    struct consensus *consensus;
    struct members *members;
    struct log *log;
    const char *dir;
    uint64_t identity;
    struct catch_up catch_up;
    struct fetch fetches[TRANSFERS_MAX];
    struct fetch_job jobs[TRANSFERS_MAX];
    bool is_due[PARTITIONS_MAX]; /* to be fetched for its job */
    uint64_t repair_ns;          /* damaged partitions are looked for, not before */
    uint32_t repair_turn;        /* whose turn it is to be asked for them */
    bool is_stopping;            /* no job begins but the meta group's */
    struct sending sendings[TRANSFERS_MAX];
    uint32_t sending_turn;       /* of those, the first to draw on the limiter */
    struct rate_limiter limiter; /* of what is sent */
    struct copy_progress progresses[PROGRESSES_MAX];
    struct transfer_stats stats;
    struct delta_stats logged;        /* so much the log was told of */
    bool wants_whole[PARTITIONS_MAX]; /* a delta of it has failed */
    struct backoff
        backoffs[PARTITIONS_MAX + 1]; /* by first partition; the last: of the meta group */
};

static inline uint64_t stall_ns(const struct snapshot_transfers *transfers)
{
    return io_clock_ns(transfers->shard->io) + (uint64_t)TRANSFER_STALL_MS * NS_PER_MS;
}

/* deadline_ns: stall_ns when the last frame was sent. */
static inline bool notes_are_due(const struct snapshot_transfers *transfers,
                                 const struct buffer *notes, uint64_t deadline_ns)
{
    return notes->size >= NOTES_BYTES ||
           stall_ns(transfers) >= deadline_ns + NOTES_EVERY_MS * NS_PER_MS;
}

static inline uint64_t digest_add(uint64_t digest, uint32_t crc)
{
    return (digest ^ crc) * UINT64_C(0x9E3779B97F4A7C15);
}

/* snapshot_transfer_jobs.c.  Fills in the next fetch; false: none can begin now. */
bool jobs_next(struct snapshot_transfers *transfers, struct fetch *fetch);
bool jobs_have_work(const struct snapshot_transfers *transfers);
uint64_t jobs_deadline_ns(const struct snapshot_transfers *transfers);

/* The sender's BEGIN names a state before `wanted_index`.  True: the partition stays as it is, and
 * counts as fetched at the sender's position.  A damaged one is left to a later repair. */
MUST_USE bool jobs_keep_own(struct snapshot_transfers *transfers, const struct fetch *fetch);

/* The fetch is verified and durable; what it brought is taken over, or left to be freed. */
void jobs_on_fetched(struct snapshot_transfers *transfers, struct fetch *fetch);

/* The fetch is over. */
void jobs_on_ended(struct snapshot_transfers *transfers, struct fetch_job *job, uint32_t partition,
                   enum fetch_result result);

/* Ends the jobs of all groups but the meta group, as far as no fetch of theirs runs. */
bool jobs_stop(struct snapshot_transfers *transfers);

bool transfers_have_view_left(const struct snapshot_transfers *transfers, uint32_t group);

/* snapshot_transfer_progress.c.  The node still copies the group, or asks for its beginning. */
void progress_add(struct snapshot_transfers *transfers, uint32_t group, uint64_t to,
                  uint64_t bytes);
void progress_restart(struct snapshot_transfers *transfers, uint32_t group, uint64_t to);

/* NULL: there is none. */
struct sending *sending_of(struct snapshot_transfers *transfers, uint64_t link);
void sending_on_ask(struct snapshot_transfers *transfers, const struct peer_event *event);
void sending_on_outline(struct snapshot_transfers *transfers, struct sending *sending,
                        const struct peer_event *event);
/* It has something to do, and the link has room. */
bool sending_is_ready(const struct snapshot_transfers *transfers, const struct sending *sending);
void sendings_step(struct snapshot_transfers *transfers, uint64_t now_ns);
void sending_end(struct snapshot_transfers *transfers, struct sending *sending);
