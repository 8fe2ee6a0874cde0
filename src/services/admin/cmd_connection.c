/*
 * cmd_connection.c — commands about the connection itself: greeting, login, protocol, level.
 *
 * They read and change struct conn_info.  Which commands are allowed before AUTH is the front's
 * business (COMMAND_NOAUTH); here AUTH and HELLO only decide whether a password is right.
 *
 * Read next: cmd_client.c.
 */
#include "base/text.h"
#include "network/server/transaction.h"
#include "services/acl/acl.h"
#include "services/admin/builtin_module_list.h"
#include "services/admin/redis_role_reporting.h"
#include "services/push/push.h"

enum auth_result { AUTH_RIGHT, AUTH_WRONG };

struct hello_options {
    int64_t version; /* 0: not given */
    bool has_auth, has_name;
    struct slice user, password, name;
};

static enum auth_result authenticate(struct command_ctx *ctx, struct slice user,
                                     struct slice password);
static bool hello_parse(struct command_ctx *ctx, struct hello_options *out);
static void hello_reply(struct command_ctx *ctx);

void ping_command(struct command_ctx *ctx)
{
    if (ctx->argc > 2) {
        command_reply_arity(ctx->reply, ctx->command);
    } else if (ctx->conn != NULL && push_restricts(conn_info(ctx->conn))) {
        reply_array(ctx->reply, 2);
        reply_text(ctx->reply, "pong");
        reply_bulk(ctx->reply, ctx->argc == 2 ? ctx->argv[1] : slice_from(""));
    } else if (ctx->argc == 2) {
        reply_bulk(ctx->reply, ctx->argv[1]);
    } else {
        reply_status(ctx->reply, "PONG");
    }
}

void echo_command(struct command_ctx *ctx)
{
    reply_bulk(ctx->reply, ctx->argv[1]);
}

void auth_command(struct command_ctx *ctx)
{
    if (ctx->argc > 3) {
        (void)args_syntax_error(ctx);
        return;
    }
    if (ctx->argc == 2 && !acl_legacy_has_password(ctx->host->acl) &&
        ctx->host->acl->default_user->needs_no_password) {
        reply_error(ctx->reply,
                    "ERR AUTH <password> called without any password configured for the "
                    "default user. Are you sure your configuration is correct?");
        return;
    }
    struct slice user = ctx->argc == 3 ? ctx->argv[1] : slice_from("default");
    if (authenticate(ctx, user, ctx->argv[ctx->argc - 1]) == AUTH_RIGHT) {
        reply_ok(ctx->reply);
    }
}

void hello_command(struct command_ctx *ctx)
{
    struct hello_options options = { .version = 0 };
    struct conn_info *info = conn_info(ctx->conn);
    if (!hello_parse(ctx, &options)) {
        return;
    }
    if (options.has_auth && authenticate(ctx, options.user, options.password) == AUTH_WRONG) {
        return;
    }
    if (!info->login.authenticated) {
        reply_error(ctx->reply,
                    "NOAUTH HELLO must be called with the client already authenticated, otherwise "
                    "the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the "
                    "client and select the RESP protocol version at the same time");
        return;
    }
    if (options.has_name) {
        admin_client_name_set(info, options.name);
    }
    /* A JSON connection stays one: its lines would not be understood as anything else. */
    if (options.version != 0 && info->protocol != PROTOCOL_JSON) {
        info->protocol = options.version == 3 ? PROTOCOL_RESP3 : PROTOCOL_RESP2;
        ctx->reply->protocol = info->protocol;
    }
    hello_reply(ctx);
}

void select_command(struct command_ctx *ctx)
{
    int64_t database = 0;
    if (!args_i64(ctx, 1, &database)) {
        return;
    }
    if (!command_has_database(ctx, database)) {
        reply_error(ctx->reply, "ERR DB index is out of range");
        return;
    }
    conn_info(ctx->conn)->settings.database = (uint16_t)database;
    reply_ok(ctx->reply);
}

void quit_command(struct command_ctx *ctx)
{
    reply_ok(ctx->reply);
    conn_close_after_reply(ctx->conn);
}

