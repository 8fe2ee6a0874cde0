/*
 * cmd_query.c — FT.SEARCH, FT.AGGREGATE and FT.INFO where they cannot wait for an index.
 */
#include "services/table.h"

void ft_query_command(struct command_ctx *ctx)
{
    reply_errorf(ctx->reply, "ERR '%s' is not allowed here", ctx->command->name);
}
