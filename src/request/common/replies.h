/*
 * replies.h — keeps short requests from producing more long replies than their clients take.
 *
 *   the client's node   reserves each reply's forecast size (network/server/conn_window.c)
 *   the leader          gives each link only so much credit (forward/forward_credit.c)
 *   every replica       frees kept answers once they have arrived (forward/forward_release.c)
 *
 * Read next: partition/forecast.h.
 */
#pragma once

#include "network/server/conn_window.h"
#include "partition/forecast.h"
#include "request/common/common.h"

/* Asked once for a client's request, before it is deferred. */
static inline bool replies_need_room(const struct dispatch *dispatch, const struct request *request)
{
    const struct command *command = request->command;
    return forecast_is_needed(command, request->argc) && !request->has_asker &&
           (!has_one_key(command) ||
            forecast_may_be_long(dispatch->shard, command, request->place.partition) ||
            !conn_skips_reserve(request->conn));
}

/* For such a request, when it is the last that its connection has deferred. */
void replies_reserve(const struct dispatch *dispatch, const struct request *request);

/* As request_asker, for a request that is deferred before it is routed. */
static inline const struct asker *request_defer(const struct dispatch *dispatch,
                                                struct request *request)
{
    bool needs_room = replies_need_room(dispatch, request);
    (void)request_asker(request);
    if (needs_room) {
        replies_reserve(dispatch, request);
    }
    return &request->asker;
}

/* The first tells whether the cluster's version knows
 * releases.  The second logs an empty write with this origin, if this node leads the partition and
 * the write raises a floor there. */
bool replies_may_release(const struct dispatch *dispatch);
void replies_release(struct dispatch *dispatch, uint32_t partition,
                     const struct request_origin *origin);
