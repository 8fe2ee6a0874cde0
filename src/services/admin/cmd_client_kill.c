/*
 * cmd_client_kill.c — CLIENT KILL: ends connections that all given filters select.
 *
 *   CLIENT KILL ip:port                          the one with this address, or an error
 *   CLIENT KILL filter value [filter value ...]  answers how many
 *
 * A client may kill itself; its connection then ends behind the reply.
 */
#include "services/admin/admin.h"
#include "services/admin/client_arguments.h"

static uint32_t kill_matching(struct command_ctx *ctx, const struct client_filter *filter);

void client_kill_command(struct command_ctx *ctx)
{
    struct client_filter filter;
    if (!client_kill_parse(ctx, &filter)) {
        return;
    }
    uint32_t killed = kill_matching(ctx, &filter);
    if (!client_kill_is_by_address(ctx)) {
        reply_integer(ctx->reply, killed);
    } else if (killed == 0) {
        reply_error(ctx->reply, "ERR No such client");
    } else {
        reply_ok(ctx->reply);
    }
}

static uint32_t kill_matching(struct command_ctx *ctx, const struct client_filter *filter)
{
    uint32_t killed = 0;
    struct conn *conn = server_next_conn(ctx->host->server, NULL);
    while (conn != NULL) {
        struct conn *next = server_next_conn(ctx->host->server, conn);
        if (client_filter_matches(filter, ctx, conn)) {
            killed++;
            if (conn == ctx->conn) {
                conn_close_after_reply(conn);
            } else {
                conn_kill(conn);
            }
        }
        conn = next;
    }
    return killed;
}
