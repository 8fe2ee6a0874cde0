/*
 * pipeline_ask.c — admin commands that run on other nodes: `... ON node`, `... ON ALL`.
 *
 * Read next: ask.h.
 */
#include "request/pipeline_internal.h"

#include "answer/gather.h"
#include "base/assert.h"
#include "base/mem.h"
#include "command/admin/host.h"
#include "config/config.h"
#include "meta/members.h"
#include "request/forward/ask.h"

/* ── others run it for us ────────────────────────────────────────────────────────────────────── */

static uint32_t timeout_of(const struct pipeline *pipeline, const struct command_ctx *ctx)
{
    return ctx->asked.timeout_ms != 0 ? ctx->asked.timeout_ms : pipeline->config->request_timeout;
}

static void ask_member(struct pipeline *pipeline, const struct command_ctx *ctx,
                       const struct member *member, const struct asker *asker)
{
    struct ask ask = {
        .node = member->number,
        .name = member->id,
        .argc = ctx->asked.argc,
        .argv = ctx->asked.argv,
        .timeout_ms = timeout_of(pipeline, ctx),
        .asker = *asker,
    };
    asks_put(pipeline->asks, &ask, pipeline->shard->consensus->now_ms);
}

static bool is_self(const struct pipeline *pipeline, const struct member *member)
{
    return member->number == pipeline->shard->consensus->options.node;
}

/* A part for each node that has not left, with this one among them. */
static void ask_all(struct pipeline *pipeline, const struct staged *staged,
                    const struct command_ctx *ctx)
{
    const struct members *members = pipeline->members;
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
    struct gather *gather = gather_nodes_new(&staged->asker, staged->command, count, names);
    for (uint32_t i = 0; i < count; i++) {
        struct asker part = gather_part(gather, i, 0);
        if (is_self(pipeline, asked[i])) {
            pipeline_run_asked(pipeline, &part, ctx->asked.argc, ctx->asked.argv);
        } else {
            ask_member(pipeline, ctx, asked[i], &part);
        }
    }
}

void pipeline_ask_nodes(struct pipeline *pipeline, struct staged *staged,
                        const struct command_ctx *ctx)
{
    (void)pipeline_asker(staged);
    if (ctx->asked.member == HOST_ALL) {
        ask_all(pipeline, staged, ctx);
    } else {
        ASSERT(ctx->asked.member < pipeline->members->count);
        ask_member(pipeline, ctx, &pipeline->members->items[ctx->asked.member], &staged->asker);
    }
}

/* ── we run it for others ────────────────────────────────────────────────────────────────────── */

void pipeline_run_asked(struct pipeline *pipeline, const struct asker *asker, uint32_t argc,
                        const struct slice *argv)
{
    struct staged staged = {
        .argv = argv,
        .argc = argc,
        .command = command_resolve(argc, argv),
        .has_asker = true,
        .asker = *asker,
    };
    const struct command *command = staged.command;
    pipeline->commands_processed++;
    if (command == NULL || (command->flags & COMMAND_FOR_NODES) == 0) {
        pipeline_note_rejected(pipeline, &staged);
        pipeline_answer_error(pipeline, &staged,
                              "ERR the node does not run this command for others: it is of another "
                              "version");
        return;
    }
    enum command_fault fault = command_check(command, argc, argv);
    if (fault != COMMAND_FITS) {
        pipeline_note_rejected(pipeline, &staged);
        struct reply *reply = pipeline_answer_begin(pipeline, &staged);
        command_reply_fault(reply, command, fault);
        pipeline_answer_end(pipeline, &staged, reply);
        return;
    }
    pipeline_run_admin(pipeline, &staged);
}
