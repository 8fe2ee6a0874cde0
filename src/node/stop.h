/*
 * stop.h — a clean stop, which leaves no client halfway.
 *
 * It goes through the stages below in their order.  Each has a time limit, and one that has nobody
 * to wait for takes no time.  Until the last one the node serves all requests that are not barred
 * (request/front/barring.h), because a client may need other connections to finish its work.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct node;

enum stop_stage {
    STOP_NONE,
    /* Clients that asked for it are sent to other nodes (moving.h).  Pops go on, because a client
     * moves only when it has all replies.  So with `redeliver` the listeners stay open. */
    STOP_MOVING,
    /* No pop begins, and workers claim the jobs that they have got (request/common/deliveries.h).
     * RQ opens a connection for that, so the node still accepts them. */
    STOP_JOBS,
    /* This replaces STOP_MOVING with `redeliver` if clients are sent to a load balancer, which
     * would bring them back while the node accepts connections. */
    STOP_MOVING_LATE,
    /* No transaction begins either, and those that are open end. */
    STOP_TRANSACTIONS,
    /* Nothing begins.  The node hands over its leadership, answers, and closes its connections. */
    STOP_ANSWERING,
};

struct stop {
    enum stop_stage stage;
    /* SHUTDOWN SAVE has begun a round of snapshots. */
    bool waits_snapshot;
    /* The stop began at this time of the wall clock. */
    uint64_t wall_ms;
    /* The stage began at this time. */
    uint64_t began_ns;
    /* The stage next looks at the connections at this time; 0: it has not begun to. */
    uint64_t look_ns;
    /* So long after its beginning the stage last saw a job or a write under way. */
    uint64_t busy_ms;
    /* This was the sum of the replicas' last indexes then. */
    uint64_t logged;
};

/* Once per iteration after node_stop, before output is sent. */
void stop_step(struct node *node);
/* Likewise, at the end of the iteration. */
bool stop_is_complete(struct node *node);
