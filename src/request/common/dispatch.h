/*
 * dispatch.h — what all requests of a node share: the data, the executors, and backpressure.
 *
 * An admin command is answered on this node. A read runs against the store, now or after the writes
 * that its connection has under way. A write is prepared and proposed. A script, or a transaction
 * over several partitions, runs once at the leader, and its effects are proposed.
 *
 * Read next: request.h, front/front.h (how requests come in), route/route.h.
 */
#pragma once

#include "answer/pending.h"
#include "base/arena.h"
#include "network/server/server.h"
#include "partition/shard.h"

struct ask;
struct asks;
struct block;
struct config;
struct deliveries;
struct evict;
struct forward;
struct front;
struct host;
struct leader_hints;
struct log;
struct members;
struct push;
struct quorum;
struct relay;
struct relief;
struct scrub;
struct snapshots;
struct txns;
struct verify;
struct wait_replicas;

/* Why no connection is being read. A set. */
enum dispatch_hold {
    HOLD_LOG = 1 << 0,     /* more is appended than may be pending, or than there is room for */
    HOLD_PAUSE = 1 << 1,   /* CLIENT PAUSE ALL */
    HOLD_FORWARD = 1 << 2, /* too much waits for other nodes */
};

/* What a write needs in the log. */
struct log_need {
    uint64_t bytes; /* 0: nothing */
    bool frees;     /* it deletes, and may use the reserve */
};

/* A member's writes that are so large that others would feel them. */
struct large_writes {
    uint64_t began_ms;       /* when the last one went into the log; 0: it is through */
    uint64_t rest_until_ms;  /* no other one before */
    uint64_t applied_before; /* entries_applied when it began */
};

/* Requests that wait for their turn over an overlay (queue.c). */
struct request_queues {
    struct request_queue *of; /* owned, by the slot of the group; NULL until one waits */
    uint32_t *busy;           /* owned: the slots with requests */
    uint32_t count;           /* of those */
    uint64_t bytes;           /* of all their requests, about */
    uint64_t ran_ns;          /* the turn in which one of them was last served, or began to wait */
    uint64_t patience_ns;     /* so long after that, keys may expire all the same */
    bool has_moved;           /* one that may have kept transactions back */
};

/* See exec/read/local_reads.h. */
struct local_reads {
    struct local_read *items; /* owned, in the order in which they came */
    uint32_t count, capacity;
    struct late_spares spares;
    uint64_t answered, to_leader, leased; /* statistics */
};

/* See exec/forward/poison.h. */
struct poison {
    struct suspect *list; /* owned; the oldest first */
    uint32_t count;
    /* Values of current_request.runs; 0: none. */
    uint64_t seen_run;  /* that the keepalive thread found last */
    uint64_t named_run; /* that the others were told of */
};

/* How long the writes of route/redeliver.h have lately taken in a group. */
struct redeliver_pace {
    /* The latest was answered at `answered_ms`, and took `latest_ms`. */
    uint64_t answered_ms, latest_ms;
    /* This is the shorter time of the latest two, since one may have met a failure. */
    uint64_t usual_ms;
};

/* Further groups share these. */
enum { REDELIVER_PACES = 32 };

/* See route/redeliver.h. */
struct redelivery {
    struct redeliver_errand *errands; /* owned list */
    uint64_t settle_ms, sweep_ms;     /* when the next ones are due */
    bool has_records;                 /* the last sweep met some */
    /* A probe has been answered, and its SETTLE need not wait for the next look. */
    bool has_probed;
    uint64_t graced_ms;         /* the grace period after the last slow claim ends then */
    uint64_t returned, dropped; /* statistics: elements, and records */
    uint64_t returned_logged;
    /* There are REDELIVER_PACES of these from the first errand on.  Owned. */
    struct redeliver_pace *paces;
};

struct dispatch {
    /* Borrowed. Whoever makes the struct sets these, and zeros all else. */
    struct front *front; /* executors cannot look into it */
    struct io *io;
    struct log *log;
    struct shard *shard;
    struct server *server;
    struct snapshots *snapshots;
    struct relief *relief;
    struct evict *evict;
    struct scrub *scrub;
    const struct config *config;
    const struct members *members;
    struct host *host; /* what admin commands see */
    struct push *push;
    struct verify *verify;
    struct block *block;
    struct changes *changes;
    /* Likewise, but only a member of a cluster has them. */
    struct forward *forward;
    struct wait_replicas *acks;
    struct asks *asks;
    struct relay *relay;
    struct txns *txns;
    struct txn_stats *txn_stats;
    struct quorum *quorum;
    const struct leader_hints *hints;

    uint32_t holds;          /* enum dispatch_hold */
    struct log_need awaited; /* the room that HOLD_LOG waits for */
    uint64_t pause_until_ms; /* CLIENT PAUSE; 0: none */
    uint64_t lock_clock;     /* the highest age that this node has seen (lock_stamp) */
    struct large_writes large;
    struct poison poison;
    struct request_queues queues;
    struct local_reads local_reads;
    struct waiting_answer *waiting;   /* owned list (admin_wait.c) */
    struct file_waiter *file_waiters; /* owned list (admin_files.c) */
    struct file_answer *file_answers; /* likewise */
    struct flushing *flushings;       /* owned list (flush.c) */
    struct deliveries *deliveries;    /* owned (deliveries.h); NULL until a pop needs them */
    struct redelivery redelivery;
    /* This owned table has the scripts that are not independent (independent.h), or is NULL. */
    uint64_t *strayed_scripts;
    /* Until this time, other nodes may still go by the former patterns. */
    uint64_t patterns_settle_ms;
    struct buffer captured; /* scratch: a reply in RESP3 that may not be the final one */
    struct arena arena;     /* scratch: prepared arguments */
    uint64_t commands_processed;
};

/* Some group has entries under way, or requests wait for one to drain. */
bool dispatch_is_busy(const struct dispatch *dispatch);
/* Whether keys may be evicted now. While requests wait for the log to drain, that is only right
 * after some of them have run. */
bool dispatch_lets_evict(const struct dispatch *dispatch);
/* Whether keys may expire now: likewise, and not during CLIENT PAUSE. */
bool dispatch_lets_log(const struct dispatch *dispatch);
