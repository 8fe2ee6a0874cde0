/*
 * admin.c — commands that look at a node and not at keys. They run here, or with `ON node` and
 * `ON ALL` on other nodes.
 *
 * Read next: admin_wait.c (replies that come later), forward/ask.h.
 */
#include "request/exec/executors.h"

#include "answer/gather.h"
#include "base/assert.h"
#include "base/mem.h"
#include "command/admin/host.h"
#include "config/config.h"
#include "io/io.h"
#include "meta/members.h"
#include "request/exec/forward/ask.h"

/* ── others run it for us ────────────────────────────────────────────────────────────────────── */

static uint32_t timeout_of(const struct dispatch *dispatch, const struct command_ctx *ctx)
{
    return ctx->asked.timeout_ms != 0 ? ctx->asked.timeout_ms : dispatch->config->request_timeout;
}

static void ask_member(struct dispatch *dispatch, const struct command_ctx *ctx,
                       const struct member *member, const struct asker *asker)
{
    struct ask ask = {
        .node = member->number,
        .name = member->id,
        .argc = ctx->asked.argc,
        .argv = ctx->asked.argv,
        .timeout_ms = timeout_of(dispatch, ctx),
        .asker = *asker,
    };
    asks_put(dispatch->asks, &ask, dispatch->shard->consensus->now_ms);
}

static bool is_self(const struct dispatch *dispatch, const struct member *member)
{
    return member->number == dispatch->shard->consensus->options.node;
}

/* A part for each node that has not left, with this one among them. */
static void ask_all(struct dispatch *dispatch, const struct request *request,
                    const struct command_ctx *ctx)
{
    const struct members *members = dispatch->members;
    const struct member *asked[MEMBERS_MAX];
    char names[MEMBERS_MAX][GATHER_NAME_BYTES];
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->items[i].state != MEMBER_LEFT) {
            _Static_assert(sizeof(names[0]) >= sizeof(members->items[0].id), "a name fits");
            memcpy(names[count], members->items[i].id, sizeof(members->items[i].id));
            asked[count++] = &members->items[i];
        }
    }
    ASSERT(count > 0);
    struct gather *gather = gather_nodes_new(&request->asker, request->command, count, names);
    for (uint32_t i = 0; i < count; i++) {
        struct asker part = gather_part(gather, i, 0);
        if (is_self(dispatch, asked[i])) {
            admin_run_asked(dispatch, &part, ctx->asked.argc, ctx->asked.argv);
        } else {
            ask_member(dispatch, ctx, asked[i], &part);
        }
    }
}

static void ask_nodes(struct dispatch *dispatch, struct request *request,
                      const struct command_ctx *ctx)
{
    (void)request_asker(request);
    if (ctx->asked.member == HOST_ALL) {
        ask_all(dispatch, request, ctx);
    } else {
        ASSERT(ctx->asked.member < dispatch->members->count);
        ask_member(dispatch, ctx, &dispatch->members->items[ctx->asked.member], &request->asker);
    }
}

/* ── it runs here ────────────────────────────────────────────────────────────────────────────── */

/* Runs it; what it may leave to the root stands in ctx->wait. */
static void run_on_node(struct dispatch *dispatch, const struct request *request,
                        struct command_ctx *ctx, struct reply *reply)
{
    *ctx = (struct command_ctx){
        .command = request->command,
        .argv = request->argv,
        .argc = request->argc,
        .reply = reply,
        .stats = &dispatch->shard->delta,
        .keyspace = &dispatch->shard->keyspace,
        .now_ms = dispatch->shard->now_ms,
        .seed = prng_next(&dispatch->shard->prng),
        .arena = &dispatch->arena,
        .host = dispatch->host,
        .conn = request->conn,
    };
    uint64_t start_ns = io_clock_ns(dispatch->io);
    request->command->run(ctx);
    meter_one(dispatch->shard->meter, request->command, request->argv, request->argc, request->conn,
              dispatch->shard->now_ms, io_clock_ns(dispatch->io) - start_ns);
}

void admin_run_into(struct dispatch *dispatch, const struct request *request, struct reply *reply)
{
    struct command_ctx ctx;
    ASSERT(!command_may_wait(request->command, request->argv, request->argc));
    run_on_node(dispatch, request, &ctx, reply);
}

void admin_run(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx;
    if (!command_may_wait(request->command, request->argv, request->argc)) {
        struct reply *reply = request_reply_begin(dispatch, request);
        run_on_node(dispatch, request, &ctx, reply);
        request_reply_end(dispatch, request, reply);
        return;
    }
    struct reply capture;
    capture_begin(dispatch, &capture);
    run_on_node(dispatch, request, &ctx, &capture);
    if (ctx.wait == COMMAND_WAIT_LEADER) {
        if (ctx.asked.argc > 0) {
            request->argc = ctx.asked.argc;
            request->argv = ctx.asked.argv;
        }
        route_to_leader(dispatch, request);
    } else if (ctx.wait == COMMAND_WAIT_NODES) {
        ask_nodes(dispatch, request, &ctx);
    } else if (ctx.wait != COMMAND_WAIT_NONE) {
        waiting_begin(dispatch, request, &ctx);
    } else {
        request_replay(dispatch, request, buffer_slice(&dispatch->captured));
    }
}

/* ── we run it for others ────────────────────────────────────────────────────────────────────── */

void admin_run_asked(struct dispatch *dispatch, const struct asker *asker, uint32_t argc,
                     const struct slice *argv)
{
    struct request request = {
        .argv = argv,
        .argc = argc,
        .command = command_resolve(argc, argv),
        .has_asker = true,
        .asker = *asker,
    };
    const struct command *command = request.command;
    dispatch->commands_processed++;
    if (command == NULL || (command->flags & COMMAND_FOR_NODES) == 0) {
        request_reject(dispatch, &request,
                       "ERR the node does not run this command for others: it is of another "
                       "version");
        return;
    }
    enum command_fault fault = command_check(command, argc, argv);
    if (fault != COMMAND_FITS) {
        request_note_rejected(dispatch, &request);
        struct reply *reply = request_reply_begin(dispatch, &request);
        command_reply_fault(reply, command, fault);
        request_reply_end(dispatch, &request, reply);
        return;
    }
    admin_run(dispatch, &request);
}
