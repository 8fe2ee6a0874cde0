/*
 * receipt.h — tells whether a reply has reached its client's machine.
 *
 * That is known once the client's kernel has acknowledged the reply's last byte.  A later request
 * proves nothing, since it may have been pipelined.
 *
 *   owed ──> answered ──> placed in the output ──> acknowledged
 *
 * A connection that is to be closed stays open for its receipts, unless the other side is silent.
 */
#pragma once

#include "base/list.h"
#include "network/server/server.h"

struct receipt;

struct receipt_calls {
    /* The reply is whole, and going to be sent.  False: its arrival does not matter. */
    bool (*is_wanted)(struct receipt *receipt, const struct reply *reply);
    /* The last call, exactly once. */
    void (*on_end)(struct receipt *receipt, bool has_arrived);
};

/* Stands inside of what it belongs to. */
struct receipt {
    const struct receipt_calls *calls;
    struct conn *conn;
    struct list in_conn;
    uint64_t ticket;
    uint64_t end; /* of its reply, in conn_info.bytes_out; 0: it is not placed yet */
    bool is_answered;
};

/* For a ticket that is not answered yet, or is the next to be given.  Tickets do not go back. */
void receipt_ask(struct receipt *receipt, const struct receipt_calls *calls, struct conn *conn,
                 uint64_t ticket);
/* Ends it, as one that has not arrived. */
void receipt_cancel(struct receipt *receipt);
/* It is answered, and nothing says that the client's machine is gone: it is only slow to read. */
bool receipt_is_under_way(const struct receipt *receipt);
/* Whether it has ever had one or awaited a reset, as only a worker's connection is. */
bool conn_has_asked_receipts(const struct conn *conn);
/* So many of its receipts are for requests that are unanswered. */
uint32_t conn_owed_receipts(const struct conn *conn);
/* Whether the connection has fewer receipts than that, after a look at its socket if need be. */
bool conn_has_fewer_receipts(struct conn *conn, uint32_t count);

/* The node disconnects this subscriber, or turns it away, for no fault of the client.  A worker
 * that also subscribes, as Celery's does, then closes all its connections, and drops the reply to
 * its last pop.  So the receipts for each connection's open pops and its next one are doubted: they
 * count as arrived only when it asks for another, or has stayed open for REDELIVER_RENEW_MS. */
void receipts_doubt(const struct conn *subscriber);
/* A worker without an open receipt may not have read its last job either (late_doubts).  This is
 * not for an event that recurs, or its jobs would run again and again. */
void receipts_doubt_ended(const struct conn *subscriber);
/* The client's library is about to close the connection, whatever it has read.  A kernel resets a
 * connection that is closed with unread data.  So for a while the last receipt is doubted as above,
 * but only a reset counts against it. */
void receipts_await_reset(struct conn *conn);

/* Whether any is answered and open. */
bool server_awaits_receipts(const struct server *server);
/* Every REDELIVER_SETTLE_MS: looks at their sockets, and ends those that have arrived. */
void server_collect_receipts(struct server *server);
/* Notes which connections may wait for the answer to a worker's claim.  `look` counts the periods
 * of REDELIVER_SETTLE_MS.  Bit n of the result says that such an answer is still owed, and was
 * first found missing n looks ago; the last bit also stands for older ones. */
uint64_t server_look_at_claims(struct server *server, uint64_t look);
