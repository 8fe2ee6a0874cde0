/*
 * pipeline_order.h — the gate that decides when a connection's next request may start, so that a
 * pipeline keeps its order.
 *
 * A request that may not start goes back into its connection's input buffer, and is parsed again
 * when the connection wakes.  So a waiting request costs no copy, and holds up no other connection.
 * It waits
 *
 *   for its own connection   earlier requests, by the table in pipeline_order.def; replies that are
 *                            unread
 *   for the node             CLIENT PAUSE, room in the log, snapshots that are behind, the links of
 *                            pub/sub, a login's or a subscription's delay
 *
 * Some requests are barriers: no later request starts before they are answered.  These are a
 * blocking command, an EXEC that changes the connection, and a script that may use other
 * groups.  The code that detects a barrier calls conn_await_answers.  In a cluster,
 * SUBSCRIBE, MONITOR and CLIENT TRACKING are barriers too, which the gate checks itself
 * (conn_order.subscribing).  Only further commands that subscribe or unsubscribe may pass a
 * SUBSCRIBE.
 */
#pragma once

#include "request/common/dispatch.h"
#include "request/request.h"

/* Bit flags for the kinds of earlier, unanswered requests that a connection's next request may have
 * to wait for. */
enum order_earlier {
    AFTER_PLAIN = 1 << 0,    /* any request other than a PUBLISH */
    AFTER_PUBLISH = 1 << 1,  /* a PUBLISH that waits for other nodes */
    AFTER_SPANNING = 1 << 2, /* a transaction across Raft groups */
    /* A request that the option ordered-pipelines has passed to the transaction coordinator. */
    AFTER_ORDERED = 1 << 3,
    /* A read at level QUORUM or ALL in a Raft group that the next request also uses. */
    AFTER_QUORUM_READ = 1 << 4,
    /* A WATCH whose key versions have not arrived yet. */
    AFTER_WATCH = 1 << 5,
    /* A read that cannot be logged for a retry, and that may share a key with the next request. */
    AFTER_UNLOGGED = 1 << 6,
};

enum order_class {
#define CLASS(name, text, after) ORDER_##name,
#include "request/front/pipeline_order.def"
#undef CLASS
    ORDER_CLASSES
};

enum order_verdict {
    ORDER_START,
    /* The request starts, and the caller then calls conn_await_answers, so that later requests wait
     * for it. */
    ORDER_START_BARRIER,
    /* The request is a blocking pop that starts in one batch with the requests after it.  The
     * caller calls run_begin. */
    ORDER_START_RUN,
    /* The request has to wait.  The caller returns it to the input buffer, and the connection is
     * woken later. */
    ORDER_WAIT,
    /* The request is a read whose client is gone, so it is not run. */
    ORDER_SKIP,
    /* The client is gone, so the request is refused, and no later request of the connection
     * starts. */
    ORDER_DROP,
};

enum order_verdict order_decide(struct dispatch *dispatch, const struct request *request);
/* Records when the connection's next request began to wait.  If the client disconnects, the length
 * of that wait decides whether the request is dropped. */
void order_note_wait(const struct dispatch *dispatch, struct conn *conn);
/* Returns true if the request is served during CLIENT PAUSE ALL.  A new connection must be able to
 * log in and end the pause, and in Redis a Sentinel is not paused with its master. */
bool order_passes_pause(const struct request *request);
/* Decides on any other request during that pause: it waits, or is dropped if its client is gone. */
enum order_verdict order_hold_in_pause(struct dispatch *dispatch, struct conn *conn);
