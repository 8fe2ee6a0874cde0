/*
 * cmd_acl.c — the subcommands of ACL that change no user.
 */
#include "base/arena.h"
#include "network/server/server.h"
#include "services/acl/acl.h"
#include "services/acl/categories.h"
#include "services/common/admin_args.h"
#include "services/host/host.h"

enum { LOG_SHOWN = 10, GENPASS_BITS = 256, GENPASS_BITS_MAX = 4096 };

void acl_whoami_command(struct command_ctx *ctx)
{
    reply_text(ctx->reply, acl_user_of(ctx->host->acl, conn_info(ctx->conn))->name);
}

void acl_users_command(struct command_ctx *ctx)
{
    const struct acl_users *users = &ctx->host->acl->users;
    reply_array(ctx->reply, users->count);
    for (uint32_t i = 0; i < users->count; i++) {
        reply_text(ctx->reply, users->items[i]->name);
    }
}

/* Returns the user as it is in force on this node: below cluster version 0.9, `default` also gets
 * the passwords of the node's options.  Their list is allocated in the command's arena. */
static struct acl_user in_force(struct command_ctx *ctx, const struct acl_user *user)
{
    char hashes[ACL_OPTION_HASHES_MAX][ACL_HASH_DIGITS];
    struct acl_user shown = *user;
    uint32_t options =
        user == ctx->host->acl->default_user ? acl_option_hashes(ctx->host->acl, hashes) : 0;
    struct acl_word *words =
        arena_alloc(ctx->arena, (user->passwords.count + ACL_OPTION_HASHES_MAX) * sizeof(*words));
    uint32_t count = 0;
    for (uint32_t i = 0; i < options; i++) {
        char *text = arena_alloc(ctx->arena, ACL_HASH_DIGITS + 1);
        memcpy(text, hashes[i], ACL_HASH_DIGITS);
        text[ACL_HASH_DIGITS] = '\0';
        if (acl_words_find(&user->passwords, slice_from(text)) == NULL) {
            words[count++] = (struct acl_word){ .text = text, .size = ACL_HASH_DIGITS };
        }
    }
    for (uint32_t i = 0; i < user->passwords.count; i++) {
        words[count + i] = user->passwords.items[i];
    }
    shown.needs_no_password &= options == 0;
    shown.passwords = (struct acl_words){ words, count + user->passwords.count };
    return shown;
}

static void text_reply(struct reply *reply, struct buffer *text)
{
    reply_bulk(reply, text->size > 0 ? buffer_slice(text) : slice_from(""));
    buffer_free(text);
}

void acl_list_command(struct command_ctx *ctx)
{
    const struct acl_users *users = &ctx->host->acl->users;
    reply_array(ctx->reply, users->count);
    for (uint32_t i = 0; i < users->count; i++) {
        struct acl_user user = in_force(ctx, users->items[i]);
        struct buffer line = { 0 };
        buffer_printf(&line, "user %s", user.name);
        acl_user_write(&user, &line);
        text_reply(ctx->reply, &line);
    }
}

static void selector_reply(struct reply *reply, const struct acl_selector *selector, uint32_t count)
{
    static const struct {
        const char *name;
        void (*write)(const struct acl_selector *selector, struct buffer *out);
    } parts[] = { { "commands", acl_commands_write },
                  { "keys", acl_keys_write },
                  { "channels", acl_channels_write },
                  { "databases", acl_databases_write } };
    for (size_t i = 0; i < count; i++) {
        struct buffer text = { 0 };
        parts[i].write(selector, &text);
        reply_text(reply, parts[i].name);
        text_reply(reply, &text);
    }
}

void acl_getuser_command(struct command_ctx *ctx)
{
    struct reply *reply = ctx->reply;
    const struct acl_user *found = acl_users_find(&ctx->host->acl->users, ctx->argv[2]);
    if (found == NULL) {
        reply_null(reply);
        return;
    }
    struct acl_user user = in_force(ctx, found);
    /* The field "databases" is shown only if the user is limited to some databases, because Redis
     * has no such field. */
    uint32_t parts = acl_user_limits_databases(found) ? 4 : 3;
    reply_map(reply, 3 + parts);
    reply_text(reply, "flags");
    reply_set(reply, user.needs_no_password ? 3 : 2);
    reply_text(reply, user.is_on ? "on" : "off");
    if (user.needs_no_password) {
        reply_text(reply, "nopass");
    }
    reply_text(reply, user.skips_sanitizing ? "skip-sanitize-payload" : "sanitize-payload");
    reply_text(reply, "passwords");
    reply_array(reply, user.passwords.count);
    for (uint32_t i = 0; i < user.passwords.count; i++) {
        reply_text(reply, user.passwords.items[i].text);
    }
    selector_reply(reply, &user.selectors[0], parts);
    reply_text(reply, "selectors");
    reply_array(reply, user.selectors_count - 1);
    for (uint32_t i = 1; i < user.selectors_count; i++) {
        reply_map(reply, parts);
        selector_reply(reply, &user.selectors[i], parts);
    }
}

