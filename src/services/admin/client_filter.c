/*
 * client_filter.c — see client_filter.h.
 */
#include "services/admin/client_filter.h"

#include "base/arena.h"
#include "base/assert.h"
#include "base/text.h"
#include "services/acl/acl.h"
#include "services/admin/admin.h"
#include "services/common/subscription_topics.h"

static const char *const field_names[CLIENT_FIELDS] = {
    [CLIENT_BY_ID] = "id",           [CLIENT_BY_TYPE] = "type",
    [CLIENT_BY_ADDR] = "addr",       [CLIENT_BY_LADDR] = "laddr",
    [CLIENT_BY_IP] = "ip",           [CLIENT_BY_USER] = "user",
    [CLIENT_BY_NAME] = "name",       [CLIENT_BY_LIB_NAME] = "lib-name",
    [CLIENT_BY_LIB_VER] = "lib-ver", [CLIENT_BY_DB] = "db",
    [CLIENT_BY_FLAGS] = "flags",     [CLIENT_BY_CAPA] = "capa",
    [CLIENT_BY_MAXAGE] = "maxage",   [CLIENT_BY_IDLE] = "idle",
};

static bool has_letters(struct slice all, struct slice letters)
{
    for (size_t i = 0; i < letters.size; i++) {
        if (memchr(all.data, letters.data[i], all.size) == NULL) {
            return false;
        }
    }
    return true;
}

/* ── parsing ─────────────────────────────────────────────────────────────────────────────────── */

/* Parses the client ids from argument *at on, and returns false after replying with an error.  As
 * in Redis, only CLIENT LIST accepts an id below 1. */
static bool ids_parse(struct command_ctx *ctx, uint32_t *at, struct client_condition *condition)
{
    bool is_list = ctx->command->run == client_list_command;
    if (condition->ids == NULL) {
        condition->ids = arena_alloc(ctx->arena, ctx->argc * sizeof(*condition->ids));
    }
    uint32_t first = *at;
    bool are_valid = true;
    for (int64_t id = 0; *at < ctx->argc && text_to_i64(ctx->argv[*at], &id); ++*at) {
        are_valid &= is_list || id > 0;
        condition->ids[condition->ids_count++] = id;
    }
    if (*at == first || !are_valid) {
        return args_refuse(ctx, is_list ? "ERR Invalid client ID"
                                        : "ERR client-id should be greater than 0");
    }
    return true;
}

static bool type_check(struct reply *reply, struct slice name)
{
    static const char *const types[] = {
        "normal", "pubsub", "master", "primary", "replica", "slave"
    };
    for (size_t i = 0; i < ARRAY_COUNT(types); i++) {
        if (slice_equal_nocase(name, types[i])) {
            return true;
        }
    }
    reply_errorf(reply, "ERR Unknown client type '%.*s'", ADMIN_QUOTED(name));
    return false;
}

/* Validates the letters of a FLAGS or CAPA filter.  It removes duplicates, so that a long value
 * does not slow down the test of each connection. */
static bool letters_parse(struct command_ctx *ctx, enum client_field field, bool is_negated,
                          struct slice *letters)
{
    bool is_flags = field == CLIENT_BY_FLAGS;
    struct slice known = slice_from(is_flags ? "ABEIMNOPRSTUbcdeirtux" : "r");
    if (!has_letters(known, *letters)) {
        const char *negated = is_flags ? "NOT-FLAGS" : "NOT-CAPA";
        reply_errorf(ctx->reply, "ERR Unknown %s found in the %s filter: %.*s", field_names[field],
                     is_negated ? negated : "provided", ADMIN_QUOTED(*letters));
        return false;
    }
    char *distinct = arena_alloc(ctx->arena, known.size);
    size_t count = 0;
    for (size_t i = 0; i < known.size && letters->size > 0; i++) {
        if (memchr(letters->data, known.data[i], letters->size) != NULL) {
            distinct[count++] = known.data[i];
        }
    }
    *letters = slice_make(distinct, count);
    return true;
}

static bool number_parse(struct command_ctx *ctx, enum client_field field, bool is_negated,
                         struct client_condition *condition)
{
    struct reply *reply = ctx->reply;
    bool is_database = field == CLIENT_BY_DB;
    const char *name = !is_database ? field_names[field] : is_negated ? "NOT-DB" : "DB";
    if (!text_to_i64(condition->text, &condition->number)) {
        reply_errorf(reply, "ERR %s is not an integer or out of range", name);
    } else if (is_database && !command_has_database(ctx, condition->number)) {
        reply_errorf(reply, "ERR %s number should be between 0 and %u", name,
                     ctx->keyspace->databases - 1);
    } else if (!is_database && condition->number < 1) {
        reply_errorf(reply, "ERR %s should be greater than 0", name);
    } else {
        return true;
    }
    return false;
}

/* Parses the value or the ids of one filter from argument *at on, and advances *at.  Returns false
 * after replying with an error. */
static bool value_parse(struct command_ctx *ctx, uint32_t *at, enum client_field field,
                        bool is_negated, struct client_condition *condition)
{
    condition->is_given = true;
    if (field == CLIENT_BY_ID) {
        return ids_parse(ctx, at, condition);
    }
    condition->text = ctx->argv[(*at)++];
    if (field == CLIENT_BY_FLAGS || field == CLIENT_BY_CAPA) {
        return letters_parse(ctx, field, is_negated, &condition->text);
    }
    if (field == CLIENT_BY_DB || field == CLIENT_BY_MAXAGE || field == CLIENT_BY_IDLE) {
        return number_parse(ctx, field, is_negated, condition);
    }
    if (field == CLIENT_BY_USER &&
        acl_users_find(&ctx->host->acl->users, condition->text) == NULL) {
        reply_errorf(ctx->reply, "ERR No such user '%.*s'", ADMIN_QUOTED(condition->text));
        return false;
    }
    return field != CLIENT_BY_TYPE || type_check(ctx->reply, condition->text);
}

