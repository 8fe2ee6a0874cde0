/*
 * dispatch.c — a checked request goes to the executor of its kind. A read that this node may answer
 * right now, which is the most common request, is answered here without a copy.
 */
#include "request/exec/executors.h"

#include "io/io.h"
#include "partition/locks.h"
#include "partition/settled.h"
#include "request/exec/replies.h"

void read_now(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    const struct command *command = request->command;
    bool is_part = request->place.is_known && (command->flags & COMMAND_KEYSPACE) != 0;
    bool is_metered = meter_times_alone(shard->meter, command) && !is_part;
    uint64_t start_ns = is_metered ? io_clock_ns(shard->io) : 0;
    struct reply *reply = request_reply_begin(dispatch, request);
    shard_run_read(shard, command, request->argc, request->argv, request->place, reply);
    request_reply_end(dispatch, request, reply);
    request->has_run = !is_metered;
    if (is_metered) {
        meter_one(shard->meter, command, request->argv, request->argc, request->conn, shard->now_ms,
                  io_clock_ns(shard->io) - start_ns);
    }
}

struct late_request *request_late(const struct dispatch *dispatch, struct request *request)
{
    struct late_request *late = late_request_share(request_asker(request), request->command,
                                                   request->argc, request->argv, request->spool);
    late->since_ms = dispatch->shard->now_ms;
    late->is_part = request->place.is_known && request->command != NULL &&
                    (request->command->flags & COMMAND_KEYSPACE) != 0;
    late->partition = late->is_part ? request->place.partition : 0;
    return late;
}

bool request_meets_due(const struct dispatch *dispatch, const struct request *request)
{
    return shard_meets_due(dispatch->shard, request->command, request->argc, request->argv,
                           request->place, dispatch->shard->now_ms);
}

static bool trusts_leader(const struct dispatch *dispatch, const struct request *request)
{
    enum consistency level = request_level(dispatch, request);
    return level == CONSISTENCY_STRONG || level == CONSISTENCY_ANY;
}

/* The common case, without copies: led here under a lease, and nothing is before it. */
static bool may_read_at_once(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    const struct consensus *consensus = shard->consensus;
    struct replica *replica = consensus_whole(consensus);
    if (replica == NULL && has_one_key(request->command) &&
        request->command->id != COMMAND_ID_readout) {
        replica = consensus_replica(consensus, request->place.partition);
    }
    if (replica == NULL || !replica_may_read(replica, consensus->now_ms) ||
        UNLIKELY(shard->disputed_count + shard->damaged_count > 0) ||
        conn_owed(request->conn) > 0) {
        return false;
    }
    if (!replica_is_sole(replica) && !trusts_leader(dispatch, request)) {
        return false;
    }
    if (locks_hide(shard, replica->group, request->command, request->argc, request->argv)) {
        return false;
    }
    return replica_is_drained(replica) || !request_meets_due(dispatch, request);
}

/* Routes a request.  If that leaves a reply owed which may be long, room is reserved for it. */
static ALWAYS_INLINE void route_reserving(struct dispatch *dispatch, struct request *request,
                                          void (*route)(struct dispatch *, struct request *))
{
    if (LIKELY(!replies_need_room(dispatch, request))) {
        route(dispatch, request);
        return;
    }
    uint32_t owed = conn_owed(request->conn);
    route(dispatch, request);
    if (conn_owed(request->conn) > owed) {
        replies_reserve(dispatch, request);
    }
}

static ALWAYS_INLINE void run_read(struct dispatch *dispatch, struct request *request)
{
    const struct command *command = request->command;
    struct command_ctx ctx;
    ctx.consistency = request->consistency;
    ctx.argc = request->argc;
    ctx.argv = request->argv;
    if (command_needs_prepare(command, request->argc) &&
        !request_prepare(dispatch, request, &ctx)) {
        return;
    }
    if (UNLIKELY(command->id == COMMAND_ID_exec)) {
        request->argc = ctx.argc;
        request->argv = ctx.argv;
    }
    request->consistency = ctx.consistency;
    if (LIKELY(may_read_at_once(dispatch, request))) {
        read_now(dispatch, request);
    } else {
        route_reserving(dispatch, request, route_read);
    }
}

void dispatch_run(struct dispatch *dispatch, struct request *request)
{
    const struct command *command = request->command;
    bool is_plain_data = (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0 &&
                         (command->flags & COMMAND_TRANSACTION) == 0;
    uint32_t effect = LIKELY(is_plain_data) ? command->flags
                                            : command_effect(command, request->argc, request->argv);
    if ((effect & COMMAND_WRITE) != 0) {
        route_reserving(dispatch, request, route_write);
    } else if ((effect & COMMAND_READ) != 0 || command->id == COMMAND_ID_exec) {
        run_read(dispatch, request);
    } else {
        admin_run(dispatch, request);
    }
}
