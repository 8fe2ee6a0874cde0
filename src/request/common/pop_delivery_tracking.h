/*
 * pop_delivery_tracking.h — at-least-once pops: tracks this node's pop replies, so that an element
 * is put back if its reply does not reach the client.
 *
 * No server can know whether a reply was read.  For job queues (redeliver_coverage.h), a job
 * running twice is better than a job being lost:
 *
 *   client's node                                      the key's leader
 *   BRPOP k 0          ── REDELIVER 1 r BRPOP k 0 ──>  pops, and keeps the element in the record r
 *   replies            <── k v ──
 *   the client's kernel acknowledges
 *   a grace period passes
 *                      ── REDELIVER 1 r SETTLE ──>     deletes r
 *
 * The grace period is for libraries such as Celery and RQ, which claim a job at the server before
 * they run it, and drop the job if the claim fails.  They send the claim on another connection, so
 * it cannot be recognised.  Instead a pop is left unsettled (unacknowledged) if the node lost
 * contact with the key's leader right after it, and a request that may have been a claim was given
 * up.  The same holds if the node disconnected its subscribers during the grace period, and a
 * worker may not have read its job.  Sidekiq, Resque and Huey make no claim, so their pops are
 * settled as soon as the reply is acknowledged, and a crash repeats far fewer of their jobs.
 *
 * One rule covers every failure: a leader puts an element back if its record was neither settled
 * nor renewed for REDELIVER_AFTER_MS.  So a node that crashes, or loses its client or the pop's
 * reply, need not do anything.  It renews a record only while a live client is slow to read.
 *
 * A client that resets its connection may have read a reply that its kernel has not acknowledged
 * yet.  An operator's pattern accepts that such a job runs twice.  The default must repeat no job
 * while all nodes are well, so it settles and renews a pop whatever the client does.  It leaves an
 * unconfirmed pop unsettled only if this node stops, or has lost touch with its leader meanwhile.
 *
 * This file wraps the pops and tracks their replies.  route/pop_redelivery.h sends the other
 * requests.
 *
 * Read next: types/generic/unacked_pop_record.h (the records),
 * network/server/reply_delivery_tracking.h.
 */
#pragma once

#include "request/request.h"

struct delivery;
struct dispatch;

/* Returns the error that keeps a client's pop (COMMAND_POPS) from starting, or NULL. */
const char *delivery_refusal(const struct dispatch *dispatch, const struct request *request);
/* Returns true if an admitted client request is a pop that needs redelivery, because the default
 * or the option `redeliver` covers one of its keys. */
bool delivery_is_for(const struct dispatch *dispatch, const struct request *request);
/* Notes which lists a client's request waits for, if it is a blocking pop of lists. */
void delivery_note_wait(struct dispatch *dispatch, const struct request *request);
/* Wraps a pop in the internal command REDELIVER, which keeps the element until its delivery is
 * acknowledged, and begins to track its reply.  The arguments are in dispatch->arena.  The result
 * is valid until the reply slot `ticket` is answered, and is freed automatically. */
struct delivery *delivery_begin(struct dispatch *dispatch, struct request *pop, uint64_t ticket);
/* Tells the delivery the pop's own reply, if the pop shares its reply slot with other requests.
 * Call it before that slot is answered. */
void delivery_answer(struct delivery *delivery, struct slice resp);
/* Stops tracking a pop that has not run, or has taken no element.  NULL is allowed. */
void delivery_cancel(struct delivery *delivery);

/* The pops whose replies have reached their clients between two periodic checks. */
struct arrivals {
    /* The keys of the records that keep the popped elements for redelivery, UNSETTLED_KEY_BYTES
     * each, owned by this struct. */
    struct buffer names;
    /* So many bytes at its beginning are of workers that do not heed their subscription. */
    size_t heedless_bytes;
    /* The store's timer_ms and two counters of server_stats, as they were at the start of this
     * period. */
    uint64_t since_ms, given_up, late_doubts;
};

/* Call both every REDELIVER_SETTLE_MS.  The first returns the delivered pops whose grace period, in
 * which a worker may claim the job, is over.  The second appends the keys of the redelivery records
 * that are due for renewal, because their client is slow to read. */
struct arrivals deliveries_take_arrived(struct dispatch *dispatch);
void deliveries_take_held(struct dispatch *dispatch, struct buffer *out);
/* Returns true if pops without a grace period have been delivered, or soon may be.  Meanwhile call
 * deliveries_take_prompt every REDELIVER_PROMPT_MS, which returns those that are delivered. */
bool deliveries_have_prompt(const struct dispatch *dispatch);
struct arrivals deliveries_take_prompt(struct dispatch *dispatch);
/* Returns true if any of the functions that take pops may find one. */
bool deliveries_are_open(const struct dispatch *dispatch);
/* Returns true if any pop is unanswered, on its way to its client, or in its grace period, so that
 * a worker may be about to claim a job. */
bool deliveries_are_under_way(const struct dispatch *dispatch);
/* Frees all tracked pops.  Call it when no more answers can arrive, and before the connections are
 * freed. */
void deliveries_free(struct dispatch *dispatch);
