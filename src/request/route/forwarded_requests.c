/*
 * forwarded_requests.c — routes, on the leader, a request that was forwarded by another node or by
 * this node to itself.
 */
#include "request/route/route.h"

#include "base/compare.h"
#include "base/prefetch.h"
#include "request/common/reply_flow_control.h"
#include "request/exec/admin/admin.h"
#include "request/exec/leader/leader.h"
#include "request/exec/txn/txn.h"
#include "storage/kv/kv_entry.h"

/* Runs a cluster management command that was forwarded to the leader of the meta group. */
static enum outcome run_for_cluster(struct dispatch *dispatch, struct request *request)
{
    if (command_may_propose(request->command, request->argv, request->argc)) {
        return admin_run(dispatch, request);
    }
    request_fail(dispatch, request,
                 "ERR the cluster's leader runs another version; send the command to it directly");
    return OUTCOME_DONE;
}

/* Answers a forwarded request whose keys are outside the addressed group.  It may have run before
 * the groups changed, and then gets its stored reply instead of CROSSSLOT. */
static void refuse_keys_outside_scope(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    if (request->origin.node != 0 && request->scope < GROUP_WIDE) {
        shard_seal_origin(&request->origin, request->command, request->argc, request->argv);
        struct entry entry = shard_entry_of_origin(shard, request->scope, &request->origin);
        struct slice answer;
        bool is_of_parts = request->command->spread == SPREAD_SPLIT &&
                           !origin_is_of_client(&request->origin) &&
                           sessions_look_entry(&shard->sessions[request->scope], &entry, &answer) ==
                               SESSION_DONE &&
                           answer.data[0] == ':';
        if (is_of_parts) {
            /* The multi-key write was logged as one part per partition, and this partition has
             * stored only its own share of the integer reply. */
            request_fail(dispatch, request,
                         "UNKNOWN the write was carried out, but its answer was lost when "
                         "the group was split");
            return;
        }
        if (shard_answer_again(shard, &entry, &request->asker, request->command)) {
            return;
        }
    }
    request_fail(dispatch, request, route_crossslot);
}

void route_fetch_remote(const struct dispatch *dispatch, const struct remote_key *keys,
                        uint32_t count)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct kv_wanted wanted[PIPELINE_BATCH];
    ASSERT(count <= PIPELINE_BATCH);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t partition = keys[i].partition < GROUP_WIDE
                                 ? keys[i].partition
                                 : keyspace_partition(keyspace, keys[i].key);
        wanted[i].kv = keyspace->partitions[partition];
        wanted[i].hash = keyspace_hash(keyspace, keys[i].key);
        prefetch_line(wanted[i].kv);
        prefetch_line(&consensus_replica(dispatch->shard->consensus, partition)->role);
    }
    kv_prefetch(wanted, count);
}

/* Returns the credit that another node's request needs of its link, or 0 if its reply is short
 * (common/reply_flow_control.h).  A request that arrived in chunks needs none, since refusing it
 * would not stop the later ones. */
static uint32_t credit_needed(const struct shard *shard, const struct request *request)
{
    bool came_in_chunks = request->spool != NULL && request_is_large(request);
    if (came_in_chunks || (request->scope < GROUP_WIDE &&
                           !forecast_may_be_long(shard, request->command, request->scope))) {
        return 0;
    }
    uint64_t bytes = forecast_reply(shard, request->command, request->argc, request->argv).bytes;
    if (UNLIKELY(request->kind == REQUEST_SHADOW) && bytes > LOGGED_ANSWER_BYTES_MAX) {
        bytes = LOGGED_ANSWER_BYTES_MAX;
    }
    /* Values beyond VALUE_BYTES_MAX are streamed, and take no room on the link. */
    return bytes <= KV_INLINE_VALUE_MAX ? 0 : (uint32_t)min_u64(bytes, VALUE_BYTES_MAX);
}

/* Handles a request whose Raft group accepts no more writes for now.  Another node's request is
 * queued here at the leader if there is room (forward.h). */
static enum outcome wait_for_room(struct dispatch *dispatch, struct request *request)
{
    return request->asker.remote.link == 0 || forward_is_full(dispatch->forward)
               ? OUTCOME_REPLAN
               : forward_request(dispatch, request);
}

enum outcome route_remote(struct dispatch *dispatch, struct request *request)
{
    uint64_t link = request->asker.remote.link;
    struct shard *shard = dispatch->shard;
    struct replica *replica = consensus_replica(shard->consensus, request->scope);
    if (UNLIKELY(dispatch->queues.count > 0)) {
        queues_give_back(dispatch);
    }
    if (replica == NULL || !replica_is_leader(replica) || replica->has_transfer ||
        replica->term != request->term) {
        return OUTCOME_REPLAN;
    }
    if (UNLIKELY(kind_is_step(request->kind))) {
        txns_take_step(dispatch->txns, request);
        return OUTCOME_WAITING;
    }
    if (UNLIKELY(request_bundle_kind(request) > BUNDLE_OF_GROUP)) {
        txns_take_bundle(dispatch->txns, request);
        return OUTCOME_WAITING;
    }
    if ((request->command->flags & COMMAND_KEYSPACE) != 0 && request->scope < GROUP_WIDE) {
        request->place = (struct key_place){ .is_known = true, .partition = request->scope };
    }
    /* Only other nodes' requests are counted here, except for logged copies of reads (shadows).
     * The rest were counted when they came from their clients. */
    bool counts = link != 0 && request->kind != REQUEST_SHADOW;
    dispatch->commands_processed += counts;
    if (request->scope == GROUP_META) {
        return run_for_cluster(dispatch, request);
    }
    if (!scope_has_keys(shard, request->command, request->argc, request->argv, request->scope)) {
        refuse_keys_outside_scope(dispatch, request);
        return OUTCOME_DONE;
    }
    bool may_be_long = link != 0 && forecast_is_needed(request->command, request->argc);
    uint32_t credit_bytes = may_be_long ? credit_needed(shard, request) : 0;
    if (UNLIKELY(credit_bytes > 0) && !leader_take_credit(dispatch, request, credit_bytes)) {
        /* The refused request will be sent again, and is counted then. */
        dispatch->commands_processed -= counts;
        return OUTCOME_REPLAN;
    }
    /* An earlier request of the same connection may be queued for room in the log, and must not be
     * overtaken. */
    if (link != 0 && request->follows_unanswered &&
        UNLIKELY(forward_holds(dispatch->forward, request->scope))) {
        return wait_for_room(dispatch, request);
    }
    struct tracer *tracer = shard->answers.tracer;
    if (link != 0 && UNLIKELY(trace_pick(tracer, &tracer->peers, 1) == 0)) {
        (void)request_trace(dispatch, request, 1);
    }
    tracer->peers.requests += link != 0;
    enum outcome outcome = leader_run(dispatch, replica, request);
    if (UNLIKELY(outcome == OUTCOME_REPLAN) && request->lacks_room) {
        outcome = wait_for_room(dispatch, request);
    } else if (UNLIKELY(credit_bytes > 0)) {
        queue_defer_credit(dispatch, replica, request, credit_bytes);
    }
    if (link != 0 && request->shares_batch_time) {
        /* The read has run at once under the leader's lease, outside any timed batch, so it is
         * counted here. */
        meter_share(shard->meter, request->command, 0, 1);
    }
    /* The prepared arguments are no longer needed, as at the end of a batch of client requests. */
    arena_reset(&dispatch->arena);
    return outcome;
}