/* ACL CAT [category] */
void acl_cat_command(struct command_ctx *ctx)
{
    uint32_t category = 0;
    if (ctx->argc > 3) {
        (void)args_syntax_error(ctx);
        return;
    }
    if (ctx->argc == 2) {
        reply_array(ctx->reply, acl_category_count());
        for (uint32_t i = 0; i < acl_category_count(); i++) {
            reply_text(ctx->reply, acl_category_name(i));
        }
        return;
    }
    if (!acl_category_find(ctx->argv[2], &category)) {
        reply_errorf(ctx->reply, "ERR Unknown category '%.*s'", ADMIN_QUOTED(ctx->argv[2]));
        return;
    }
    struct command_view view;
    uint32_t count = 0;
    for (struct command_walk walk = { .names = ctx->host->command_names };
         command_walk_next(&walk, &view);) {
        count += acl_categories_of(&view) >> category & 1;
    }
    reply_array(ctx->reply, count);
    for (struct command_walk walk = { .names = ctx->host->command_names };
         command_walk_next(&walk, &view);) {
        if ((acl_categories_of(&view) >> category & 1) != 0) {
            reply_text(ctx->reply, view.name);
        }
    }
}

/* ACL LOG [count | RESET] */
void acl_log_command(struct command_ctx *ctx)
{
    struct acl_denials *denials = &ctx->host->acl->denials;
    int64_t count = LOG_SHOWN;
    if (ctx->argc > 3) {
        (void)args_syntax_error(ctx);
    } else if (args_is(ctx, 2, "reset")) {
        acl_denials_reset(denials);
        reply_ok(ctx->reply);
    } else if (ctx->argc == 2 || args_i64(ctx, 2, &count)) {
        acl_denials_reply(denials, count < 0 ? 0 : (uint64_t)count, ctx->now_ms, ctx->reply);
    }
}

/* ACL GENPASS [bits] */
void acl_genpass_command(struct command_ctx *ctx)
{
    char digits[GENPASS_BITS_MAX / 4];
    int64_t bits = GENPASS_BITS;
    if (ctx->argc > 3) {
        (void)args_syntax_error(ctx);
        return;
    }
    if (ctx->argc == 3 && !args_i64(ctx, 2, &bits)) {
        return;
    }
    if (bits <= 0 || bits > GENPASS_BITS_MAX) {
        reply_errorf(ctx->reply,
                     "ERR ACL GENPASS argument must be the number of bits for the output password, "
                     "a positive number up to %d",
                     GENPASS_BITS_MAX);
        return;
    }
    size_t count = (size_t)(bits + 3) / 4;
    uint64_t random = 0;
    for (size_t i = 0; i < count; i++, random >>= 4) {
        random = i % 16 == 0 ? ctx->host->users->random(ctx->host) : random;
        digits[i] = "0123456789abcdef"[random & 15];
    }
    reply_bulk(ctx->reply, slice_make(digits, count));
}

/* Returns true if `user` may run `call` in the database that the calling connection has
 * selected. */
static bool would_allow(struct command_ctx *ctx, const struct acl_user *user, struct call call,
                        struct acl_denial *out_denial)
{
    struct slice *argv = arena_alloc(ctx->arena, (call.argc + 1) * sizeof(*argv));
    call.argv = memcpy(argv, call.argv, call.argc * sizeof(*argv));
    call_enter_database(ctx->arena, ctx->conn != NULL ? conn_database(ctx->conn) : 0, &call, argv);
    return acl_allows(&ctx->host->acl->table, user, &call, /* is_inner= */ false, out_denial);
}

/* ACL DRYRUN name command [arg ...] */
void acl_dryrun_command(struct command_ctx *ctx)
{
    const struct acl *acl = ctx->host->acl;
    const struct acl_user *user = acl_users_find(&acl->users, ctx->argv[2]);
    struct call call = { .argc = ctx->argc - 3, .argv = ctx->argv + 3 };
    struct acl_denial denial;
    call.command = command_resolve(call.argc, call.argv);
    if (user == NULL) {
        reply_errorf(ctx->reply, "ERR User '%.*s' not found", ADMIN_QUOTED(ctx->argv[2]));
    } else if (call.command == NULL || (call.argc > 1 && call.command->run == subcommand_command)) {
        reply_errorf(ctx->reply, "ERR Command '%.*s' not found", ADMIN_QUOTED(call.argv[0]));
    } else if (!command_arity_ok(call.command, call.argc)) {
        command_reply_arity(ctx->reply, call.command);
    } else if (would_allow(ctx, user, call, &denial)) {
        reply_ok(ctx->reply);
    } else {
        struct buffer text = { 0 };
        acl_denial_write(&denial, user, /* names_key= */ true, &text);
        text_reply(ctx->reply, &text);
    }
}
