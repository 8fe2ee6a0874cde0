/*
 * replies.c — see replies.h.
 */
#include "request/common/replies.h"

#include "storage/kv/kv_entry.h"

/* It is a read that another node may have to answer. */
static bool is_read_of_other(const struct dispatch *dispatch, const struct request *request)
{
    const struct consensus *consensus = dispatch->shard->consensus;
    const struct replica *replica = has_one_key(request->command)
                                        ? consensus_replica(consensus, request->place.partition)
                                        : consensus_whole(consensus);
    return dispatch->forward != NULL && (replica == NULL || !replica_is_leader(replica)) &&
           (command_effect(request->command, request->argc, request->argv) & COMMAND_WRITE) == 0;
}

void replies_reserve(const struct dispatch *dispatch, const struct request *request)
{
    struct forecast forecast =
        forecast_reply(dispatch->shard, request->command, request->argc, request->argv);
    conn_reserve(request->conn, forecast.bytes, forecast.is_guess);
    if (UNLIKELY(forecast.bytes > LOGGED_ANSWER_BYTES_MAX) && is_read_of_other(dispatch, request)) {
        request_note_unlogged(request);
    }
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
