/*
 * cmd_command.c — COMMAND: the table as clients read it.
 *
 * Cluster clients route by it (first key, last key, step, the readonly flag), so each entry has
 * Redis's ten elements: name, arity, flags, first key, last key, step, ACL categories, tips, key
 * specifications, subcommands.  A row of either kind is looked at through one struct, `view`.
 *
 * Read next: command_key_specs.c, command_docs.c, acl/categories.c.
 */
#include "base/assert.h"
#include "base/text.h"
#include "command/store_option_key_lookup.h"
#include "command/xread_key_positions.h"
#include "services/acl/categories.h"
#include "services/acl/command_key_specs.h"
#include "services/acl/command_names.h"
#include "services/admin/admin.h"
#include "services/admin/command_docs.h"

static const struct command *named_find(struct slice name);
static void info_reply(struct reply *reply, const struct command_view *view, uint32_t subcommands);
static void info_reply_command(struct reply *reply, const struct command *command);
static void flags_reply(struct reply *reply, uint32_t flags);
static void getkeys(struct command_ctx *ctx, bool with_flags);

static struct command_names *names_of(const struct command_ctx *ctx)
{
    return ctx->host != NULL ? ctx->host->command_names : NULL;
}

/* Counts the commands that are not hidden.  A renamed one is listed under its real name. */
static uint32_t listed_count(const struct command_names *names)
{
    uint32_t count = 0;
    for (uint32_t id = 0; id < command_count(); id++) {
        count += !command_names_hide(names, command_at(id));
    }
    return count;
}

static void table_reply(struct reply *reply, const struct command_names *names)
{
    reply_array(reply, listed_count(names));
    for (uint32_t id = 0; id < command_count(); id++) {
        if (!command_names_hide(names, command_at(id))) {
            info_reply_command(reply, command_at(id));
        }
    }
}

void command_command(struct command_ctx *ctx)
{
    if (ctx->argc > 1) {
        subcommand_command(ctx);
        return;
    }
    /* Cluster clients ask at each connection, and the table never changes. */
    static struct buffer encoded[2];
    struct command_names *names = names_of(ctx);
    enum protocol protocol = ctx->reply->protocol;
    if (protocol == PROTOCOL_JSON || ctx->reply->is_sink || ctx->reply->is_kept) {
        table_reply(ctx->reply, names);
        return;
    }
    bool is_resp3 = protocol == PROTOCOL_RESP3;
    struct buffer *bytes =
        names != NULL ? command_names_cached_table(names, is_resp3) : &encoded[is_resp3];
    if (bytes->size == 0) {
        struct reply reply;
        reply_begin(&reply, protocol, bytes, (struct slice){ 0 });
        table_reply(&reply, names);
        reply_end(&reply);
    }
    reply_encoded(ctx->reply, buffer_slice(bytes));
}

void command_count_command(struct command_ctx *ctx)
{
    reply_integer(ctx->reply, listed_count(names_of(ctx)));
}

/* COMMAND INFO [name ...]: null for unknown names. */
void command_info_command(struct command_ctx *ctx)
{
    if (!admin_args_bounded(ctx)) {
        return;
    }
    if (ctx->argc == 2) {
        ctx->argc = 1;
        command_command(ctx);
        return;
    }
    reply_array(ctx->reply, ctx->argc - 2);
    for (uint32_t i = 2; i < ctx->argc; i++) {
        const struct command *command = named_find(ctx->argv[i]);
        if (command == NULL) {
            reply_null(ctx->reply);
        } else {
            info_reply_command(ctx->reply, command);
        }
    }
}

/* COMMAND DOCS [name ...]: unknown names are passed over. */
void command_docs_command(struct command_ctx *ctx)
{
    if (!admin_args_bounded(ctx)) {
        return;
    }
    if (ctx->argc == 2) {
        reply_map(ctx->reply, listed_count(names_of(ctx)));
        for (uint32_t id = 0; id < command_count(); id++) {
            if (!command_names_hide(names_of(ctx), command_at(id))) {
                reply_text(ctx->reply, command_at(id)->name);
                docs_reply_command(ctx->reply, command_at(id));
            }
        }
        return;
    }
    uint32_t known = 0;
    for (uint32_t i = 2; i < ctx->argc; i++) {
        known += named_find(ctx->argv[i]) != NULL;
    }
    reply_map(ctx->reply, known);
    for (uint32_t i = 2; i < ctx->argc; i++) {
        const struct command *command = named_find(ctx->argv[i]);
        if (command != NULL) {
            reply_text(ctx->reply, command->full_name);
            docs_reply_command(ctx->reply, command);
        }
    }
}

