/*
 * client_arguments.c — see client_arguments.h.
 */
#include "services/admin/client_arguments.h"

#include "services/admin/admin.h"

bool client_kill_parse(struct command_ctx *ctx, struct client_filter *out)
{
    *out = (struct client_filter){ .skips_caller = !client_kill_is_by_address(ctx) };
    if (!client_kill_is_by_address(ctx)) {
        return client_filter_parse(ctx, out);
    }
    out->wanted[CLIENT_BY_ADDR] =
        (struct client_condition){ .is_given = true, .text = ctx->argv[2] };
    return true;
}

/* CLIENT PAUSE timeout [WRITE | ALL] */
bool client_pause_parse(struct command_ctx *ctx, struct client_pause *out)
{
    *out = (struct client_pause){ .writes_only = args_is(ctx, 3, "write") };
    if (ctx->argc > 4) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    if (ctx->argc == 4 && !out->writes_only && !args_is(ctx, 3, "all")) {
        return args_refuse(ctx, "ERR CLIENT PAUSE mode must be WRITE or ALL");
    }
    return admin_timeout(ctx, 2, &out->timeout_ms);
}

/* CLIENT UNBLOCK client-id [TIMEOUT | ERROR] */
bool client_unblock_parse(struct command_ctx *ctx, struct client_unblock *out)
{
    bool is_error = args_is(ctx, 3, "error");
    *out = (struct client_unblock){ .why = is_error ? CONN_UNBLOCKED : CONN_TIMED_OUT };
    if (ctx->argc > 4) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    if (ctx->argc == 4 && !is_error && !args_is(ctx, 3, "timeout")) {
        return args_refuse(ctx, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    }
    return args_i64(ctx, 2, &out->id);
}
