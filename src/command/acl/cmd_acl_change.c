/*
 * cmd_acl_change.c — ACL SETUSER, DELUSER, LOAD and SAVE.
 *
 * The leader of the cluster decides a change: it makes the text of all users, and proposes that.
 * The node that is asked passes the command on without its passwords, and LOAD with what its own
 * file says.
 */
#include "base/arena.h"
#include "command/acl/acl.h"
#include "command/admin/admin.h"

static void error_reply(struct command_ctx *ctx, struct buffer *error)
{
    reply_errorf(ctx->reply, "ERR %.*s", (int)error->size, error->data);
    buffer_free(error);
}

/* False: it was answered, or is left to the leader of the cluster. */
static bool is_decided_here(struct command_ctx *ctx)
{
    if (command_lacks(ctx, FEATURE_USERS)) {
        return false;
    }
    bool is_here = ctx->host->leads_cluster(ctx->host);
    ctx->wait = is_here ? COMMAND_WAIT_NONE : COMMAND_WAIT_LEADER;
    return is_here;
}

/* A copy of the users as the last change left them.  False: it was answered. */
static bool users_now(struct command_ctx *ctx, struct acl_users *out)
{
    struct acl_reading reading = acl_reading_of(ctx->host->acl, /* is_stored= */ true);
    struct buffer text = { 0 };
    struct buffer error = { 0 };
    ctx->host->users_get(ctx->host, &text);
    bool is_read = acl_users_read(out, &reading, buffer_slice(&text), "users", &error);
    if (!is_read) {
        error_reply(ctx, &error);
    }
    buffer_free(&text);
    return is_read;
}

/* Answers with `count`, or OK if that is negative, when they hold.  Frees them. */
static void users_propose(struct command_ctx *ctx, struct acl_users *users, int64_t count)
{
    struct buffer text = { 0 };
    struct buffer error = { 0 };
    acl_users_write(users, &text);
    acl_users_free(users);
    enum host_change change = HOST_CHANGE_REFUSED;
    if (text.size > USERS_BYTES_MAX) {
        buffer_printf(&error, "the rules of all users together would take more than %d bytes",
                      USERS_BYTES_MAX);
    } else {
        change = ctx->host->users_set(ctx->host, buffer_slice(&text), &error);
    }
    buffer_free(&text);
    if (change == HOST_CHANGE_REFUSED) {
        error_reply(ctx, &error);
    } else if (change == HOST_CHANGE_BUSY) {
        reply_error(ctx->reply, "TRYAGAIN the cluster is busy");
    } else if (change == HOST_CHANGE_OK) {
        ctx->wait = COMMAND_WAIT_USERS;
        ctx->wait_count = count;
    } else if (count < 0) {
        reply_ok(ctx->reply);
    } else {
        reply_integer(ctx->reply, count);
    }
}

/* ">password" becomes "#hash", and "<password" "!hash". */
static void pass_on_hashed(struct command_ctx *ctx)
{
    struct slice *argv = arena_alloc(ctx->arena, ctx->argc * sizeof(*argv));
    for (uint32_t i = 0; i < ctx->argc; i++) {
        struct slice word = ctx->argv[i];
        argv[i] = word;
        if (i >= 3 && word.size > 0 && (word.data[0] == '>' || word.data[0] == '<')) {
            char *hashed = arena_alloc(ctx->arena, 1 + ACL_HASH_DIGITS);
            hashed[0] = word.data[0] == '>' ? '#' : '!';
            acl_password_hash(slice_make(word.data + 1, word.size - 1), hashed + 1);
            argv[i] = slice_make(hashed, 1 + ACL_HASH_DIGITS);
        }
    }
    ctx->asked.argc = ctx->argc;
    ctx->asked.argv = argv;
}

/* ACL SETUSER name [rule ...] */
void acl_setuser_command(struct command_ctx *ctx)
{
    if (!acl_name_is_good(ctx->argv[2])) {
        reply_error(ctx->reply, ctx->argv[2].size == 0
                                    ? "ERR Usernames can't be empty"
                                    : "ERR Usernames can't contain spaces or null characters");
        return;
    }
    if (!admin_args_bounded(ctx)) {
        return;
    }
    if (!is_decided_here(ctx)) {
        pass_on_hashed(ctx);
        return;
    }
    struct acl_reading reading = acl_reading_of(ctx->host->acl, /* is_stored= */ false);
    struct acl_users users;
    if (!users_now(ctx, &users)) {
        return;
    }
    struct buffer error = { 0 };
    if (acl_user_apply(acl_users_get(&users, &reading, ctx->argv[2]), &reading, ctx->argv + 3,
                       ctx->argc - 3, &error)) {
        users_propose(ctx, &users, -1);
    } else {
        acl_users_free(&users);
        error_reply(ctx, &error);
    }
}

/* ACL DELUSER name [name ...] */
void acl_deluser_command(struct command_ctx *ctx)
{
    for (uint32_t i = 2; i < ctx->argc; i++) {
        if (slice_equal(ctx->argv[i], slice_from("default"))) {
            reply_error(ctx->reply, "ERR The 'default' user cannot be removed");
            return;
        }
    }
    if (!is_decided_here(ctx)) {
        return;
    }
    struct acl_users users;
    if (!users_now(ctx, &users)) {
        return;
    }
    int64_t count = 0;
    for (uint32_t i = 2; i < ctx->argc; i++) {
        count += acl_users_remove(&users, ctx->argv[i]);
    }
    users_propose(ctx, &users, count);
}

static void pass_on_loaded(struct command_ctx *ctx, const struct acl_users *users)
{
    struct buffer text = { 0 };
    acl_users_write(users, &text);
    struct slice *argv = arena_alloc(ctx->arena, 3 * sizeof(*argv));
    argv[0] = ctx->argv[0];
    argv[1] = ctx->argv[1];
    argv[2] =
        slice_make(memcpy(arena_alloc(ctx->arena, text.size), text.data, text.size), text.size);
    ctx->asked.argc = 3;
    ctx->asked.argv = argv;
    buffer_free(&text);
}

/* ACL LOAD; from another node: ACL LOAD text */
void acl_load_command(struct command_ctx *ctx)
{
    struct acl_reading reading = acl_reading_of(ctx->host->acl, /* is_stored= */ true);
    struct acl_users users;
    struct buffer error = { 0 };
    if (ctx->argc != (ctx->conn != NULL ? 2 : 3)) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    if (ctx->conn != NULL ? !ctx->host->users_load(ctx->host, &users, &error)
                          : !acl_users_read(&users, &reading, ctx->argv[2], "users", &error)) {
        error_reply(ctx, &error);
    } else if (!command_has(ctx, FEATURE_USERS)) { /* each node still has its own */
        acl_adopt(ctx->host, &users);
        reply_ok(ctx->reply);
    } else if (is_decided_here(ctx)) {
        users_propose(ctx, &users, -1);
    } else {
        pass_on_loaded(ctx, &users);
        acl_users_free(&users);
    }
}

void acl_save_command(struct command_ctx *ctx)
{
    struct buffer error = { 0 };
    if (ctx->host->users_save(ctx->host, &error)) {
        reply_ok(ctx->reply);
    } else {
        error_reply(ctx, &error);
    }
}
