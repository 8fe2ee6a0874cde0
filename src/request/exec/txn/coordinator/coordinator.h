/*
 * coordinator.h — the coordinator of two-phase commit: the node that has the client.
 *
 * The coordinator has no log.  One participant, the *home*, logs the decision in its place.
 *
 * A transaction is a *batch* of requests.  Each *attempt* at it has an id of its own, and goes
 * through these states:
 *
 *   IDLE --> RUNNING --> PREPARING --> DECIDING <--> IN_DOUBT --> COMMITTED
 *    |          +------> VALIDATING
 *    +-----> BY_KEY                    from BY_KEY to DECIDING: --> ABORTING --> STRANDED
 *
 * An attempt can end in any of them but PREPARING, and the batch is then IDLE again.
 *
 *   RUNNING      Rounds of LOCK bring the keys, and the requests run over the copies.  What only
 *                reads sends READ instead, and takes no locks at first.
 *   VALIDATING   Nothing was written, so there is nothing to commit: the leaders confirm that what
 *                was read still holds.  It is left out if they have said so already.
 *   BY_KEY       MGET and its like: each leader runs them for its keys, in one round.
 *   PREPARING    The first phase.  Each participant but the home logs its effects, and votes.
 *   DECIDING     All have voted to commit.  The home is being sent its effects, or has answered
 *                DECIDE with a refusal, or with the answer that it has for the client's number.
 *   IN_DOUBT     The home has been sent DECIDE, so the coordinator may not abort.  If no answer
 *                comes, the client gets UNKNOWN.
 *   COMMITTED    The client is answered, and the home runs the second phase.  Only if the answer
 *                names versions, or a standby is promoted, does the coordinator tell the others
 *                and wait for them.
 *   ABORTING     The participants have been told.  When the replies that are due have come, the
 *                next attempt begins, or the requests go back to the queue, or they fail.
 *   STRANDED     Likewise, but a leader cannot be reached or a lock is stuck.  The requests that
 *                do not need it have gone on as a batch of their own.
 *
 * Each folder calls only later ones:
 *
 *   launch/   forms batches, or sends requests elsewhere
 *   commit/   the states above
 *   queue/    requests by connection, batches, and what they wait for
 *   run/      requests run over the workspace
 *
 * Read next: batch.h, commit/phases.c, participant/participant.h.
 */
#pragma once

#include "request/exec/txn/coordinator/batch.h"
#include "request/exec/txn/participant/participant.h"
#include "request/exec/txn/span.h"
#include "request/exec/txn/txn.h"

struct claim {
    uint64_t hash;
    struct batch *batch;
    uint64_t pass;      /* in which a request has had to wait that wants it */
    uint64_t read_pass; /* likewise, one that only reads it */
};

/* Batches that share a bound on their parts. */
struct lane {
    uint32_t room_used;
    uint64_t moved_ms; /* when one of them last succeeded */
    uint64_t pass;     /* in which a request has had to wait for room */
};

/* What a group's leader has said that it has applied. */
struct known {
    uint64_t term, index;
};

struct contention {
    uint64_t until_ms;         /* the latest of its keys */
    uint64_t recent_until_ms;  /* some lock was met */
    uint64_t crowded_until_ms; /* the keys of all plain pipelines count as contended */
    uint32_t crowded_batches;  /* in a row */
    struct awaited_key {
        uint64_t hash;
        uint64_t round;    /* stats.rounds at its last wait */
        uint64_t until_ms; /* it is contended */
        uint32_t waits;
    } keys[256];
};

struct bundles {
    struct list answered;
    uint32_t delegated;  /* under way */
    uint64_t rests[256]; /* by connection: until when it sends none */
    struct arena arena;  /* scratch */
};

enum { DELEGATE_PARTITION = 0 };

struct delegate {
    struct list all, buckets[256]; /* bundles; by their origin */
    uint32_t idle;                 /* of them have no request */
    uint64_t term, tick_ms;
    uint64_t apart_until_ms[256]; /* as in conn_info, for the connections of other nodes */
};

struct txns {
    struct dispatch *dispatch;
    struct shard *shard;
    struct txn_stats stats;
    struct participant participant;

    struct list waiting; /* requests, in the order in which they came */
    bool may_launch;
    bool awaits_answers; /* one of them waits for those of its connection */
    bool awaits_forward; /* all wait until forward.c has room */
    struct lane lanes[LANE_KINDS];
    struct batch *surveys;   /* that is formed in this pass; or NULL */
    uint64_t survey_rest_ms; /* before this a survey takes no locks, if it can wait */
    uint64_t request_bytes;  /* of all that wait or run */
    uint64_t passes, arrivals;
    struct list *pass_at; /* in `waiting`, while a pass is under way; else NULL */
    struct list formed;   /* the batches of that pass */
    struct claim *claims; /* owned: by hashes of keys; NULL until the first */
    struct habit *habits; /* likewise (read_locks.c) */
    struct pool pools[POOL_KINDS];
    struct known *known; /* owned: by replica->first */
    struct list batches;
    struct list replied; /* parts */
    uint64_t numbers;
    uint64_t told_us;                                  /* what TIME has last answered */
    uint64_t touch_ms;                                 /* no batch's is earlier */
    uint64_t writes_before, report_ms, quiet_until_ms; /* when the cost was last looked at */

    struct runner *spare_runners; /* owned list */
    uint32_t spare_runners_count;
    uint32_t paused; /* runs */
    struct buffer scratch;
    struct workspace *spare; /* owned list */
    uint32_t spare_count;

    struct bundles bundles;
    struct contention contention;
    struct delegate delegate;
};
