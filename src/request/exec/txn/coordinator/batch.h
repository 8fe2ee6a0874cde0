/*
 * batch.h — one transaction: requests that run one after the other, and commit together.
 */
#pragma once

#include "partition/locks.h"
#include "request/exec/txn/coordinator/workspace.h"

/* Batches of these kinds take the requests of any connection (pools.c). */
enum pool_kind { POOL_PLAIN_READS, POOL_PLAIN_WRITES, POOL_WRITES, POOL_KINDS };

struct pool {
    struct batch *forming;      /* in this pass; or NULL */
    uint32_t batches, requests; /* under way */
    /* It lingers: until then, and until txns->arrivals is that.  0: it does not. */
    uint64_t linger_ms, expected;
    uint32_t answered; /* requests, when it began to */
    uint32_t skips;    /* batches after which it does not, since it was in vain */
};

/* See coordinator.h. */
enum batch_state {
    BATCH_IDLE,
    BATCH_BY_KEY,
    BATCH_RUNNING,
    BATCH_VALIDATING,
    BATCH_PREPARING,
    BATCH_DECIDING,
    BATCH_IN_DOUBT,
    BATCH_COMMITTED,
    BATCH_ABORTING,
    BATCH_STRANDED,
};

/* What its attempts have taught a batch to do. */
struct batch_plan {
    bool needs_locks;
    bool is_exclusive;    /* it takes no read locks */
    bool is_by_partition; /* a step for several partitions has failed */
    bool defers_nothing;  /* a deferred call has failed */
    bool fetches_all;     /* no call is sent away */
};

/* Why its requests go back to the queue, instead of a further attempt. */
struct batch_breakup {
    bool into_requests; /* there is no room for what some of them write */
    bool into_smaller;  /* a failure may concern only some of them */
    bool for_room;      /* it needs more parts than its lane has left */
};

struct batch {
    struct list in_list;
    struct txns *txns;
    struct list requests;
    uint32_t count;
    size_t bytes;
    uint64_t pass;     /* in which it was formed (batching.c) */
    struct pool *pool; /* NULL: others join it only for its keys */
    bool is_shared;    /* a second connection has joined it by the pool */
    bool is_plain;     /* all its requests are */
    enum lane_kind lane;
    uint32_t room; /* parts that it counts for in its lane */
    struct batch_plan plan;
    struct batch_breakup breakup;
    uint64_t stamp;    /* its age */
    uint64_t moved_ms; /* when it was formed, or last told that it is in a queue that moves */
    uint32_t attempts;
    uint32_t longest_run_ms;
    /* Of a survey: the keys that it has to look at; how long it has held locks in vain. */
    uint64_t listed_keys, outlasted_ms;

    /* The attempt. */
    enum batch_state state;
    struct txn_id id;
    struct workspace *workspace;
    struct txn_request *running; /* NULL: all have run */
    struct part *home;
    bool has_locks;
    bool has_delegated;
    bool is_confirmed; /* all that was read was so when the attempt began */
    bool rests;        /* until its next touch, which counts as an awaited reply */
    uint32_t awaited;  /* replies */
    uint32_t fetches;
    enum { SKIPPING_NONE, SKIPPING_ASKS, SKIPPING_DONE } skipping;
    struct hash_set skipped; /* the keys that were not free */
    uint64_t attempt_ms, round_ms, touch_ms;
    struct buffer failure; /* RESP3: the answer of all; empty: an abort ends in a new attempt */
};

/* All have voted, and the home has not said that the decision is taken. */
static inline bool batch_is_deciding(const struct batch *batch)
{
    return batch->state == BATCH_DECIDING || batch->state == BATCH_IN_DOUBT;
}

static inline bool batch_may_be_committed(const struct batch *batch)
{
    return batch->state == BATCH_IN_DOUBT || batch->state == BATCH_COMMITTED;
}

static inline bool batch_is_aborted(const struct batch *batch)
{
    return batch->state == BATCH_ABORTING || batch->state == BATCH_STRANDED;
}

enum {
    ATTEMPTS_LEAST = 3,   /* of a batch, however long they take */
    SHARED_PATIENCES = 3, /* for which a shared batch waits for locks that are not stuck */
    SURVEY_LOCK_MS = 50,  /* then a survey of few keys releases its locks */
};

static inline struct txn_request *batch_first(const struct batch *batch)
{
    return request_at(batch->requests.next);
}

static inline bool batch_is_wide(const struct batch *batch)
{
    return batch->lane != LANE_KEYS;
}

static inline bool batch_surveys_unlocked(const struct batch *batch)
{
    return batch->lane == LANE_SURVEYS && !batch->has_locks;
}

static inline bool batch_surveys_locked(const struct batch *batch)
{
    return batch->lane == LANE_SURVEYS && batch->has_locks;
}
