/*
 * batch.h — a batch is one cross-group transaction: a list of requests that run one after the
 * other, and commit together.
 */
#pragma once

#include "partition/key_locks.h"
#include "request/exec/txn/coordinator/workspace.h"

/* The kinds of batches that the requests of unrelated connections may share
 * (batch_across_connections.c). */
enum pool_kind { POOL_PLAIN_READS, POOL_PLAIN_WRITES, POOL_WRITES, POOL_KINDS };

struct pool {
    /* The batch that is being formed in the current pass over the waiting requests, or NULL. */
    struct batch *forming;
    /* The number of running batches that belong to this pool of shared batches, and of the requests
     * in them. */
    uint32_t batches, requests;
    /* The next shared batch is delayed, so that more clients can join it, until `linger_ms` or
     * until txns->arrivals reaches `expected`.  `linger_ms` is 0 if there is no delay. */
    uint64_t linger_ms, expected;
    /* The number of requests that were answered when the delay of the next shared batch began. */
    uint32_t answered;
    /* The number of coming shared batches after which the next one is not delayed, because the last
     * delay gained nothing. */
    uint32_t skips;
};

/* The states of a transaction at its coordinator, which coordinator.h explains. */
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
    BATCH_BLOCKED,
};

/* How a batch runs its next attempt, given what went wrong in the earlier ones. */
struct batch_plan {
    bool needs_locks;
    /* True if the batch takes only write locks, and no read locks. */
    bool is_exclusive;
    /* True if each partition gets its own message, because a message for several partitions has
     * failed. */
    bool is_by_partition;
    /* True if a script waits for the reply to each call that it sends to a leader, because a call
     * that it did not wait for has failed. */
    bool defers_nothing;
    /* True if a run stops at each remote call whose reply may name a link to follow. */
    bool awaits_links;
    /* True if a split TS.MADD runs its samples in their order, because one of its keys has written
     * to another. */
    bool keeps_tuples_in_order;
    /* True if even large values are copied to the coordinator, instead of sending calls to their
     * leaders. */
    bool fetches_all;
};

/* The reasons why a batch's requests go back to the queue, instead of being tried again
 * together. */
struct batch_breakup {
    /* Each request has to run alone, because memory or disk has no room for what some of them
     * write. */
    bool into_requests;
    /* The requests have to run in smaller batches, because a failure may concern only some of
     * them. */
    bool into_smaller;
    /* The batch needs more participants than the limit for all running batches of its class has
     * left. */
    bool for_room;
    /* A plain command has found links to follow, so the requests have to run over copies. */
    bool for_links;
};

struct batch {
    struct list in_list;
    struct txns *txns;
    struct list requests;
    uint32_t count;
    size_t bytes;
    /* The number of the pass over the waiting requests in which this batch was formed
     * (batch_scheduler.c). */
    uint64_t pass;
    /* The pool through which unrelated requests join this batch.  If it is NULL, a request joins
     * only for its keys or its connection's order. */
    struct pool *pool;
    /* True if a second connection has joined this batch through its pool. */
    bool is_shared;
    /* True if all requests are plain commands, which the leaders of their keys run themselves
     * (single_partition_commands.c). */
    bool is_plain;
    enum batch_class_kind batch_class;
    /* The number of participants that this batch counts for, against the limit that the running
     * batches of its class share (struct batch_class). */
    uint32_t room;
    struct batch_plan plan;
    struct batch_breakup breakup;
    /* The transaction's wound-wait age.  A lower stamp is older and goes first. */
    uint64_t stamp;
    /* The time at which the batch was formed, or last heard that it waits in a lock queue that is
     * moving. */
    uint64_t moved_ms;
    uint32_t attempts;
    uint32_t longest_run_ms;
    /* For a keyspace scan (KEYS, DBSIZE): the number of keys that it has to examine, and how long
     * its last attempt held its locks without finishing. */
    uint64_t listed_keys, outlasted_ms;

    /* The following fields describe the current attempt. */
    enum batch_state state;
    struct txn_id id;
    struct workspace *workspace;
    /* The request that runs now or next, or NULL when all have run. */
    struct txn_request *running;
    struct part *home;
    bool has_locks;
    bool has_delegated;
    /* True if the leaders have confirmed that every value read was current when the attempt
     * began. */
    bool is_confirmed;
    /* True if the batch backs off until `touch_ms`.  The back-off counts as one awaited reply. */
    bool backs_off;
    /* The number of participants' replies that are still awaited. */
    uint32_t awaited;
    uint32_t fetches;
    enum { SKIPPING_NONE, SKIPPING_ASKS, SKIPPING_DONE } skipping;
    /* The hashes of the keys that were locked by other transactions, and so were skipped
     * (skip_locked_commands.c). */
    struct hash_set skipped;
    uint64_t attempt_ms, round_ms, touch_ms;
    /* The RESP3 answer that all requests get when the attempt ends.  If it is empty, an abort leads
     * to a new attempt. */
    struct buffer failure;
};

/* Returns true if all participants have voted, but the home partition has not yet confirmed that it
 * has logged the decision. */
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
    return batch->state == BATCH_ABORTING || batch->state == BATCH_BLOCKED;
}

enum {
    /* A batch gets at least this many attempts, however long they take. */
    ATTEMPTS_LEAST = 3,
    /* A batch that unrelated connections share waits this many lock timeouts for locks that are not
     * stuck. */
    SHARED_TIMEOUTS = 3,
    /* A keyspace scan of few keys releases its locks after this long. */
    KEY_SCAN_LOCK_MS = 50,
};

static inline struct txn_request *batch_first(const struct batch *batch)
{
    return request_at(batch->requests.next);
}

static inline bool batch_is_wide(const struct batch *batch)
{
    return batch->batch_class != BATCH_CLASS_KEYS;
}

static inline bool batch_scans_unlocked(const struct batch *batch)
{
    return batch->batch_class == BATCH_CLASS_SCANS && !batch->has_locks;
}

static inline bool batch_scans_locked(const struct batch *batch)
{
    return batch->batch_class == BATCH_CLASS_SCANS && batch->has_locks;
}
