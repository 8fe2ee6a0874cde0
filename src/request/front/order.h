/*
 * order.h — the gate: when may a connection's next request start?
 *
 * A request that may not start goes back into its connection's input, and is parsed again when the
 * connection wakes. So a waiting request costs no copy, and holds up no other connection. It waits
 *
 *   for its own connection   earlier requests, by the table in order.def; replies that are unread
 *   for the node             CLIENT PAUSE, room in the log, snapshots that are behind, the links of
 *                            pub/sub, a login's or a subscription's delay
 *
 * Some requests are barriers, after which nothing starts before they are answered: a blocking
 * command, a stepped FLUSHDB, an EXEC that changes the connection, a script that may leave its
 * group. Whoever finds that out calls conn_await_answers. In a cluster SUBSCRIBE, MONITOR and
 * CLIENT TRACKING are barriers too, which the gate itself looks at (conn_info.subscribing). Only
 * further commands that subscribe or unsubscribe pass a SUBSCRIBE.
 */
#pragma once

#include "request/common/dispatch.h"
#include "request/request.h"

/* Kinds of earlier requests that a connection may have under way. A set. */
enum order_earlier {
    AFTER_PLAIN = 1 << 0,       /* any that is no PUBLISH */
    AFTER_PUBLISH = 1 << 1,     /* a PUBLISH that waits for other nodes */
    AFTER_SPANNING = 1 << 2,    /* a transaction across groups */
    AFTER_ORDERED = 1 << 3,     /* a request that ordered-pipelines has given to the coordinator */
    AFTER_QUORUM_READ = 1 << 4, /* a read at QUORUM or ALL, of a group that the next one uses */
    AFTER_WATCH = 1 << 5,       /* a WATCH whose versions have not come yet */
    AFTER_UNLOGGED = 1 << 6, /* a read that cannot be logged, and may have a key of the next one */
};

enum order_class {
#define CLASS(name, text, after) ORDER_##name,
#include "request/front/order.def"
#undef CLASS
    ORDER_CLASSES
};

enum order_verdict {
    ORDER_START,
    ORDER_START_BARRIER, /* the caller calls conn_await_answers once it has started */
    ORDER_START_RUN,     /* the caller calls run_begin */
    ORDER_WAIT,          /* the caller gives it back; the connection wakes by itself */
    ORDER_SKIP,          /* a read whose reply would reach nobody */
    ORDER_DROP,          /* its client is gone: it is refused, and nothing behind it starts */
};

enum order_verdict order_decide(struct dispatch *dispatch, const struct request *request);
/* The connection's next request waits.  Its close is then noticed, and judged by that wait. */
void order_note_wait(const struct dispatch *dispatch, struct conn *conn);
