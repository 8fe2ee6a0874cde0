/*
 * deliveries.h — the pops of this node's clients whose elements go back unless they arrive.
 *
 * No server can know whether a reply was read.  For the keys of the option `redeliver` the operator
 * has chosen that a job may rather run twice than be lost:
 *
 *   client's node                                      the key's leader
 *   BRPOP k 0          ── REDELIVER 1 r BRPOP k 0 ──>  pops, and keeps the element in the record r
 *   replies            <── k v ──
 *   the client's kernel acknowledges
 *   a moment passes
 *                      ── REDELIVER 1 r SETTLE ──>     deletes r
 *
 * That moment is for libraries such as Celery and RQ, which tell the server that they have the job
 * before they run it, and drop the job if that fails.  They use other connections for that claim,
 * so no request can be recognised as one.  Instead a pop is left unsettled if the node was out of
 * touch with the key's leader right after it, and a possible claim was given up.  So it is if
 * the node has disconnected its subscribers in that moment, and a worker may not have read its job.
 *
 * One rule covers every failure: a leader returns a record that nobody has settled or renewed for
 * REDELIVER_AFTER_MS.  So a node that crashes, or loses its client or the pop's answer, does
 * nothing.  It renews a record only while a living client is slow to read.
 *
 * This file wraps the pops and follows their replies.  route/redeliver.h sends the rest.
 *
 * Read next: types/generic/unsettled.h (the records), network/server/receipt.h.
 */
#pragma once

#include "request/request.h"

struct delivery;
struct dispatch;

/* Of a client's request with COMMAND_POPS: why it may not begin, or NULL. */
const char *delivery_refusal(const struct dispatch *dispatch, const struct request *request);
/* Of any checked request of a client. */
bool delivery_is_for(const struct dispatch *dispatch, const struct request *request);
/* Makes such a pop a REDELIVER, whose arguments lie in dispatch->arena.  The delivery is valid
 * until the ticket is answered, and ends by itself. */
struct delivery *delivery_begin(struct dispatch *dispatch, struct request *pop, uint64_t ticket);
/* Before a ticket is answered that stands for several requests: this is the pop's own reply. */
void delivery_answer(struct delivery *delivery, struct slice resp);
/* The pop has not run, or has taken nothing.  NULL is allowed. */
void delivery_cancel(struct delivery *delivery);

/* The pops whose replies have arrived between two looks. */
struct arrivals {
    /* The keys of their records, UNSETTLED_KEY_BYTES each.  Owned. */
    struct buffer names;
    /* The shard's timer_ms and two counts of server_stats, at the first of the two looks. */
    uint64_t since_ms, given_up, late_doubts;
};

/* Every REDELIVER_SETTLE_MS.  The first returns the pops whose grace period is over.  The second
 * appends the keys of the records that are due to be renewed. */
struct arrivals deliveries_take_arrived(struct dispatch *dispatch);
void deliveries_take_held(struct dispatch *dispatch, struct buffer *out);
/* Whether either of them may find something. */
bool deliveries_are_open(const struct dispatch *dispatch);
/* That, or a pop is unanswered: some worker may be about to claim a job. */
bool deliveries_are_under_way(const struct dispatch *dispatch);
/* Before the connections go, and when no answer can come any more. */
void deliveries_free(struct dispatch *dispatch);
