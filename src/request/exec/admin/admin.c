/*
 * admin.c — runs the commands that concern a node and not keys.  They run on this node, or with `ON
 * node` and `ON ALL` on other nodes.
 *
 * Read next: admin_deferred_replies.c (replies that come later), admin_config_files.c,
 * services/admin/target_node_clause.h, answer/remote_admin.h.
 */
#include "request/exec/admin/admin.h"

#include "answer/remote_admin.h"
#include "base/assert.h"
#include "config/config.h"
#include "io/io.h"
#include "request/exec/admin/admin_internal.h"
#include "request/exec/forward/forward.h"
#include "services/admin/client_arguments.h"
#include "services/admin/client_reach.h"
#include "services/audit/audit.h"
#include "services/host/host.h"

/* Pauses that were sent to several nodes at once end within this time of each other. */
enum { SAME_PAUSE_MS = 1000 };

struct command_ctx admin_context(struct dispatch *dispatch, const struct request *request,
                                 struct reply *reply)
{
    return (struct command_ctx){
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
}

void admin_execute(struct dispatch *dispatch, const struct request *request,
                   struct command_ctx *ctx)
{
    uint64_t start_ns = io_clock_ns(dispatch->io);
    request->command->run(ctx);
    if (ctx->wait == COMMAND_WAIT_FILES) {
        /* The command runs again when its file I/O is done, and only its last run counts in the
         * statistics. */
        return;
    }
    meter_one(dispatch->shard->meter, request->command, request->argv, request->argc, request->conn,
              dispatch->shard->now_ms, io_clock_ns(dispatch->io) - start_ns);
}

void admin_run_into(struct dispatch *dispatch, const struct request *request, struct reply *reply)
{
    struct command_ctx ctx = admin_context(dispatch, request, reply);
    ASSERT(!command_may_wait(request->command, request->argv, request->argc));
    admin_execute(dispatch, request, &ctx);
}

static enum outcome ask_leader(struct dispatch *dispatch, struct request *request)
{
    request_open(dispatch, request, /* is_write= */ true);
    request->scope = GROUP_META;
    /* The meta group does not order a connection's requests, and keeps no senders' sequence numbers
     * to detect repetitions. */
    request->follows_unanswered = false;
    request->origin = (struct request_origin){ 0 };
    return request->asker.kind == ASKER_REMOTE ? OUTCOME_REPLAN
                                               : forward_request(dispatch, request);
}

enum outcome admin_conclude(struct dispatch *dispatch, struct request *request,
                            struct command_ctx *ctx, uint32_t audit_id)
{
    if (audit_id != 0 && ctx->reply->is_error) {
        audit_reply(dispatch->host, audit_id, ctx->reply);
    }
    if (ctx->wait == COMMAND_WAIT_LEADER) {
        if (ctx->asked.argc > 0) {
            request->argc = ctx->asked.argc;
            request->argv = ctx->asked.argv;
        }
        return ask_leader(dispatch, request);
    }
    if (ctx->wait != COMMAND_WAIT_NONE) {
        admin_wait_begin(dispatch, request, ctx);
        return OUTCOME_WAITING;
    }
    request_replay(dispatch, request, buffer_slice(&dispatch->captured));
    return OUTCOME_DONE;
}

/* Runs a command with its reply captured in a buffer, because the real answer may come later or
 * from the cluster's leader. */
static enum outcome run_captured(struct dispatch *dispatch, struct request *request,
                                 struct command_ctx *ctx)
{
    uint32_t audit_id = on_audit(ctx);
    admin_execute(dispatch, request, ctx);
    if (ctx->wait == COMMAND_WAIT_FILES) {
        if (admin_files_keep(dispatch, request, ctx->caller, audit_id)) {
            return OUTCOME_WAITING;
        }
        ctx->wait = COMMAND_WAIT_NONE;
        reply_error(ctx->reply, "TRYAGAIN too many commands wait for this node's files");
    }
    return admin_conclude(dispatch, request, ctx, audit_id);
}

static void reject_captured(struct dispatch *dispatch, struct request *request)
{
    request_note_rejected(dispatch, request);
    request_replay(dispatch, request, buffer_slice(&dispatch->captured));
}

static enum outcome run_on_nodes(struct dispatch *dispatch, struct request *request)
{
    struct reply capture;
    capture_begin(dispatch, &capture);
    struct command_ctx ctx = admin_context(dispatch, request, &capture);
    struct on_plan plan;
    if (!on_plan(&ctx, &plan)) {
        reject_captured(dispatch, request);
        return OUTCOME_DONE;
    }
    ctx.caller = &plan.caller;
    (void)request_asker(request);
    conn_await_answers(request->conn);
    struct request own = *request;
    own.argc = ctx.argc;
    own.argv = ctx.argv;
    if (remote_admin_fan_out(dispatch->asks, &ctx, &plan, &own.asker,
                             dispatch->config->request_timeout,
                             dispatch->shard->consensus->now_ms)) {
        (void)run_captured(dispatch, &own, &ctx);
    }
    return OUTCOME_WAITING;
}

static bool needs_plan(struct dispatch *dispatch, const struct request *request)
{
    if (on_applies(request->command, request->argc, request->argv)) {
        return true;
    }
    if (!client_may_reach_cluster(request->command)) {
        return false;
    }
    /* An error in the arguments is discarded here, because this node's run reports it again. */
    struct reply capture;
    capture_begin(dispatch, &capture);
    struct command_ctx ctx = admin_context(dispatch, request, &capture);
    return client_reach_of(&ctx).needs_others;
}

enum outcome admin_run(struct dispatch *dispatch, struct request *request)
{
    if (request->conn != NULL && needs_plan(dispatch, request)) {
        return run_on_nodes(dispatch, request);
    }
    if (command_may_wait(request->command, request->argv, request->argc)) {
        struct reply capture;
        capture_begin(dispatch, &capture);
        struct command_ctx ctx = admin_context(dispatch, request, &capture);
        return run_captured(dispatch, request, &ctx);
    }
    struct reply *reply = request_reply_begin(dispatch, request);
    struct command_ctx ctx = admin_context(dispatch, request, reply);
    admin_execute(dispatch, request, &ctx);
    request_reply_end(dispatch, request, reply);
    return OUTCOME_DONE;
}

/* Returns true if a CLIENT PAUSE or UNPAUSE that a later one has overtaken asks for what holds
 * anyway, so that its run only confirms that.  Returns false after replying with an error. */
static bool overtaken_pause_agrees(struct command_ctx *ctx)
{
    bool writes_only = false;
    uint64_t left_ms = ctx->host->pause_left_ms(ctx->host, &writes_only);
    bool agrees = left_ms == 0;
    if (ctx->command->run == client_pause_command) {
        struct client_pause pause;
        if (!client_pause_parse(ctx, &pause)) {
            return false;
        }
        agrees = left_ms > 0 && left_ms + SAME_PAUSE_MS >= pause.timeout_ms &&
                 (pause.writes_only || !writes_only);
    }
    if (!agrees) {
        reply_error(ctx->reply, "ERR a later CLIENT PAUSE or UNPAUSE has overtaken it");
    }
    return agrees;
}

void admin_run_asked(void *owner, const struct ask *ask)
{
    struct dispatch *dispatch = owner;
    struct request request = {
        .argv = ask->argv,
        .argc = ask->argc,
        .command = command_resolve(ask->argc, ask->argv),
        .has_asker = true,
        .asker = ask->asker,
    };
    struct reply capture;
    capture_begin(dispatch, &capture);
    struct command_ctx ctx = admin_context(dispatch, &request, &capture);
    ctx.caller = ask->caller;
    dispatch->commands_processed++;
    if (!on_admits(&ctx) || (ask->is_overtaken && !overtaken_pause_agrees(&ctx))) {
        reject_captured(dispatch, &request);
    } else if (run_captured(dispatch, &request, &ctx) == OUTCOME_REPLAN) {
        forward_pass_on(dispatch, &request);
    }
    arena_reset(&dispatch->arena);
}
