/*
 * queue.h — the requests that the coordinator holds, and the batches that they belong to.
 */
#pragma once

#include "request/exec/txn/coordinator/run/run.h"

/* ── lanes.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Fails the requests that have waited for keys longer than `request-timeout`. */
void lanes_expire(struct txns *txns, const char *error);
/* Gives request->answer, and frees the request. */
void request_end(struct txns *txns, struct txn_request *request, bool is_done);
/* It needs no transaction.  Frees all but its record. */
struct request *request_release(struct txns *txns, struct txn_request *request);
/* Takes the record. */
struct txn_request *lanes_add_delegated(struct txns *txns, struct request *record);
/* Their askers get no answer. */
void requests_drop(struct list *requests);
void lanes_deinit(struct txns *txns);

/* ── batch.c ─────────────────────────────────────────────────────────────────────────────────── */

struct batch *batch_new(struct txns *txns, struct list *list);
/* When it has no requests left. */
void batch_free(struct batch *batch);
/* Asserts that its table of transitions allows it. */
void batch_move(struct batch *batch, enum batch_state state);
bool batch_is_full(const struct batch *batch);
void batch_add(struct batch *batch, struct txn_request *request);
/* It leaves its batch, and waits again before all others. */
void batch_put_back(struct batch *batch, struct txn_request *request);
/* Likewise all its requests.  Frees it. */
void batch_dissolve(struct batch *batch);
/* False: the request has to wait, and so do the later ones of its lane. */
bool lane_has_room(struct txns *txns, struct txn_request *request);
/* Counts the parts that its run has come upon.  False: there is no room for them. */
bool batch_grow(struct batch *batch);

/* ── claims.c ────────────────────────────────────────────────────────────────────────────────── */

/* batch NULL: those of its batch are given up. */
void claims_set(struct txns *txns, const struct txn_request *request, struct batch *batch);
/* Whether no earlier request waits for its keys, and at most one batch has claimed them.  That
 * becomes *batch, or has to be it already. */
bool claims_are_free(struct txns *txns, const struct txn_request *request, struct batch **batch);
/* It has to wait, and so do the later requests of this pass that want its keys. */
void claims_reserve(struct txns *txns, const struct txn_request *request);

/* ── pools.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Whether further requests wait for its next batch. */
bool pool_gathers(const struct pool *pool);
void pool_leave(struct batch *batch);
/* No requests gather behind a batch that takes long. */
void pool_leave_if_late(struct batch *batch);
/* Before its requests are answered. */
void pool_linger(const struct batch *batch);
void pools_step(struct txns *txns);
uint64_t pools_deadline_ms(const struct txns *txns);
/* The request would hold up others, so its connection stays out of the pools for a while. */
void request_keep_apart(struct txns *txns, const struct txn_request *request);

/* ── contention.c ────────────────────────────────────────────────────────────────────────────── */

void contention_note(struct txns *txns, uint64_t hash);
/* Whether this node's batches have met any lock lately, if only by chance. */
void contention_note_any(struct txns *txns);
bool contention_is_recent(const struct txns *txns);
/* A shared batch has found most of its requests held up, or not. */
void contention_note_batch(struct txns *txns, bool is_crowded);
bool contention_is_crowded(const struct txns *txns);
bool contention_is_any(const struct txns *txns);
/* By the keys that it declares. */
bool contention_concerns(const struct txns *txns, const struct request *record);

/* ── delegate.c ──────────────────────────────────────────────────────────────────────────────── */

static inline uint64_t *delegate_apart_until_ms(struct txns *txns, const struct request *bundle)
{
    uint64_t connection = bundle->asker.remote.link * 67 + bundle->source;
    return &txns->delegate.apart_until_ms[connection % ARRAY_COUNT(txns->delegate.apart_until_ms)];
}

void delegate_init(struct txns *txns);
void delegate_step(struct txns *txns);
/* Forgets all bundles: their nodes send them again. */
void delegate_resign(struct txns *txns);
/* Gives the answers to the home.  False: the attempt has to begin again. */
bool delegate_may_decide(struct batch *batch);
/* Its own node is to run it.  Not while it may be decided.  Any request is allowed. */
void delegate_hand_back(struct txns *txns, struct txn_request *request);
/* As request_end. */
void delegate_end(struct txns *txns, struct txn_request *request, bool is_done);
