/*
 * snapshot_transfer_internal.h — the state and wire format that the two sides of a snapshot
 * transfer share.  snapshot_transfer.c fetches what snapshot_transfer_jobs.c asks for, and
 * snapshot_transfer_send.c sends it.
 *
 * Each transfer has one BULK link, which the receiver dials.  Frames, little-endian:
 *
 *   ASK      u16 partition, u64 lowest index wanted
 *   BEGIN    u16 partition, u64 index, u64 term, u64 time_ms, then the aux part (group_aux.h), or
 *            for the meta group the members (members.h)
 *   BLOCK    u32 entries, then the entries (storage/snapshot/snapshot_block.h)
 *   PIECE    the beginning of the next BLOCK, or more of it: a value may be larger than a frame
 *   END      u64 entries in all, u64 digest over the blocks' checksums
 *   REFUSED  a human-readable reason; only the text of transfer_busy is interpreted
 *
 * An ASK with FLAG_DELTA offers a delta transfer (snapshot_delta.h), and a BEGIN with that flag
 * accepts it.  Then these frames follow BEGIN:
 *
 *   OUTLINE  from the receiver: u64 index of the state that it has, then more of the outline of its
 *            key hashes; FLAG_LAST marks the last one
 *   GONE     among the blocks: more of the list of deleted keys
 *   END      has a third number: u64 digest of all of the sender's contents
 *
 * A side that reads for a long time without anything to report still sends an OUTLINE or a GONE
 * frame, as a sign of life.
 */
#pragma once

#include "base/limits.h"
#include "chaos/rate_limiter.h"
#include "io/io.h"
#include "meta/user_list.h"
#include "partition/catch_up/catch_up.h"
#include "partition/shard.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "storage/snapshot/cold_partition_load.h"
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
    /* In a delta transfer, the receiver's outline of its keys, or the sender's list of deleted
     * keys, is sent when this many bytes have accumulated. */
    NOTES_BYTES = 16 << 10,
    /* When only differences are transferred, the receiver's summary of its keys (OUTLINE) or the
     * sender's list of deleted keys (GONE) is sent after this time at the latest, however little it
     * holds. */
    NOTES_EVERY_MS = 1000,
    /* The number of entries that fill a snapshot block, which take some tens of microseconds to
     * encode. */
    BLOCK_ENTRIES = 512,
    /* A snapshot's sender pauses while more than this many bytes are queued on its link. */
    LINK_QUEUE_BYTES = 1 << 20,
    /* Larger snapshot blocks are sent in chunks of this size, so that each transfer's turn stays
     * short even at the lowest rate limit. */
    PIECE_BYTES = 1 << 20,
    /* The count of bytes sent to a node expires this long after the last snapshot block. */
    KEEP_MS = TRANSFER_STALL_MS + 20000,
    /* The most transfers of groups whose progress is tracked.  With more at once, too few bytes are
     * reported as sent. */
    PROGRESSES_MAX = 32,
    /* The number of replaced key entries that are freed for each received snapshot block, which is
     * more than a block adds. */
    RECLAIM_PER_BLOCK = 2 * BLOCK_ENTRIES,
    BACKOFF_FIRST_MS = 50,
    BACKOFF_MAX_MS = 5000,
    /* The number of entries that are encoded for the snapshot file in one iteration of the event
     * loop. */
    WRITE_STEP_ENTRIES = 256,
};

static const uint64_t NS_PER_MS = 1000000;

/* The reason with which a busy sender refuses a transfer.  Receivers recognise this text, so it is
 * the same in every release. */
static const char transfer_busy[] = "too many transfers are under way";

