/*
 * args.h — reading arguments with Redis's rules and error texts, and rewriting them for the log.
 *
 * A prepare function that makes something absolute writes the command anew: args_begin, then one
 * args_add an argument.  The log then holds PXAT 1700000000000 where the client said EX 10, and
 * every replica does the same thing whenever it applies it.
 */
#pragma once

#include "command/command.h"

#define SYNTAX_ERROR "ERR syntax error"

/* Writes the error; returns false, as a function that reads arguments then does. */
static inline bool args_refuse(struct command_ctx *ctx, const char *error)
{
    reply_error(ctx->reply, error);
    return false;
}
/* Writes SYNTAX_ERROR; returns 1, as a prepare function that has replied does. */
int args_syntax_error(struct command_ctx *ctx);
/* argv[at] as an integer; false when it is none and the error has been written. */
[[nodiscard]] bool args_i64(struct command_ctx *ctx, uint32_t at, int64_t *out);
/* The same, and -value is one, too: counts whose sign says something else. */
[[nodiscard]] bool args_signed(struct command_ctx *ctx, uint32_t at, int64_t *out);
static inline bool args_is(const struct command_ctx *ctx, uint32_t at, const char *word)
{
    /* Most words are constants, and most options differ in size. */
    return at < ctx->argc &&
           (!__builtin_constant_p(strlen(word)) || ctx->argv[at].size == strlen(word)) &&
           slice_equal_nocase(ctx->argv[at], word);
}

enum args_time_unit { ARGS_SECONDS, ARGS_MILLISECONDS };
/* A time to live or a point in time (is_relative: from now) as SET and GETEX take it: positive,
 * and without overflow.  False when the error has been written.  Times past EXPIRE_MS_MAX come out
 * as that. */
[[nodiscard]] bool args_expiry(struct command_ctx *ctx, struct slice text, enum args_time_unit unit,
                               bool is_relative, uint64_t *out_ms);
/* "ERR invalid expire time in 'set' command". */
void args_expiry_error(struct command_ctx *ctx);

/* Begins the rewritten command with its name. */
void args_begin(struct command_ctx *ctx, uint32_t opcode);
void args_add(struct command_ctx *ctx, struct slice arg);
void args_add_word(struct command_ctx *ctx, const char *word);
/* One number a command: it is kept in prepared.text. */
void args_add_u64(struct command_ctx *ctx, uint64_t value);
/* For a long command instead: the same arguments, which may be changed and cut short.  They lie in
 * ctx->arena. */
struct slice *args_copy(struct command_ctx *ctx);
/* That one number as an argument. */
struct slice args_number(struct command_ctx *ctx, uint64_t value);
