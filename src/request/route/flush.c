/*
 * flush.c — routes FLUSHALL and FLUSHDB.
 *
 * A flush is one commit of one Raft group, or one transaction across all groups, whatever its size.
 * Applying it is quick, because a partition only hides the keys (storage/kv/kv_flush.h).
 */
#include "request/route/route.h"

#include "request/exec/leader/leader.h"

void flush_run(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx;
    if (request->command->prepare != NULL && !request_prepare(dispatch, request, &ctx)) {
        return;
    }
    request_open(dispatch, request, /* is_write= */ true);
    request->scope = group_number(0, dispatch->shard->keyspace.count);
    if (consensus_leads_whole(dispatch->shard->consensus) && !leader_serves(dispatch, request)) {
        return;
    }
    if (shard_is_one_group(dispatch->shard)) {
        route_to_group(dispatch, request);
        return;
    }
    request->scope = SCOPE_NONE;
    if (!route_to_coordinator(dispatch, request)) {
        route_each_partition(dispatch, request);
    }
}
