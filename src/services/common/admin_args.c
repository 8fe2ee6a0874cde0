/*
 * admin_args.c — see admin_args.h.
 */
#include "services/common/admin_args.h"

#include <stdckdint.h>

#include "base/assert.h"
#include "base/limits.h"
#include "base/text.h"

bool admin_timeout(struct command_ctx *ctx, uint32_t at, uint64_t *out_ms)
{
    ASSERT(at < ctx->argc);
    int64_t timeout_ms = 0;
    if (!text_to_i64(ctx->argv[at], &timeout_ms)) {
        return args_refuse(ctx, "ERR timeout is not an integer or out of range");
    }
    if (timeout_ms < 0) {
        return args_refuse(ctx, "ERR timeout is negative");
    }
    int64_t end_ms = 0;
    if (ckd_add(&end_ms, timeout_ms, (int64_t)ctx->now_ms)) {
        return args_refuse(ctx, "ERR timeout is out of range");
    }
    *out_ms = (uint64_t)timeout_ms;
    return true;
}

bool admin_args_bounded(struct command_ctx *ctx)
{
    if (ctx->argc > ADMIN_ARGS_MAX) {
        reply_errorf(ctx->reply, "ERR too many arguments, at most %d are allowed",
                     (int)ADMIN_ARGS_MAX);
        return false;
    }
    return true;
}
