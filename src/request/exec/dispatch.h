/*
 * dispatch.h — what all requests of a node share: the data, the executors, and backpressure.
 *
 * An admin command is answered on this node. A read runs against the store, now or after the writes
 * that its connection has under way. A write is prepared and proposed. A script, or a transaction
 * over several partitions, waits until its group's log has drained.
 *
 * Read next: request.h, front/front.h (how requests come in), executors.h.
 */
#pragma once

#include "base/arena.h"
#include "network/server/server.h"
#include "partition/shard.h"
#include "request/exec/poison.h"
#include "request/exec/read/local_reads.h"

struct ask;
struct asks;
struct block;
struct config;
struct evict;
struct forward;
struct front;
struct host;
struct leader_hints;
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

struct dispatch {
    /* Borrowed. Whoever makes the struct sets these, and zeros all else. */
    struct front *front; /* executors cannot look into it */
    struct io *io;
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
    struct quorum *quorum;
    const struct leader_hints *hints;

    uint32_t holds;          /* enum dispatch_hold */
    struct log_need awaited; /* the room that HOLD_LOG waits for */
    uint64_t pause_until_ms; /* CLIENT PAUSE; 0: none */
    bool is_handing_off;     /* pops follow their push into the log (block/handoff.h) */
    struct large_writes large;
    struct poison poison;
    struct request_queues queues;
    struct local_reads local_reads;
    struct waiting_answer *waiting; /* owned list (admin_wait.c) */
    struct flushing *flushings;     /* owned list (flush.c) */
    struct buffer captured;         /* scratch: a reply in RESP3 that may not be the final one */
    struct arena arena;             /* scratch: prepared arguments */
    uint64_t commands_processed;
    uint64_t writes_refused;
};

/* Runs what another node asks: an ask_run_fn (answer/ask.h) whose owner is the dispatch. */
void admin_run_asked(void *owner, const struct ask *ask);
/* Answers SAVE, WAIT and the like whose condition has come true. */
void admin_answer_waiting(struct dispatch *dispatch);
/* The groups are about to change: what waits for one of them goes back to whoever sent it. */
void queues_leave_groups(struct dispatch *dispatch);

/* Requests and answers that wait in the executors, those of other nodes' clients among them. */
uint64_t dispatch_held_bytes(const struct dispatch *dispatch);
/* Some group has entries under way, or requests wait for one to drain. */
bool dispatch_is_busy(const struct dispatch *dispatch);
/* Whether keys may be evicted now. While requests wait for the log to drain, that is only right
 * after some of them have run. */
bool dispatch_lets_evict(const struct dispatch *dispatch);
/* Whether keys may expire now: likewise, and not during CLIENT PAUSE. */
bool dispatch_lets_log(const struct dispatch *dispatch);