enum fetch_result {
    FETCHED,
    /* The sender has no free slot for another transfer now. */
    FETCH_BUSY,
    /* The sender has refused this request, but may accept a later one. */
    FETCH_REFUSED,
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

/* The snapshots that one replica needs from one node: either all of its partitions, because Raft
 * wants a snapshot, or only the damaged ones. */
struct fetch_job {
    /* The replica that needs the snapshots, or NULL if this job slot is free. */
    struct replica *replica;
    bool is_repair;
    uint64_t from, wanted_index;
    /* The number of partitions that still have to be fetched and are not in progress.  They are
     * marked in `is_due`. */
    uint32_t left;
    /* The number of partitions whose snapshots are being fetched for this replica right now. */
    uint32_t running;
    /* The number of consecutive fetches that have failed. */
    uint32_t failures;
    uint64_t pause_until_ns;
    /* The position of the oldest snapshot that has arrived.  Raft continues the log from there. */
    struct raft_snapshot oldest;
    /* The newest log entry that ends the group's log for a split or merge (ENTRY_END), as of the
     * oldest snapshot that has arrived. */
    struct log_end end;
};

struct fetch {
    enum fetch_state state;
    struct fetch_job *job;
    /* The partition that is being fetched, or GROUP_META. */
    uint32_t partition;
    struct replica *replica;
    uint64_t link;
    /* The node that sends the snapshot. */
    uint64_t from;
    /* The log index that is requested.  A sender that has applied less refuses the transfer. */
    uint64_t asked_index;
    /* A snapshot from before this log index does not replace the local partition. */
    uint64_t wanted_index;
    struct snapshot_meta meta;
    struct raft_config config;
    struct sessions sessions;
    /* The snapshot's auxiliary data as it was received, to be written to the snapshot file.  For
     * the meta group it holds the users. */
    struct buffer aux;
    /* The list of members that was received, if the meta group is being fetched. */
    struct members members;
    bool has_begun;
    /* The keys that have been received, owned by this struct.  It is NULL for the meta group. */
    struct kv *kv;
    uint64_t entries, digest;
    /* The chunks of a large snapshot block that have been received so far. */
    struct buffer pieces;
    /* The writer of the snapshot file.  It is owned by this struct, and is reused for the next
     * fetch. */
    struct snapshot_writer *writer;
    struct kv_view *view;
    uint64_t deadline_ns;
    /* The number of bytes that were transferred in both directions. */
    uint64_t bytes;

    /* On a node that keeps values on disk (`max-data`), the loader that passes snapshot blocks to
     * the file writer as they arrive.  It is in use if cold.kv is set. */
    struct cold_load cold;
    /* The bytes of received values that the loader `cold` may still keep in memory. */
    _Atomic(int64_t) allowance;
    /* True while reading from the transfer's link is paused. */
    bool is_paused;

    /* The receiver's state of a transfer of only the differences (delta), owned by this struct.  It
     * exists from the offer of a delta until that is declined or the result is verified. */
    struct delta_taker *taker;
    /* True if the sender has agreed to send only the differences from this node's copy of the
     * partition. */
    bool is_delta;
    uint64_t since;
    /* The part of the outline (a summary of the receiver's key hashes) that has not been sent
     * yet. */
    struct buffer outline;
    /* The sender's digest of the partition's whole contents, against which the result is verified
     * if only differences were transferred. */
    uint64_t contents;
    uint64_t whole_bytes;
};

struct sending {
    /* The connection to the receiver, or 0 if this slot is free. */
    uint64_t link;
    /* The node that receives the snapshot. */
    uint64_t to;
    uint32_t group;
    /* The point-in-time view of the partition that is being sent.  It is NULL for the meta group,
     * and once all keys are read. */
    struct kv_view *view;
    uint64_t entries, digest, bytes;
    /* The snapshot block that is being filled, or being sent in chunks. */
    struct buffer block;
    /* The number of bytes of `block` that have been sent. */
    size_t block_at;
    /* The number of entries in `block`. */
    uint32_t block_entries;
    /* True once nothing more will be sent.  The receiver then closes the link. */
    bool is_ended;
    /* The time at which the transfer is given up if it makes no progress. */
    uint64_t deadline_ns;

