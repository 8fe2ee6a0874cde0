/*
 * replies.c — see replies.h.
 */
#include "request/exec/replies.h"

#include "storage/kv/kv_entry.h"

void replies_reserve(const struct dispatch *dispatch, const struct request *request)
{
    struct forecast forecast =
        forecast_reply(dispatch->shard, request->command, request->argc, request->argv);
    conn_reserve(request->conn, forecast.bytes, forecast.is_guess);
}

bool replies_take_credit(struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    if (request->scope < GROUP_WIDE &&
        !forecast_may_be_long(shard, request->command, request->scope)) {
        return true;
    }
    uint64_t bytes = forecast_reply(shard, request->command, request->argc, request->argv).bytes;
    /* A node that forecasts well stays within its pool, and is not refused. */
    uint64_t limit_bytes = 2 * server_pool_bytes(dispatch->server);
    /* Values beyond VALUE_BYTES_MAX are streamed, and take no room on the link. */
    return bytes <= KV_INLINE_VALUE_MAX ||
           forward_credit_take(dispatch->forward, request->asker.remote.link,
                               request->asker.remote.request,
                               bytes < VALUE_BYTES_MAX ? bytes : VALUE_BYTES_MAX, limit_bytes);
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
