/*
 * cmd_client.c — CLIENT: who is connected, and what a connection says of itself.
 *
 * Everything is read from and written into struct conn_info; the server does the rest.
 *
 * Read next: network/server/server.h, client_filter.h, client_reach.h, cmd_client_kill.c.
 */
#include "network/server/transaction.h"
#include "services/acl/acl.h"
#include "services/admin/admin.h"
#include "services/admin/client_arguments.h"
#include "services/admin/client_reach.h"
#include "services/admin/redis_role_reporting.h"
#include "services/backup/completion_marker.h"
#include "services/push/client_tracking.h"

#include <inttypes.h>

static bool parse_on_off(struct command_ctx *ctx, bool *out);

void client_id_command(struct command_ctx *ctx)
{
    reply_integer(ctx->reply, (int64_t)conn_info(ctx->conn)->id);
}

void client_info_command(struct command_ctx *ctx)
{
    struct buffer text = { 0 };
    admin_client_describe(&text, ctx->conn, ctx->now_ms);
    reply_verbatim_buffer(ctx->reply, &text);
}

/* CLIENT LIST [filter value ...]: in the order of the ids that are given, else oldest first. */
void client_list_command(struct command_ctx *ctx)
{
    struct client_filter filter = { .skips_caller = false };
    if (!client_filter_parse(ctx, &filter)) {
        return;
    }
    struct server *server = ctx->host->server;
    const struct client_condition *by_id = &filter.wanted[CLIENT_BY_ID];
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < by_id->ids_count; i++) {
        struct conn *conn = server_find_conn(server, (uint64_t)by_id->ids[i]);
        if (conn != NULL && client_filter_matches(&filter, ctx, conn)) {
            admin_client_describe(&text, conn, ctx->now_ms);
        }
    }
    struct conn *conn = by_id->is_given ? NULL : server_next_conn(server, NULL);
    for (; conn != NULL; conn = server_next_conn(server, conn)) {
        if (client_filter_matches(&filter, ctx, conn)) {
            admin_client_describe(&text, conn, ctx->now_ms);
        }
    }
    reply_verbatim_buffer(ctx->reply, &text);
}

void client_setname_command(struct command_ctx *ctx)
{
    if (admin_client_name_check(ctx, ctx->argv[2])) {
        admin_client_name_set(conn_info(ctx->conn), ctx->argv[2]);
        if (args_is(ctx, 2, BACKUP_RECEIPT) &&
            acl_shows_all_keys(ctx->host->acl, conn_info(ctx->conn))) {
            ctx->host->backup_ms = ctx->now_ms;
        }
        reply_ok(ctx->reply);
    }
}

void client_getname_command(struct command_ctx *ctx)
{
    const struct conn_info *info = conn_info(ctx->conn);
    if (info->settings.name.size == 0) {
        reply_null(ctx->reply);
    } else {
        reply_bulk(ctx->reply, buffer_slice(&info->settings.name));
    }
}

/* CLIENT SETINFO <LIB-NAME name | LIB-VER version> */
void client_setinfo_command(struct command_ctx *ctx)
{
    struct conn_info *info = conn_info(ctx->conn);
    struct buffer *field = NULL;
    if (args_is(ctx, 2, "lib-name")) {
        field = &info->settings.lib_name;
    } else if (args_is(ctx, 2, "lib-ver")) {
        field = &info->settings.lib_version;
    }
    struct slice attribute = ctx->argv[2];
    if (field == NULL) {
        reply_errorf(ctx->reply, "ERR Unrecognized option '%.*s'", ADMIN_QUOTED(attribute));
    } else if (!admin_client_text_ok(ctx->argv[3])) {
        reply_errorf(ctx->reply, "ERR %.*s cannot contain spaces, newlines or special characters.",
                     ADMIN_QUOTED(attribute));
    } else if (ctx->argv[3].size > CLIENT_NAME_BYTES_MAX) {
        reply_errorf(ctx->reply, "ERR %.*s cannot be longer than %d bytes.",
                     ADMIN_QUOTED(attribute), (int)CLIENT_NAME_BYTES_MAX);
    } else {
        field->size = 0;
        buffer_append_slice(field, ctx->argv[3]);
        if (sentinel_turns_away(ctx)) {
            /* Libraries ignore an error of SETINFO, so only a close ends the handshake. */
            info->reply_mode = CONN_REPLY_OFF;
            conn_close_after_reply(ctx->conn);
        }
        reply_ok(ctx->reply);
    }
}

void client_no_evict_command(struct command_ctx *ctx)
{
    if (parse_on_off(ctx, &conn_info(ctx->conn)->settings.no_evict)) {
        reply_ok(ctx->reply);
    }
}