/* Back to how a new connection begins, as Redis does it for connection pools. */
void reset_command(struct command_ctx *ctx)
{
    struct conn_info *info = conn_info(ctx->conn);
    if (info->protocol != PROTOCOL_JSON) {
        info->protocol = PROTOCOL_RESP2;
        ctx->reply->protocol = PROTOCOL_RESP2;
    }
    acl_log_out(ctx->host, ctx->conn);
    info->settings.no_evict = false;
    info->settings.no_touch = false;
    info->moving = CONN_MOVING_OFF;
    info->settings.read_only = false;
    info->reply_mode = CONN_REPLY_ON;
    info->settings.consistency = CONSISTENCY_DEFAULT;
    info->settings.name.size = 0;
    info->settings.database = 0;
    transaction_end(info);
    push_reset(info->subscriber);
    reply_status(ctx->reply, "RESET");
}

/* CONSISTENCY [ANY | QUORUM | ALL | STRONG | DEFAULT]: the level of this connection's reads. */
void consistency_command(struct command_ctx *ctx)
{
    static const struct {
        const char *name;
        enum consistency level;
    } levels[] = {
        { "ANY", CONSISTENCY_ANY },         { "QUORUM", CONSISTENCY_QUORUM },
        { "ALL", CONSISTENCY_ALL },         { "STRONG", CONSISTENCY_STRONG },
        { "DEFAULT", CONSISTENCY_DEFAULT },
    };
    struct conn_info *info = conn_info(ctx->conn);
    if (ctx->argc > 2) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    if (ctx->argc == 1) {
        bool is_default = info->settings.consistency == CONSISTENCY_DEFAULT;
        reply_text(ctx->reply, consistency_name(is_default ? ctx->host->options.consistency_default
                                                           : info->settings.consistency));
        return;
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(levels); i++) {
        if (slice_equal_nocase(ctx->argv[1], levels[i].name)) {
            info->settings.consistency = levels[i].level;
            reply_ok(ctx->reply);
            return;
        }
    }
    reply_error(ctx->reply,
                "ERR unknown consistency level, must be ANY, QUORUM, ALL, STRONG or DEFAULT");
}

/* Checks a login and marks the connection.  On AUTH_WRONG the error has been written. */
static enum auth_result authenticate(struct command_ctx *ctx, struct slice user,
                                     struct slice password)
{
    if (acl_log_in(ctx->host, ctx->conn, user, password, ctx->now_ms)) {
        return AUTH_RIGHT;
    }
    reply_error(ctx->reply, "WRONGPASS invalid username-password pair or user is disabled.");
    return AUTH_WRONG;
}

/* HELLO [version [AUTH user password] [SETNAME name]]; false when an error has been written. */
static bool hello_parse(struct command_ctx *ctx, struct hello_options *out)
{
    if (ctx->argc == 1) {
        return true;
    }
    if (!text_to_i64(ctx->argv[1], &out->version)) {
        return args_refuse(ctx, "ERR Protocol version is not an integer or out of range");
    }
    if (out->version < 2 || out->version > 3) {
        return args_refuse(ctx, "NOPROTO unsupported protocol version");
    }
    for (uint32_t i = 2; i < ctx->argc; i++) {
        uint32_t more = ctx->argc - 1 - i;
        if (more >= 2 && args_is(ctx, i, "AUTH")) {
            out->has_auth = true;
            out->user = ctx->argv[++i];
            out->password = ctx->argv[++i];
        } else if (more >= 1 && args_is(ctx, i, "SETNAME")) {
            out->has_name = true;
            out->name = ctx->argv[++i];
        } else {
            reply_errorf(ctx->reply, "ERR Syntax error in HELLO option '%.*s'",
                         ADMIN_QUOTED(ctx->argv[i]));
            return false;
        }
    }
    return !out->has_name || admin_client_name_check(ctx, out->name);
}

static void hello_reply(struct command_ctx *ctx)
{
    const struct conn_info *info = conn_info(ctx->conn);
    bool has_role = info->port_kind != PORT_SENTINEL;
    reply_map(ctx->reply, has_role ? 8 : 7);
    reply_field_text(ctx->reply, "server", "redis");
    reply_field_text(ctx->reply, "version", ctx->host->redis_version);
    reply_field_integer(ctx->reply, "proto", info->protocol == PROTOCOL_RESP3 ? 3 : 2);
    reply_field_integer(ctx->reply, "id", info->id);
    reply_field_text(ctx->reply, "mode", roles_mode(ctx->conn));
    if (has_role) {
        struct master_address master;
        reply_field_text(ctx->reply, "role", roles_is_replica(ctx, &master) ? "replica" : "master");
    }
    reply_text(ctx->reply, "modules");
    modules_reply(ctx);
    reply_field_text(ctx->reply, "minidb_version", ctx->host->version);
}
