/*
 * conn_reply_flow_control.h — fast paths of the reply flow control (conn_reply_flow_control.c) for
 * connections whose replies are short, and the budget that all share (conn_reply_budget.c).
 */
#pragma once

#include <stdint.h>

struct conn;

/* Returns true if the next request needs no conn_reserve, because the connection's replies have
 * long been short and are only sampled.  Call it only if the reply is not known to be long. */
[[nodiscard]] bool conn_skips_reserve(struct conn *conn);

/* Returns true if conn_reserve would pause the connection after its latest deferred request,
 * because no pipeline of this depth has been answered yet. */
bool conn_is_probing(const struct conn *conn);
/* Reserves output space, as conn_reserve does, for a reply that cannot much exceed `bytes`.  It
 * does not pause the connection for reaching a new pipeline depth. */
void conn_reserve_bounded(struct conn *conn, uint64_t bytes);

/* Follows a conn_reserve whose reply is an unknown part of a value of `value_bytes`.  If that value
 * is long, the budget counts the whole guess. */
void conn_charge_guess(struct conn *conn, uint64_t value_bytes);
/* Returns true if the node begins no further long reply of this connection for now. */
bool conn_lacks_budget(const struct conn *conn);
/* Suspends a connection that lacks budget until its turn comes, and returns true.  Returns false
 * instead if its replies are few and the next is short.  The arguments are as for conn_reserve. */
[[nodiscard]] bool conn_awaits_budget(struct conn *conn, uint64_t bytes, bool is_guess);
