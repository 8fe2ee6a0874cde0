/*
 * admin_args.h — the arguments of commands that ask or change the node, and not the data.
 */
#pragma once

#include "base/compiler.h"
#include "command/args.h"

/* A timeout in milliseconds, with the error texts of Redis. */
MUST_USE bool admin_timeout(struct command_ctx *ctx, uint32_t at, uint64_t *out_ms);
/* False when there are so many arguments that the reply had no bound; an error has been written. */
MUST_USE bool admin_args_bounded(struct command_ctx *ctx);
/* An argument as it may be quoted in an error text: cut, for reply_errorf's "%.*s". */
#define ADMIN_QUOTED(arg) (int)((arg).size > 128 ? 128 : (arg).size), (arg).data
