/*
 * forward_request.c — the executor entry point of forwarding: adds what only the client's node
 * knows to a request, and queues it for its leader.
 */
#include "request/exec/forward/forward_internal.h"

#include "partition/overlay.h"
#include "request/common/common.h"

static uint32_t home_of(const struct shard *shard, const struct request *request)
{
    if (LIKELY(request->scope < GROUP_WIDE) || !request_runs_once(request) ||
        request->scope == GROUP_META ||
        (request->command->spread == SPREAD_SPLIT && !request_is_oversized(request))) {
        return request->scope;
    }
    return overlay_home(shard, request->command, request->argc, request->argv);
}

enum outcome forward_request(struct dispatch *dispatch, struct request *request)
{
    if (request->conn != NULL) {
        /* A request without a connection keeps the values that its client's node has sent. */
        request->source = source_of(request->conn);
        request->is_resp = request_is_resp(request);
    }
    request->home = home_of(dispatch->shard, request);
    request->is_pop = request_is_pop(request);
    struct tracer *tracer = dispatch->shard->answers.tracer;
    if (trace_may_be(tracer, &request->asker)) {
        bool is_here =
            replica_is_leader(consensus_replica(dispatch->shard->consensus, request->scope));
        enum request_part here = request_runs_once(request) ? PART_QUEUE : PART_MAJORITY;
        trace_enter_found(tracer, &request->asker, is_here ? here : PART_FORWARD);
    }
    forward_send(dispatch->forward, request, dispatch->shard->consensus->now_ms);
    if (request->conn != NULL && forward_has_backlog(dispatch->forward, request->scope)) {
        conn_share_queue(request->conn);
    }
    if (UNLIKELY(request->since_ms != 0)) {
        forward_backdate(dispatch->forward, request->since_ms - dispatch->shard->timer_start_ms);
    }
    return OUTCOME_WAITING;
}

void forward_pass_on(struct dispatch *dispatch, struct request *request)
{
    const struct asker *asker = &request->asker;
    if (asker->kind == ASKER_REMOTE) {
        forward_refuse(dispatch->forward, asker->remote.link, asker->remote.request);
    } else {
        (void)forward_request(dispatch, request);
    }
}

static bool share_a_key(const struct request *write, const struct call *call, uint32_t *steps_left)
{
    for (struct key_walk one = { 0 };
         command_key_next(write->command, write->argc, write->argv, &one);) {
        for (struct key_walk other = { 0 }; call_key_next(call, &other);) {
            if (--*steps_left == 0 || slice_equal(write->argv[one.at], call->argv[other.at])) {
                return true;
            }
        }
    }
    return false;
}

bool forward_may_write_keys(const struct forward *forward, uint32_t group, const struct call *call,
                            uint64_t script_age_ms)
{
    enum { STEPS_MAX = 256 };
    const struct list *requests = &forward_group(forward, group)->requests;
    uint32_t steps_left = STEPS_MAX;
    /* Requests that are held back after a group split belong to no group yet, so any of them may
     * write the keys. */
    bool may = !list_is_empty(&forward->parked.requests);
    for (struct list *at = requests->next; !may && at != requests; at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_group);
        may = --steps_left == 0;
        if (may || !request_runs_once(&kept->request) || kind_is_step(kept->request.kind)) {
            continue;
        }
        may = kept->call_size > LOCAL_READ_BYTES_MAX;
        if (!may) {
            const struct request *write = &kept->request;
            bool is_young_twin = write->command == call->command && write->argc == call->argc &&
                                 slice_equal(write->argv[1], call->argv[1]) &&
                                 forward->consensus->now_ms < kept->arrived_ms + script_age_ms;
            may = !is_young_twin && share_a_key(write, call, &steps_left);
        }
    }
    return may;
}
