/*
 * cmd_query.c — the commands that read an index, where they cannot wait for it.
 */
#include "services/table.h"

void ft_query_command(struct command_ctx *ctx)
{
    reply_errorf(ctx->reply, "ERR '%s' is not allowed here", ctx->command->name);
}