/* Returns the filter that `word` names, with or without "not-", or CLIENT_FIELDS if it names
 * none. */
static enum client_field field_find(struct slice word, bool *out_is_negated)
{
    const size_t prefix = strlen("not-");
    *out_is_negated =
        word.size > prefix && slice_equal_nocase(slice_make(word.data, prefix), "not-");
    struct slice name = *out_is_negated ? slice_make(word.data + prefix, word.size - prefix) : word;
    enum client_field end = *out_is_negated ? CLIENT_BY_MAXAGE : CLIENT_FIELDS;
    for (enum client_field field = 0; field < end; field++) {
        if (slice_equal_nocase(name, field_names[field])) {
            return field;
        }
    }
    return CLIENT_FIELDS;
}

bool client_filter_parse(struct command_ctx *ctx, struct client_filter *filter)
{
    bool is_good = admin_args_bounded(ctx);
    for (uint32_t at = 2; is_good && at < ctx->argc;) {
        struct slice word = ctx->argv[at++];
        bool is_negated = false;
        enum client_field field = field_find(word, &is_negated);
        if (field != CLIENT_FIELDS && at < ctx->argc) {
            is_good = value_parse(ctx, &at, field, is_negated,
                                  is_negated ? &filter->unwanted[field] : &filter->wanted[field]);
        } else if (slice_equal_nocase(word, "skipme") &&
                   (args_is(ctx, at, "yes") || args_is(ctx, at, "no"))) {
            filter->skips_caller = args_is(ctx, at++, "yes");
        } else {
            (void)args_syntax_error(ctx);
            is_good = false;
        }
    }
    return is_good;
}

/* ── matching ────────────────────────────────────────────────────────────────────────────────── */

static bool has_id(const struct client_condition *condition, uint64_t id)
{
    for (uint32_t i = 0; i < condition->ids_count; i++) {
        if ((uint64_t)condition->ids[i] == id) {
            return true;
        }
    }
    return false;
}

/* Returns the IP part of an address such as "10.0.0.1:5" or "[::1]:5". */
static struct slice ip_of(const char *address)
{
    size_t bracket = address[0] == '[';
    return slice_make(address + bracket, strcspn(address + bracket, bracket != 0 ? "]" : ":"));
}

static bool has_flags(const struct conn_info *info, struct slice letters)
{
    struct buffer flags = { 0 };
    admin_client_flags(&flags, info);
    bool has_all = has_letters(buffer_slice(&flags), letters);
    buffer_free(&flags);
    return has_all;
}

static bool is_named(const struct buffer *name, struct slice text)
{
    return name->size > 0 && slice_equal(buffer_slice(name), text);
}

static int64_t seconds_since(uint64_t then_ms, uint64_t now_ms)
{
    return now_ms > then_ms ? (int64_t)((now_ms - then_ms) / 1000) : 0;
}

static bool holds(enum client_field field, const struct client_condition *condition,
                  const struct command_ctx *ctx, const struct conn_info *info)
{
    struct slice text = condition->text;
    switch (field) {
    case CLIENT_BY_ID:
        return has_id(condition, info->id);
    case CLIENT_BY_TYPE:
        if (info->handshake.is_replica) {
            return slice_equal_nocase(text, "replica") || slice_equal_nocase(text, "slave");
        }
        return slice_equal_nocase(text,
                                  subscriber_has_channels(info->subscriber) ? "pubsub" : "normal");
    case CLIENT_BY_ADDR:
        return slice_equal(text, slice_from(info->address));
    case CLIENT_BY_LADDR:
        return slice_equal(text, slice_from(info->local_address));
    case CLIENT_BY_IP:
        return slice_equal(text, ip_of(info->address));
    case CLIENT_BY_USER:
        return slice_equal(text, slice_from(acl_user_of(ctx->host->acl, info)->name));
    case CLIENT_BY_NAME:
        return is_named(&info->settings.name, text);
    case CLIENT_BY_LIB_NAME:
        return is_named(&info->settings.lib_name, text);
    case CLIENT_BY_LIB_VER:
        return is_named(&info->settings.lib_version, text);
    case CLIENT_BY_DB:
        return info->settings.database == condition->number;
    case CLIENT_BY_FLAGS:
        return has_flags(info, text);
    case CLIENT_BY_CAPA:
        return text.size == 0;
    case CLIENT_BY_MAXAGE:
        return seconds_since(info->created_ms, ctx->now_ms) >= condition->number;
    case CLIENT_BY_IDLE:
        return seconds_since(info->active_ms, ctx->now_ms) >= condition->number;
    case CLIENT_FIELDS:
        break;
    }
    UNREACHABLE();
}

bool client_filter_matches(const struct client_filter *filter, const struct command_ctx *ctx,
                           const struct conn *conn)
{
    for (enum client_field field = 0; field < CLIENT_FIELDS; field++) {
        const struct client_condition *wanted = &filter->wanted[field];
        const struct client_condition *unwanted = &filter->unwanted[field];
        if ((wanted->is_given && !holds(field, wanted, ctx, conn_state(conn))) ||
            (unwanted->is_given && holds(field, unwanted, ctx, conn_state(conn)))) {
            return false;
        }
    }
    return !filter->skips_caller || conn != ctx->conn;
}
