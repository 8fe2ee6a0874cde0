/*
 * args.c — reading arguments with Redis's rules and error texts, and rewriting them for the log.
 */
#include "command/args.h"

#include <stdckdint.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/text.h"

int args_syntax_error(struct command_ctx *ctx)
{
    reply_error(ctx->reply, SYNTAX_ERROR);
    return 1;
}

bool args_i64(struct command_ctx *ctx, uint32_t at, int64_t *out)
{
    ASSERT(at < ctx->argc);
    if (!text_to_i64(ctx->argv[at], out)) {
        return args_refuse(ctx, "ERR value is not an integer or out of range");
    }
    return true;
}

bool args_signed(struct command_ctx *ctx, uint32_t at, int64_t *out)
{
    if (!args_i64(ctx, at, out)) {
        return false;
    }
    if (*out == INT64_MIN) {
        return args_refuse(ctx, "ERR value is out of range, value must between "
                                "-9223372036854775807 and 9223372036854775807");
    }
    return true;
}

void args_expiry_error(struct command_ctx *ctx)
{
    reply_errorf(ctx->reply, "ERR invalid expire time in '%s' command", ctx->command->name);
}

bool args_expiry(struct command_ctx *ctx, struct slice text, enum args_time_unit unit,
                 bool is_relative, uint64_t *out_ms)
{
    int64_t time = 0;
    if (!text_to_i64(text, &time)) {
        return args_refuse(ctx, "ERR value is not an integer or out of range");
    }
    int64_t factor = unit == ARGS_SECONDS ? 1000 : 1;
    int64_t base_ms = is_relative ? (int64_t)ctx->now_ms : 0;
    if (time <= 0 || ckd_mul(&time, time, factor) || ckd_add(&time, time, base_ms)) {
        args_expiry_error(ctx);
        return false;
    }
    *out_ms = (uint64_t)time < EXPIRE_MS_MAX ? (uint64_t)time : EXPIRE_MS_MAX;
    return true;
}

void args_begin(struct command_ctx *ctx, uint32_t opcode)
{
    ctx->command = ctx->command->table->by_opcode(opcode);
    ctx->prepared.argc = 0;
    args_add_word(ctx, ctx->command->name);
}

void args_add(struct command_ctx *ctx, struct slice arg)
{
    ASSERT(ctx->prepared.argc < COMMAND_PREPARED_MAX);
    ctx->prepared.args[ctx->prepared.argc++] = arg;
}

void args_add_word(struct command_ctx *ctx, const char *word)
{
    args_add(ctx, slice_from(word));
}

void args_add_u64(struct command_ctx *ctx, uint64_t value)
{
    args_add(ctx, args_number(ctx, value));
}

struct slice *args_copy(struct command_ctx *ctx)
{
    struct slice *argv = arena_alloc(ctx->arena, ctx->argc * sizeof(*argv));
    memcpy(argv, ctx->argv, ctx->argc * sizeof(*argv));
    ctx->argv = argv;
    return argv;
}

struct slice args_number(struct command_ctx *ctx, uint64_t value)
{
    static_assert(sizeof(ctx->prepared.text) >= TEXT_I64_BYTES_MAX, "a number fits");
    return slice_make(ctx->prepared.text, text_from_u64(value, ctx->prepared.text));
}
