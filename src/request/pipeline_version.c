/*
 * pipeline_version.c — requests that need more than the cluster's version allows (features.h).
 *
 * They are refused where the client sent them.  The partition's leader may run the release before,
 * which would call them unknown, or misread them.  A transaction is refused as a whole.
 */
#include "request/pipeline_internal.h"

#include "command/calls.h"
#include "command/command_table.h"

/* True: the error stands in `reply`.  An option shows in `prepare`, whose work is thrown away. */
static bool call_is_too_new(struct pipeline *pipeline, const struct call *call, struct reply *reply)
{
    const struct command *command = call->command;
    if (command == NULL || command_container(command)->opcode == 0) {
        return false;
    }
    struct command_ctx ctx = {
        .command = command,
        .argv = call->argv,
        .argc = call->argc,
        .reply = reply,
        .keyspace = &pipeline->shard->keyspace,
        .now_ms = pipeline->shard->now_ms,
        .arena = &pipeline->arena,
    };
    if (command_lacks(&ctx, feature_of(KIND_COMMAND, command_container(command)->opcode)) ||
        (command->run == script_touch_command && command_lacks(&ctx, FEATURE_SCRIPT_USES))) {
        return true;
    }
    return command_needs_prepare(command, call->argc) && command_prepare(&ctx) != 0 &&
           ctx.is_too_new;
}

static bool refuse_call(struct pipeline *pipeline, struct staged *staged, const struct call *call)
{
    struct reply capture;
    pipeline->captured.size = 0;
    reply_begin_kept(&capture, &pipeline->captured);
    if (!call_is_too_new(pipeline, call, &capture)) {
        return false;
    }
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_replay(reply, buffer_slice(&pipeline->captured));
    pipeline_answer_end(pipeline, staged, reply);
    return true;
}

bool version_refuses(struct pipeline *pipeline, struct staged *staged)
{
    struct call call = { .command = staged->command, .argc = staged->argc, .argv = staged->argv };
    if (staged->command->id != COMMAND_ID_exec) {
        return refuse_call(pipeline, staged, &call);
    }
    for (uint32_t at = 1; calls_next(staged->argc, staged->argv, &at, &call);) {
        if (refuse_call(pipeline, staged, &call)) {
            return true;
        }
    }
    return false;
}
