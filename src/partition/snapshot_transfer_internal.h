/*
 * snapshot_transfer_internal.h — what the two ends of a transfer share: snapshot_transfer.c
 * fetches, snapshot_transfer_send.c sends.
 *
 * One BULK link per transfer, dialed by the one who wants the snapshot.  Frames, little-endian:
 *
 *   ASK      u16 group, u64 lowest index wanted
 *   BEGIN    u16 group, u64 index, u64 term, u64 time_ms, then the aux part (group_aux.h), of the
 *            meta group the members (members.h)
 *   BLOCK    u32 entries, then the entries (storage/snapshot_block.h)
 *   PIECE    the beginning of the next BLOCK, or more of it: a value may be larger than a frame
 *   END      u64 entries in all, u64 digest over the blocks' checksums
 *   REFUSED  a text for people
 */
#pragma once

#include "base/limits.h"
#include "chaos/rate_limiter.h"
#include "io/io.h"
#include "meta/members.h"
#include "partition/shard.h"
#include "partition/snapshot_transfer.h"
#include "storage/snapshot.h"

enum {
    BEGIN_HEADER_BYTES = 26,
    BLOCK_HEADER_BYTES = 4,
    BLOCK_ENTRIES = 512,        /* put into one block at most: some tens of microseconds */
    LINK_QUEUE_BYTES = 1 << 20, /* a sender waits while more than this is on its way */
    BLOCK_WHOLE_BYTES_MAX = PEER_FRAME_BYTES_MAX - BLOCK_HEADER_BYTES, /* larger ones are cut */
    PIECE_BYTES = 1 << 20,
    WRITE_STEP_ENTRIES = 256, /* encoded for the snapshot file in one iteration */
};

static const uint64_t NS_PER_MS = 1000000;

enum fetch_state { FETCH_FREE, FETCH_DIALING, FETCH_RECEIVING, FETCH_WRITING, FETCH_ENDING };

struct fetch {
    enum fetch_state state;
    struct replica *replica;
    uint64_t link;
    uint64_t wanted_index;
    struct snapshot_meta meta;
    struct raft_config config;
    struct sessions sessions;
    struct buffer aux;      /* as received: goes into the snapshot file */
    struct members members; /* of the meta group */
    bool has_begun;
    struct kv *kv; /* owned; NULL of the meta group */
    uint64_t entries, digest;
    struct buffer pieces;           /* of a block, so far */
    struct snapshot_writer *writer; /* owned; kept for the next fetch */
    struct kv_view *view;
    uint64_t deadline_ns;
};

struct sending {
    uint64_t link; /* 0: free */
    uint64_t to;   /* the node */
    uint32_t group;
    struct kv_view *view; /* NULL of the meta group */
    uint64_t entries, digest, bytes;
    struct buffer block;    /* one that is sent in pieces; empty: none is */
    size_t block_at;        /* so much of it is sent */
    uint32_t block_entries; /* in it */
    bool is_ended;          /* nothing more is sent; the other side closes the link */
    uint64_t deadline_ns;   /* without any progress */
};

struct snapshot_transfers {
    struct shard *shard;
    struct peers *peers;
    struct consensus *consensus;
    struct members *members;
    struct log *log;
    const char *dir;
    uint64_t identity;
    struct fetch fetches[TRANSFERS_MAX];
    struct sending sendings[TRANSFERS_MAX];
    struct rate_limiter limiter; /* of what is sent */
    struct transfer_stats stats;
};

static inline uint64_t stall_ns(const struct snapshot_transfers *transfers)
{
    return io_clock_ns(transfers->shard->io) + (uint64_t)TRANSFER_STALL_MS * NS_PER_MS;
}

static inline uint64_t digest_add(uint64_t digest, uint32_t crc)
{
    return (digest ^ crc) * UINT64_C(0x9E3779B97F4A7C15);
}

/* NULL: there is none. */
struct sending *sending_of(struct snapshot_transfers *transfers, uint64_t link);
void sending_on_ask(struct snapshot_transfers *transfers, const struct peer_event *event);
void sending_step(struct snapshot_transfers *transfers, struct sending *sending, uint64_t now_ns);
void sending_end(struct snapshot_transfers *transfers, struct sending *sending);
