/*
 * replies.c — see replies.h.
 */
#include "request/common/replies.h"

#include "storage/kv/kv_entry.h"

void replies_reserve(const struct dispatch *dispatch, const struct request *request)
{
    struct forecast forecast =
        forecast_reply(dispatch->shard, request->command, request->argc, request->argv);
    conn_reserve(request->conn, forecast.bytes, forecast.is_guess);
}

bool replies_may_release(const struct dispatch *dispatch)
{
    return feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_RELEASE_FRAME);
}

void replies_release(struct dispatch *dispatch, uint32_t partition,
                     const struct request_origin *origin)
{
    shard_propose_floor(dispatch->shard, partition, origin);
}