void command_getkeys_command(struct command_ctx *ctx)
{
    getkeys(ctx, /* with_flags= */ false);
}

void command_getkeysandflags_command(struct command_ctx *ctx)
{
    getkeys(ctx, /* with_flags= */ true);
}

/* ── COMMAND LIST ────────────────────────────────────────────────────────────────────────────── */

struct list_filter {
    enum { LIST_ALL, LIST_NONE, LIST_PATTERN, LIST_CATEGORY } kind;
    struct slice pattern;
    uint32_t category;
};

static bool list_filter_parse(struct command_ctx *ctx, struct list_filter *out);
static bool list_matches(const struct list_filter *filter, const struct command_view *view);

/* COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>] */
void command_list_command(struct command_ctx *ctx)
{
    struct list_filter filter = { .kind = LIST_ALL };
    if (!list_filter_parse(ctx, &filter)) {
        return;
    }
    struct command_view view;
    uint32_t count = 0;
    for (struct command_walk walk = { .names = names_of(ctx) }; command_walk_next(&walk, &view);) {
        count += list_matches(&filter, &view);
    }
    reply_array(ctx->reply, count);
    for (struct command_walk walk = { .names = names_of(ctx) }; command_walk_next(&walk, &view);) {
        if (list_matches(&filter, &view)) {
            reply_text(ctx->reply, view.name);
        }
    }
}

static bool list_filter_parse(struct command_ctx *ctx, struct list_filter *out)
{
    if (ctx->argc == 2) {
        return true;
    }
    if (ctx->argc != 5 || !args_is(ctx, 2, "filterby")) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    out->pattern = ctx->argv[4];
    if (args_is(ctx, 3, "module")) {
        out->kind = LIST_NONE;
    } else if (args_is(ctx, 3, "aclcat")) {
        bool known = acl_category_find(ctx->argv[4], &out->category);
        out->kind = known ? LIST_CATEGORY : LIST_NONE;
    } else if (args_is(ctx, 3, "pattern")) {
        out->kind = LIST_PATTERN;
    } else {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    return true;
}

static bool list_matches(const struct list_filter *filter, const struct command_view *view)
{
    switch (filter->kind) {
    case LIST_ALL:
        return true;
    case LIST_NONE:
        return false;
    case LIST_PATTERN:
        return text_glob(filter->pattern, slice_from(view->name), /* ignore_case= */ true);
    case LIST_CATEGORY:
        return (acl_categories_of(view) >> filter->category & 1) != 0;
    }
    UNREACHABLE();
}

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

/* "get", or "config|get" for a subcommand. */
static const struct command *named_find(struct slice name)
{
    const char *bar = name.size == 0 ? NULL : memchr(name.data, '|', name.size);
    if (bar == NULL) {
        return command_lookup(name);
    }
    size_t size = (size_t)(bar - name.data);
    const struct command *parent = command_lookup(slice_make(name.data, size));
    return parent == NULL
               ? NULL
               : command_subcommand_lookup(parent, slice_make(bar + 1, name.size - size - 1));
}

static void info_reply_command(struct reply *reply, const struct command *command)
{
    uint32_t count = 0;
    while (command_subcommand_at(command, count) != NULL) {
        count++;
    }
    struct command_view view = command_view_of(command);
    if (view.is_container) { /* where a subcommand has its keys stands there */
        view.first_key = view.last_key = view.key_step = 0;
    }
    info_reply(reply, &view, count);
    for (uint32_t i = 0; i < count; i++) {
        view = command_view_of(command_subcommand_at(command, i));
        info_reply(reply, &view, 0);
    }
}

/* Ends with the header of the array of subcommands: the caller fills it. */
static void info_reply(struct reply *reply, const struct command_view *view, uint32_t subcommands)
{
    reply_array(reply, 10);
    reply_text(reply, view->name);
    reply_integer(reply, view->arity);
    flags_reply(reply, view->flags);
    reply_integer(reply, view->first_key);
    reply_integer(reply, view->last_key);
    reply_integer(reply, view->key_step);
    acl_categories_reply(reply, acl_categories_of(view));
    command_tips_reply(reply, view);
    command_key_specs_reply(reply, view);
    if (subcommands == 0) {
        reply_set(reply, 0);
    } else {
        reply_array(reply, subcommands);
    }
}

static void flags_reply(struct reply *reply, uint32_t flags)
{
    static const struct {
        uint32_t flag;
        const char *name;
    } names[] = {
        { COMMAND_WRITE, "write" },
        { COMMAND_READ, "readonly" },
        { COMMAND_DENYOOM, "denyoom" },
        { COMMAND_ADMIN, "admin" },
        { COMMAND_PUBSUB, "pubsub" },
        { COMMAND_NOSCRIPT, "noscript" },
        { COMMAND_BLOCKING, "blocking" },
        { COMMAND_LOADING, "loading" },
        { COMMAND_STALE, "stale" },
        { COMMAND_SKIP_SLOWLOG, "skip_slowlog" },
        { COMMAND_FAST, "fast" },
        { COMMAND_NOAUTH, "no_auth" },
        { COMMAND_MOVABLE_KEYS, "movablekeys" },
        { COMMAND_NOMULTI, "no_multi" },
    };
    uint32_t count = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT(names); i++) {
        count += (flags & names[i].flag) != 0;
    }
    reply_set(reply, count);
    for (uint32_t i = 0; i < ARRAY_COUNT(names); i++) {
        if ((flags & names[i].flag) != 0) {
            reply_status(reply, names[i].name);
        }
    }
}