void client_no_touch_command(struct command_ctx *ctx)
{
    if (parse_on_off(ctx, &conn_info(ctx->conn)->settings.no_touch)) {
        reply_ok(ctx->reply);
    }
}

/* CLIENT MAINT_NOTIFICATIONS <ON | OFF> [MOVING-ENDPOINT-TYPE type]: see
 * node/shutdown_client_redirect.h.  A node has one address, so all types but "none" mean the
 * same. */
void client_maint_notifications_command(struct command_ctx *ctx)
{
    struct conn_info *info = conn_info(ctx->conn);
    bool is_on = false;
    if (!parse_on_off(ctx, &is_on)) {
        return;
    }
    if (ctx->argc != 3 && (ctx->argc != 5 || !args_is(ctx, 3, "moving-endpoint-type"))) {
        (void)args_syntax_error(ctx);
    } else if (ctx->argc == 5 && !args_is(ctx, 4, "none") && !args_is(ctx, 4, "internal-ip") &&
               !args_is(ctx, 4, "internal-fqdn") && !args_is(ctx, 4, "external-ip") &&
               !args_is(ctx, 4, "external-fqdn")) {
        reply_error(ctx->reply, "ERR moving-endpoint-type must be internal-ip, internal-fqdn, "
                                "external-ip, external-fqdn or none");
    } else if (is_on && info->protocol != PROTOCOL_RESP3) {
        reply_error(ctx->reply, "ERR maintenance notifications need RESP3: send HELLO 3 first");
    } else {
        /* node-redis would move to the database that it began with, whichever it selects later. */
        is_on = is_on && !(admin_client_uses(info, "node-redis") && info->settings.database != 0);
        /* A library that may not say its name may be one that the push harms. */
        is_on = is_on &&
                (info->settings.lib_name.size > 0 || acl_may_name_library(ctx->host->acl, info));
        info->moving = is_on ? CONN_MOVING_ASKED : CONN_MOVING_OFF;
        info->wants_endpoint = !args_is(ctx, 4, "none");
        reply_ok(ctx->reply);
    }
}

/* CLIENT REPLY <ON | OFF | SKIP>: with OFF and SKIP the server drops this very reply, too. */
void client_reply_command(struct command_ctx *ctx)
{
    struct conn_info *info = conn_info(ctx->conn);
    if (args_is(ctx, 2, "on")) {
        info->reply_mode = CONN_REPLY_ON;
    } else if (args_is(ctx, 2, "off")) {
        info->reply_mode = CONN_REPLY_OFF;
    } else if (!args_is(ctx, 2, "skip")) {
        (void)args_syntax_error(ctx);
        return;
    } else if (info->reply_mode != CONN_REPLY_OFF) {
        info->reply_mode = CONN_REPLY_SKIP_NEXT;
    }
    reply_ok(ctx->reply);
}

static void pause_set(struct command_ctx *ctx, uint64_t until_ms, bool writes_only)
{
    struct host *host = ctx->host;
    /* A node that is alone keeps the pause for the nodes that join it. */
    bool is_for_cluster = ctx->caller != NULL ? ctx->is_for_cluster : client_means_cluster(ctx);
    (is_for_cluster ? host->pause_cluster : host->pause)(host, until_ms, writes_only);
}

void client_pause_command(struct command_ctx *ctx)
{
    struct client_pause pause;
    if (!client_pause_parse(ctx, &pause)) {
        return;
    }
    pause_set(ctx, ctx->now_ms + pause.timeout_ms, pause.writes_only);
    if (ctx->caller != NULL) {
        /* With other nodes, or with ON, the reply says that the data stands still. */
        ctx->wait = COMMAND_WAIT_WRITES;
    } else {
        reply_ok(ctx->reply);
    }
}

void client_unpause_command(struct command_ctx *ctx)
{
    pause_set(ctx, /* until_ms= */ 0, /* writes_only= */ false);
    reply_ok(ctx->reply);
}

void client_unblock_command(struct command_ctx *ctx)
{
    struct client_unblock unblock;
    if (client_unblock_parse(ctx, &unblock)) {
        struct conn *conn = server_find_conn(ctx->host->server, (uint64_t)unblock.id);
        struct conn_waiter *waiter = conn == NULL ? NULL : conn_info(conn)->waiter;
        reply_integer(ctx->reply, waiter != NULL && waiter->interrupt(waiter, unblock.why));
    }
}

/* ── helpers ─────────────────────────────────────────────────────────────────────────────────── */

static bool parse_on_off(struct command_ctx *ctx, bool *out)
{
    bool is_on = args_is(ctx, 2, "on");
    if (!is_on && !args_is(ctx, 2, "off")) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    *out = is_on;
    return true;
}
