/*
 * reply_delivery_tracking.h — delivery receipts, which tell whether a reply has reached its
 * client's machine.
 *
 * That is known once the client's kernel has acknowledged the reply's last byte.  A later request
 * proves nothing, since it may have been pipelined.  A receipt passes through these states:
 *
 *   owed ──> answered ──> placed in the output ──> acknowledged
 *
 * A closing connection stays open until its receipts are complete, unless the client's machine has
 * stopped responding.
 */
#pragma once

#include "base/list.h"
#include "network/server/server.h"

struct receipt;

struct receipt_calls {
    /* Called when the reply is complete, even if its connection is gone.  Returns false if its
     * delivery need not be tracked. */
    bool (*is_wanted)(struct receipt *receipt, const struct reply *reply);
    /* Called exactly once, when tracking ends, to report whether the reply has reached the client's
     * machine. */
    void (*on_end)(struct receipt *receipt, bool has_arrived);
};

/* Tracks whether one reply has reached the client's machine.  The user embeds it in a struct of its
 * own. */
struct receipt {
    const struct receipt_calls *calls;
    struct conn *conn;
    struct list in_conn;
    uint64_t ticket;
    /* The position in the connection's output (conn_info.bytes_out) at which the reply ends, or 0
     * if that is not known yet. */
    uint64_t end;
    bool is_answered;
    /* The user sets this if the client does not drop the reply when its subscription ends, so that
     * receipts_doubt does not apply. */
    bool ignores_subscribers;
};

/* Starts tracking the delivery of the reply to the request numbered `ticket`, which must be
 * unanswered or the next one.  Tickets must not decrease between calls. */
void receipt_ask(struct receipt *receipt, const struct receipt_calls *calls, struct conn *conn,
                 uint64_t ticket);
/* Stops tracking the reply, and reports it as not delivered. */
void receipt_cancel(struct receipt *receipt);
/* Returns true if the reply is written and the client's machine still seems alive, so the client is
 * merely slow to read. */
bool receipt_is_under_way(const struct receipt *receipt);
/* Returns true if a failure or a new master may make the client drop the reply (receipts_doubt,
 * receipts_await_reset).  It may be called from `on_end`. */
bool receipt_is_doubted(const struct receipt *receipt);
/* Returns true if delivery of a reply was ever tracked on this connection, which marks its client
 * as a queue worker. */
bool conn_has_asked_receipts(const struct conn *conn);
/* Returns the number of the connection's delivery receipts whose requests are still unanswered. */
uint32_t conn_owed_receipts(const struct conn *conn);
/* Returns true if the connection has fewer than `count` open delivery receipts.  If necessary, it
 * first checks the socket for new acknowledgements. */
bool conn_has_fewer_receipts(struct conn *conn, uint32_t count);

/* Call it when the node disconnects or rejects a subscriber through no fault of the client.  A
 * worker that also subscribes (Celery) then closes all its connections and drops its last popped
 * job.  So each connection's open pops, and its next one, count as delivered only once it pops
 * again or has stayed open for REDELIVER_RENEW_MS. */
void receipts_doubt(const struct conn *subscriber);
/* Counts in the statistic `late_doubts` the idle queue workers whose last job is no longer tracked,
 * but may not have been read either.  Do not call it for a recurring event, or those jobs would run
 * again and again. */
void receipts_doubt_ended(const struct conn *subscriber);
/* Call it when the client's library is about to close the connection, whatever it has read.
 * Closing with unread data causes a TCP reset, so for a while a reset marks the last reply as
 * undelivered. */
void receipts_await_reset(struct conn *conn);

/* Returns true if any tracked reply has been written but not yet confirmed as delivered. */
bool server_awaits_receipts(const struct server *server);
/* Checks the sockets for acknowledgements, and completes the receipts of delivered replies.  Call
 * it every REDELIVER_SETTLE_MS. */
void server_collect_receipts(struct server *server);
/* Does the same between those calls, but only for the connections whose latest tracked reply is
 * younger than about REDELIVER_GRACE_MS.  The others are slow to read, and may be many. */
void server_collect_fresh_receipts(struct server *server);
/* Finds the connections that may be waiting for the reply to a worker's claim of a job.  `look`
 * counts the calls, one per REDELIVER_SETTLE_MS.  Bit n of the result is set if such a reply has
 * been outstanding for n calls; bit 63 also covers older ones. */
uint64_t server_look_at_claims(struct server *server, uint64_t look);
