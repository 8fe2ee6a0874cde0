/*
 * modules.h — the modules of Redis whose commands are built in.  Libraries ask for them.
 */
#pragma once

#include "db/context.h"

/* The array of MODULE LIST and HELLO. */
void modules_reply(struct command_ctx *ctx);
/* The lines of INFO. */
void modules_info(const struct command_ctx *ctx, struct buffer *out);
