/*
 * replies.c — see replies.h.
 */
#include "request/exec/replies.h"

void replies_reserve(const struct dispatch *dispatch, const struct request *request)
{
    struct forecast forecast =
        forecast_reply(dispatch->shard, request->command, request->argc, request->argv);
    conn_reserve(request->conn, forecast.bytes, forecast.is_guess);
}
