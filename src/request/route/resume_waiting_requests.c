/*
 * resume_waiting_requests.c — resumes waiting requests from the event loop, and applies
 * backpressure.  It routes the requests that executors hand back, and stops reading connections
 * while the executors hold too much.
 */
#include "request/route/route.h"

#include "request/exec/block/block.h"
#include "request/exec/leader/leader.h"
#include "request/exec/txn/txn.h"

/* Returns true if so many requests are being forwarded or coordinated that no new one may begin. */
static bool is_backed_up(const struct dispatch *dispatch)
{
    return dispatch->forward != NULL &&
           (forward_is_full(dispatch->forward) || txns_are_full(dispatch->txns));
}

/* Throttles deep pipelines well before the forwarding and transaction queues are full, so that they
 * do not stall all clients. */
static void throttle_follow(struct dispatch *dispatch)
{
    if (dispatch->forward != NULL) {
        server_throttle(dispatch->server,
                        forward_is_filling(dispatch->forward) || txns_are_filling(dispatch->txns));
    }
}

void backpressure_check(struct dispatch *dispatch)
{
    throttle_follow(dispatch);
    if (aof_stats(dispatch->shard->aof).pending_bytes > AOF_PENDING_BYTES_MAX) {
        backpressure_hold(dispatch, HOLD_LOG, true);
    }
    if (is_backed_up(dispatch)) {
        backpressure_hold(dispatch, HOLD_FORWARD, true);
    }
}

static uint32_t backpressure_ended(const struct dispatch *dispatch)
{
    bool has_log = (dispatch->holds & HOLD_LOG) != 0 && backpressure_has_log(dispatch);
    bool has_links = (dispatch->holds & HOLD_FORWARD) != 0 && !is_backed_up(dispatch);
    return (has_log ? HOLD_LOG : 0) | (has_links ? HOLD_FORWARD : 0);
}

static void backpressure_lift(struct dispatch *dispatch)
{
    uint32_t ended = backpressure_ended(dispatch);
    throttle_follow(dispatch);
    if ((ended & HOLD_LOG) != 0) {
        dispatch->awaited.bytes = 0;
        backpressure_hold(dispatch, HOLD_LOG, false);
    }
    if ((ended & HOLD_FORWARD) != 0) {
        backpressure_hold(dispatch, HOLD_FORWARD, false);
    }
}

uint64_t dispatch_held_bytes(const struct dispatch *dispatch)
{
    const struct shard *shard = dispatch->shard;
    uint64_t bytes = dispatch->queues.bytes + shard->answers.passed.capacity;
    for (uint32_t slot = 0; slot < shard->consensus->count; slot++) {
        const struct replica *replica = shard->consensus->replicas[slot];
        bytes += pending_queue_bytes(&replica->pending) + pending_queue_bytes(&replica->reads);
    }
    return bytes + (dispatch->forward != NULL ? forward_held_bytes(dispatch->forward) : 0);
}

void route_resume_blocked(struct dispatch *dispatch)
{
    backpressure_lift(dispatch);
    block_step(dispatch->block);
    for (struct block_attempt attempt; block_next_attempt(dispatch->block, &attempt);) {
        dispatch_run(dispatch, &attempt.request);
        arena_reset(&dispatch->arena);
    }
}

void route_resume(struct dispatch *dispatch)
{
    if (dispatch->txns != NULL) {
        txns_step(dispatch->txns);
        for (struct request *direct = NULL; (direct = txns_next_direct(dispatch->txns)) != NULL;) {
            route_to_group(dispatch, direct);
            request_free(direct);
        }
    }
    queues_resume(dispatch);
}

bool route_has_work(const struct dispatch *dispatch)
{
    return backpressure_ended(dispatch) != 0;
}
