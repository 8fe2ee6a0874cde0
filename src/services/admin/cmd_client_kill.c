/*
 * cmd_client_kill.c — CLIENT KILL: ends connections that all given filters select.
 *
 *   CLIENT KILL ip:port                          the one with this address, or an error
 *   CLIENT KILL filter value [filter value ...]  answers how many
 *
 * A client may kill itself; its connection then ends behind the reply.
 */
#include "services/admin/admin.h"
#include "services/admin/client_filter.h"

static uint32_t kill_matching(struct command_ctx *ctx, const struct client_filter *filter);

void client_kill_command(struct command_ctx *ctx)
{
    if (ctx->argc == 3) {
        struct client_filter filter = {
            .wanted[CLIENT_BY_ADDR] = { .is_given = true, .text = ctx->argv[2] },
        };
        if (kill_matching(ctx, &filter) == 0) {
            reply_error(ctx->reply, "ERR No such client");
        } else {
            reply_ok(ctx->reply);
        }
        return;
    }
    struct client_filter filter = { .skips_caller = true };
    if (client_filter_parse(ctx, &filter)) {
        reply_integer(ctx->reply, kill_matching(ctx, &filter));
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
