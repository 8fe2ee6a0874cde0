/*
 * barring.h — keeps back new work of clients that are about to lose their connections.
 *
 * A stop (node/stop.h) and a planned change of Sentinel's master (control/leaders/switchover.h) end
 * connections, and libraries send unanswered requests again elsewhere.  That is harmless for a
 * request that has not begun, unless it belongs to a transaction: the new connection watches
 * nothing.  So a barred request waits in its connection's input, while transactions are finished.
 */
#pragma once

#include "request/request.h"

struct dispatch;

/* The kinds of requests that wait.  A set. */
enum bar {
    /* Pops wait, except in a transaction. */
    BAR_POPS = 1 << 0,
    /* A WATCH or MULTI waits if it would begin a transaction. */
    BAR_TRANSACTIONS = 1 << 1,
    /* Data connections that may follow Sentinel wait, but not in a transaction or to read. */
    BAR_SWITCHING = 1 << 2,
    /* They wait with those too. */
    BAR_SWITCHED = 1 << 3,
    /* Writes and transactions wait if their client is sure to follow Sentinel. */
    BAR_STRAGGLERS = 1 << 4,
};

void barring_set(struct dispatch *dispatch, uint32_t bars);
void barring_lift(struct dispatch *dispatch, uint32_t bars);
/* Whether Sentinel may have sent the client to the port that it came by. */
bool barring_may_switch(const struct conn *conn);
/* Whether Sentinel has sent it there, and its library leaves a former master by itself. */
bool barring_will_switch(const struct conn *conn);
/* True: the request is to be given back, and its connection is suspended. */
bool barring_holds(const struct dispatch *dispatch, const struct request *request);