    /* The sender's state of a transfer of only the differences (delta), owned by this struct.  NULL
     * means that the whole snapshot is sent. */
    struct delta_giver *giver;
    bool awaits_outline;
    /* When only differences are transferred, the part of the list of deleted keys that has not been
     * sent yet. */
    struct buffer gone;
};

struct copy_progress {
    uint64_t to;
    uint32_t group;
    /* The log index that the receiver has asked for, which is the same in all of one job. */
    uint64_t asked_index;
    /* The total size (kv_whole_bytes) of the partitions that have been sent completely. */
    uint64_t bytes;
    uint64_t until_ms;
};

/* The back-off after consecutive failures to fetch one group's snapshots from one node. */
struct backoff {
    /* The node from which fetches have failed, or 0 if the last fetch succeeded. */
    uint64_t from;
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
    /* For each partition, true if its snapshot still has to be fetched for its replica. */
    bool is_due[PARTITIONS_MAX];
    /* The earliest time of the next search for damaged partitions to fetch. */
    uint64_t repair_ns;
    /* A round-robin counter that selects the member to ask for a damaged partition. */
    uint32_t repair_turn;
    /* While this is set, no fetch job begins except for the meta group. */
    bool is_stopping;
    /* The last AOF record of the newest split or merge since the start, or 0. */
    uint64_t layout_sequence;
    struct sending sendings[TRANSFERS_MAX];
    /* The index of the sending that gets the first turn at the rate limiter. */
    uint32_t sending_turn;
    /* The rate limiter for the snapshot data that this node sends. */
    struct rate_limiter limiter;
    struct copy_progress progresses[PROGRESSES_MAX];
    struct transfer_stats stats;
    /* The statistics of transfers that sent only differences (deltas), as of the last log message
     * about them. */
    struct delta_stats logged;
    /* For each partition, true if a transfer of only the differences has failed, so that the next
     * fetch asks for the whole snapshot. */
    bool wants_whole[PARTITIONS_MAX];
    /* The back-off state of each group, indexed by its first partition.  The last element is for
     * the meta group. */
    struct backoff backoffs[PARTITIONS_MAX + 1];
};

static inline uint64_t stall_ns(const struct snapshot_transfers *transfers)
{
    return io_clock_ns(transfers->shard->io) + (uint64_t)TRANSFER_STALL_MS * NS_PER_MS;
}

/* When only differences are transferred, returns true if `notes` (the receiver's summary of its
 * keys, or the sender's list of deleted keys) should be sent now, by size or by time.
 * `deadline_ns` is the value of stall_ns when the last frame was sent. */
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

/* Sets up `fetch` for the next partition to be fetched.  Returns false if no fetch can begin now.
 * The jobs_ functions are in snapshot_transfer_jobs.c. */
bool jobs_next(struct snapshot_transfers *transfers, struct fetch *fetch);
bool jobs_have_work(const struct snapshot_transfers *transfers);
uint64_t jobs_deadline_ns(const struct snapshot_transfers *transfers);

/* Handles a sender whose snapshot is older than `wanted_index`.  Returns true if the local
 * partition is kept, and counts as fetched at the sender's position.  A damaged partition is left
 * to a later repair. */
[[nodiscard]] bool jobs_keep_own(struct snapshot_transfers *transfers, const struct fetch *fetch);

/* Handles a fetched snapshot that is verified and durable.  Its contents either replace the
 * partition, or are left in `fetch` to be freed. */
void jobs_on_fetched(struct snapshot_transfers *transfers, struct fetch *fetch);

/* Records the result of a fetch that has ended, and retries the partition or ends the job as
 * needed. */
void jobs_on_ended(struct snapshot_transfers *transfers, struct fetch_job *job, uint32_t partition,
                   enum fetch_result result);

/* Gives up the fetch jobs of all groups except the meta group.  Returns true if all have ended, and
 * false if some still wait for a running fetch. */
bool jobs_stop(struct snapshot_transfers *transfers);

bool transfers_have_view_left(const struct snapshot_transfers *transfers, uint32_t group);

/* progress_add counts `bytes` more of a group's snapshots as sent to the node `to`, and
 * progress_note_ask resets that count if the request for a partition begins another copy of the
 * group.  Both are in snapshot_transfer_progress.c. */
void progress_add(struct snapshot_transfers *transfers, uint32_t group, uint64_t to,
                  uint64_t bytes);
void progress_note_ask(struct snapshot_transfers *transfers, const struct replica *replica,
                       uint64_t to, uint32_t partition, uint64_t asked_index);

/* Returns the outgoing snapshot transfer that uses `link`, or NULL if there is none. */
struct sending *sending_of(struct snapshot_transfers *transfers, uint64_t link);
void sending_on_ask(struct snapshot_transfers *transfers, const struct peer_event *event);
void sending_on_outline(struct snapshot_transfers *transfers, struct sending *sending,
                        const struct peer_event *event);
/* Returns true if the outgoing snapshot transfer has something to send, and its link has room. */
bool sending_is_ready(const struct snapshot_transfers *transfers, const struct sending *sending);
void sendings_step(struct snapshot_transfers *transfers, uint64_t now_ns);
void sending_end(struct snapshot_transfers *transfers, struct sending *sending);
