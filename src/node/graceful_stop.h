/*
 * graceful_stop.h — the graceful shutdown of a node, which lets clients finish their work.
 *
 * It goes through the stages below in their order.  Each has a time limit, and a stage with no
 * client to wait for takes no time.  Until the last stage the node serves all requests that
 * connection draining does not hold back (request/front/connection_draining.h), because a client
 * may need other connections to finish its work.
 */
#pragma once

#include <stdint.h>

struct node;

enum stop_stage {
    STOP_NONE,
    /* Clients that asked for maintenance notifications are sent to other nodes
     * (shutdown_client_redirect.h).  Pop commands go on, because a client moves only when it has
     * all replies.  So the listening sockets stay open if workers may have to claim their jobs. */
    STOP_MOVING,
    /* No new pop starts, and queue workers claim the jobs that they have received
     * (request/common/pop_delivery_tracking.h).  RQ opens a connection for that, so the node still
     * accepts connections. */
    STOP_JOBS,
    /* This stage redirects clients in place of STOP_MOVING if workers may claim jobs, and
     * clients are sent to a load balancer, which would send them back while the node accepts
     * connections. */
    STOP_MOVING_LATE,
    /* No new pop or transaction starts, and the node waits for open transactions to end. */
    STOP_TRANSACTIONS,
    /* No new request starts.  The node hands over its leadership, sends the remaining replies, and
     * closes its connections. */
    STOP_ANSWERING,
};

struct stop {
    enum stop_stage stage;
    /* True if SHUTDOWN SAVE has begun to write snapshots of the partitions, which the shutdown
     * waits for. */
    bool waits_snapshot;
    /* The wall-clock time at which the shutdown began. */
    uint64_t wall_ms;
    /* The time at which the current stage of the shutdown began. */
    uint64_t began_ns;
    /* The time at which the current stage next checks the connections, or 0 if it has not begun
     * to. */
    uint64_t look_ns;
    /* The last time at which the current stage saw a job or a write under way, measured from the
     * start of the stage. */
    uint64_t busy_ms;
    /* The sum of the last log indexes of this node's Raft groups at the time `busy_ms`, used to
     * detect new writes. */
    uint64_t logged;
};

/* Advances the shutdown through its stages.  After node_stop, call it in each turn of the loop,
 * before output is sent. */
void stop_step(struct node *node);
/* Returns true when the shutdown has nothing more to wait for.  After node_stop, call it at the end
 * of each turn of the loop. */
bool stop_is_complete(struct node *node);
