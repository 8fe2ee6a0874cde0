/*
 * admin_args.h — argument helpers for admin commands, which query or change the node rather than
 * its data.
 */
#pragma once

#include "command/args.h"

/* Parses argument `at` as a timeout in milliseconds.  Returns false after replying with Redis's
 * error text. */
[[nodiscard]] bool admin_timeout(struct command_ctx *ctx, uint32_t at, uint64_t *out_ms);
/* Returns true if the command has at most ADMIN_ARGS_MAX arguments, which bounds its reply.
 * Otherwise replies with an error. */
[[nodiscard]] bool admin_args_bounded(struct command_ctx *ctx);
/* Expands to the two printf arguments for "%.*s" that quote a command argument in an error text,
 * cut to 128 bytes. */
#define ADMIN_QUOTED(arg) (int)((arg).size > 128 ? 128 : (arg).size), (arg).data
