/*
 * catch_up.h — a follower that is behind the leader's log in memory gets the log on its disk.
 *
 * When Raft wants a snapshot, the follower first asks for the entries after its commit index.  The
 * leader reads its segments, once for all groups that were named, and sends ordinary APPEND
 * messages over that bulk link.  They are messages that its Raft would have sent with a longer log
 * in memory: replication/log_map.h says which records are the committed entries.  So the follower
 * checks, stores and acknowledges them like any others, and Raft takes over once the
 * acknowledgements reach its own log.
 *
 * The follower gets a copy instead (snapshot/snapshot_transfer.h) if it has nothing yet, if the
 * leader cannot read the next entry, or if the log is longer than the data.
 *
 *   log_fetch.c   the follower's end
 *   log_send.c    the leader's end
 *   laggards.h    keeps the log for followers, measures their progress, and slows the writers
 *
 * Frames, little-endian:
 *
 *   ASK       for each group: u16 its number, u64 the follower's commit index
 *   ENTRIES   APPEND messages (replication/raft_wire.h), or none as a sign of life
 *   END       u16 a group of which nothing more comes, u8 1 if it needs a copy and else 0
 *
 * The follower closes the link when all groups have ended.  A busy leader closes it at once.
 */
#pragma once

#include "chaos/rate_limiter.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "storage/wal/aof_cursor.h"

struct schedule;

enum { PEER_FRAME_LOG_ASK = 200, PEER_FRAME_LOG_ENTRIES, PEER_FRAME_LOG_END };
enum { LOG_ASK_ITEM_BYTES = 2 + 8, LOG_END_FRAME_BYTES = 2 + 1 };

struct log_fetch {
    /* The link is 0 while nothing is fetched. */
    uint64_t link;
    struct raft_wire_route route;
    /* The fetch owns this table by slot.  Its `left` rows with a replica have not ended yet. */
    struct snapshot_wanted *wanted;
    uint32_t left;
    /* No other fetch from the same leader begins before this time. */
    uint64_t alone_until_ms;
    uint64_t heard_ms;
    uint64_t entry_bytes;
    bool is_paused;
};

struct log_sending {
    /* The link is 0 once the sending has ended, though its cursor may still have to close. */
    uint64_t link;
    uint64_t to;
    /* The sending owns this table by slot of the layout `generation`.  NULL marks a free place. */
    struct sent_group *groups;
    uint64_t generation;
    struct aof_cursor cursor;
    /* The next frame is collected here, and the entries of its last message in `entries`. */
    struct buffer frame, entries;
    struct raft_message message;
    uint64_t sent_ms;
    /* The groups have applied so many bytes since the beginning, and those cost no rate. */
    uint64_t free_bytes;
    bool is_finished;
};

/* This is a part of struct snapshot_transfers, which passes its events on. */
struct catch_up {
    struct shard *shard;
    struct consensus *consensus;
    /* The directory is NULL without persistence. */
    const char *dir;
    uint64_t identity;
    /* Without a schedule no segments are pinned. */
    const struct schedule *schedule;

    struct log_fetch fetches[TRANSFERS_MAX];
    uint32_t fetches_count;
    uint64_t fetched_bytes;

    struct log_sending sendings[TRANSFERS_MAX];
    uint32_t sendings_count;
    /* This sending is the next to draw on the limiter. */
    uint32_t sending_turn;
    struct rate_limiter limiter;

    /* The laggards were last looked at, and are next looked at, at these times. */
    uint64_t looked_ms, look_ms;
};

/* The cluster version allows it, and no test has switched it off. */
static inline bool catch_up_is_on(const struct catch_up *catch_up)
{
    return feature_is_on(catch_up->shard->keyspace.cluster_version, FEATURE_LOG_FRAMES) &&
           !catch_up->consensus->only_copies;
}

/* The replica's wish for a snapshot is left to log_fetches_begin. */
bool log_fetch_may_help(const struct catch_up *catch_up, const struct replica *replica);
void log_fetches_begin(struct catch_up *catch_up);
void log_fetches_step(struct catch_up *catch_up);
/* Returns whether the event was that of a fetch. */
bool log_fetches_on_event(struct catch_up *catch_up, const struct peer_event *event);
/* Ends all fetches, as is necessary before the layout changes. */
void log_fetches_stop(struct catch_up *catch_up);
void log_fetches_free(struct catch_up *catch_up);

/* Returns whether the event was that of a sending. */
bool log_sendings_on_event(struct catch_up *catch_up, const struct peer_event *event);
void log_sendings_step(struct catch_up *catch_up);
/* Returns 0 if there is work now.  The node's tick is enough for all timeouts. */
uint64_t log_sendings_deadline_ns(const struct catch_up *catch_up);
/* The event's owner is a cursor, to which the caller passes it. */
bool log_sendings_own(const struct catch_up *catch_up, const struct io_event *event);
/* Returns false if it has to be called again after an event. */
MUST_USE bool log_sendings_free(struct catch_up *catch_up);