/* ── COMMAND GETKEYS ─────────────────────────────────────────────────────────────────────────── */

static uint32_t getkeys_count(const struct command *command, uint32_t argc,
                              const struct slice *argv)
{
    uint32_t first = 0;
    uint32_t streams = 0;
    if (command->keys == KEYS_STREAMS) {
        return stream_keys_find(argc, argv, &first, &streams) ? streams : 0;
    }
    bool is_counted = (command->flags & COMMAND_MOVABLE_KEYS) != 0 && !command_may_store(command);
    if (is_counted && command_counted_keys(command, argc, argv) == 0) {
        return 0;
    }
    uint32_t count = 0;
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        count++;
    }
    return count;
}

/* COMMAND GETKEYS name [argument ...] */
static void getkeys(struct command_ctx *ctx, bool with_flags)
{
    const struct slice *argv = ctx->argv + 2;
    uint32_t argc = ctx->argc - 2;
    const struct command *command = command_lookup(argv[0]);
    if (command != NULL && command_subcommand_at(command, 0) != NULL && argc > 1) {
        command = command_subcommand_lookup(command, argv[1]);
    }
    if (command == NULL) {
        reply_error(ctx->reply, "ERR Invalid command specified");
        return;
    }
    struct command_view view = command_view_of(command);
    /* A last key without its value is a key, too. */
    struct command fits = { .arity = view.arity };
    if (command->first_key == 0 && (view.flags & COMMAND_MOVABLE_KEYS) == 0) {
        reply_error(ctx->reply, "ERR The command has no key arguments");
    } else if (!command_arity_ok(&fits, argc)) {
        reply_error(ctx->reply, "ERR Invalid number of arguments specified for command");
    } else if (getkeys_count(command, argc, argv) == 0 && (view.flags & COMMAND_SCRIPT) == 0) {
        reply_error(ctx->reply, "ERR Invalid arguments specified for command");
    } else {
        reply_array(ctx->reply, getkeys_count(command, argc, argv));
        struct key_walk walk = { 0 };
        for (uint32_t nth = 0; command_key_next(command, argc, argv, &walk); nth++) {
            if (with_flags) {
                reply_array(ctx->reply, 2);
            }
            reply_bulk(ctx->reply, argv[walk.at]);
            if (with_flags) {
                command_key_flags_reply(ctx->reply, &view, nth, argv, argc);
            }
        }
    }
}
