/*
 * users.c — copies a source's ACL users to the target cluster (see config_sync.h).
 */
#include "base/mem.h"
#include "cli/bulk_load/cli_load.h"
#include "cli/config_sync/config_sync.h"

enum { NAMES_MAX = 10 };

static const char open_default[] = "user default on nopass";

struct pass {
    struct config_sync *config_sync;
    /* The target's ACL LIST, which is empty if the target refuses that command. */
    struct buffer ours;
    struct key_set our_lines, their_names, earlier_names;
    /* The name of the user that is logged in on the target.  If it is empty, no user is written or
     * deleted. */
    struct buffer own;
    /* The target's `default` user needs no password. */
    bool is_open;
    uint64_t until_ms;
    struct config_sync_names taken, deleted, left, surplus;
};

/* ── lines ───────────────────────────────────────────────────────────────────────────────────── */

void config_sync_users_add(struct buffer *text, const struct cli_reply *reply)
{
    for (uint32_t i = 1; i < reply->count; i++) {
        buffer_append_slice(text, cli_text(reply, i));
        buffer_append_byte(text, '\n');
    }
}

bool config_sync_users_read(struct config_sync_server server, struct buffer *text,
                            struct slice *out_why)
{
    const struct cli_reply *reply = config_sync_ask(server, "ACL LIST");
    if (reply != NULL) {
        config_sync_users_add(text, reply);
        *out_why = cli_text(reply, 0);
    }
    return reply != NULL;
}

struct slice config_sync_user_name(struct slice line)
{
    bool is_user = slice_equal(cli_word_next(&line), slice_from("user"));
    return is_user ? cli_word_next(&line) : slice_from("");
}

static void names_collect(struct key_set *set, struct slice text)
{
    for (struct slice line; cli_line_next(&text, &line);) {
        (void)key_set_add(set, 0, config_sync_user_name(line));
    }
}

/* ── reports ─────────────────────────────────────────────────────────────────────────────────── */

void config_sync_names_add(struct config_sync_names *names, struct slice name)
{
    char shown[LOAD_SAMPLE_BYTES * 4];
    if (++names->count <= NAMES_MAX + 1) {
        load_show_key(name, shown);
        buffer_printf(&names->text, "%s%s", names->count > 1 ? ", " : "",
                      names->count <= NAMES_MAX ? shown : "...");
    }
}

void config_sync_names_say(struct config_sync *config_sync, struct config_sync_names *names,
                           const char *verdict, const char *why)
{
    if (names->count > 0) {
        config_sync_say(config_sync, "%s: %u users (%.*s)%s", verdict, names->count,
                        (int)names->text.size, names->text.data, why);
    }
    buffer_free(&names->text);
}

/* Prints a message about one user.  A reason that contains '#' is replaced, because it may quote a
 * password hash. */
static void user_say(struct config_sync *config_sync, const char *verdict, struct slice name,
                     struct slice why)
{
    char shown[LOAD_SAMPLE_BYTES * 4];
    load_show_key(name, shown);
    why = memchr(why.data, '#', why.size) == NULL ? why : slice_from("a rule of it is refused");
    config_sync_say(config_sync, "%s: the user %s: %.*s", verdict, shown, (int)why.size, why.data);
}

void config_sync_line_refuse(struct config_sync *config_sync, struct slice line)
{
    /* Its first two words name the line.  The others are rules, which may hold password hashes. */
    struct slice rest = line;
    size_t size = cli_word_next(&rest).size;
    struct slice name = cli_word_next(&rest);
    size += name.size > 0 && !slice_begins(name, "#") ? 1 + name.size : 0;
    char shown[LOAD_SAMPLE_BYTES * 4];
    load_show_key(slice_make(line.data, size), shown);
    config_sync_say(config_sync, "not taken: the line %s of ACL LIST, which is not a user", shown);
    config_sync->refusals += config_sync->with_users;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static bool change_send(struct config_sync *config_sync, const struct slice *args, uint32_t count,
                        const char *verdict)
{
    const struct cli_reply *reply =
        config_sync->target.ask(config_sync->target.context, args, count);
    if (config_sync_is_refusal(reply)) {
        user_say(config_sync, verdict, args[2], cli_text(reply, 0));
        config_sync->refusals++;
    }
    return reply != NULL;
}

bool config_sync_user_write(struct config_sync *config_sync, struct slice line)
{
    if (config_sync_user_name(line).size == 0) {
        config_sync_line_refuse(config_sync, line);
        return true;
    }
    struct slice *args = mem_alloc((line.size + 4) * sizeof(*args));
    uint32_t count = 0;
    (void)cli_word_next(&line);
    args[count++] = slice_from("ACL");
    args[count++] = slice_from("SETUSER");
    args[count++] = cli_word_next(&line);
    args[count++] = slice_from("reset");
    while (line.size > 0) {
        args[count++] = cli_word_next(&line);
    }
    bool is_good = change_send(config_sync, args, count, "not taken");
    mem_free(args);
    return is_good;
}

/* Returns true if this pass over the users has time to write or delete another one.  The first
 * change is always allowed, so that repeated passes eventually finish. */
static bool has_time(struct pass *pass)
{
    pass->config_sync->has_more =
        pass->taken.count + pass->deleted.count > 0 && client_now_ms() >= pass->until_ms;
    return !pass->config_sync->has_more;
}

static bool is_own(const struct pass *pass, struct slice name)
{
    return slice_equal(name, buffer_slice(&pass->own));
}

/* Handles a user whose ACL line differs or is missing on the target: writes the user, or reports
 * why it is not copied. */
static bool user_bring(struct pass *pass, struct slice line)
{
    struct config_sync *config_sync = pass->config_sync;
    struct slice name = config_sync_user_name(line);
    uint32_t refusals = config_sync->refusals;
    if (name.size == 0) {
        config_sync_line_refuse(config_sync, line);
    } else if (slice_begins(line, open_default) && !pass->is_open) {
        if (pass->ours.size > 0) {
            user_say(config_sync, "not taken", name,
                     slice_from("it has no password in the source"));
        }
    } else if (pass->own.size == 0) {
        config_sync_names_add(&pass->left, name);
    } else if (is_own(pass, name)) {
        user_say(config_sync, "not taken", name, slice_from("the applier logs in as this user"));
    } else if (!key_set_has(&config_sync->written, 0, line) && has_time(pass)) {
        if (!config_sync_user_write(config_sync, line)) {
            return false;
        }
        if (config_sync->refusals == refusals) {
            (void)key_set_add(&config_sync->written, 0, line);
            config_sync_names_add(&pass->taken, name);
        }
    }
    return true;
}

/* Handles a user that only the target has: deletes it if the source had it earlier, and otherwise
 * reports that it is kept. */
static bool user_drop(struct pass *pass, struct slice name)
{
    const struct slice args[] = { slice_from("ACL"), slice_from("DELUSER"), name };
    uint32_t refusals = pass->config_sync->refusals;
    if (pass->own.size == 0 || !key_set_has(&pass->earlier_names, 0, name)) {
        config_sync_names_add(&pass->surplus, name);
    } else if (has_time(pass)) {
        if (!change_send(pass->config_sync, args, ARRAY_COUNT(args), "not deleted")) {
            return false;
        }
        if (pass->config_sync->refusals == refusals) {
            config_sync_names_add(&pass->deleted, name);
        }
    }
    return true;
}

static bool ours_read(struct pass *pass)
{
    struct config_sync *config_sync = pass->config_sync;
    struct slice ignored;
    if (!config_sync_users_read(config_sync->target, &pass->ours, &ignored)) {
        return false;
    }
    for (struct slice rest = buffer_slice(&pass->ours), line; cli_line_next(&rest, &line);) {
        (void)key_set_add(&pass->our_lines, 0, line);
        pass->is_open |= slice_begins(line, open_default);
    }
    if (!config_sync->with_users || config_sync->is_over) {
        return true;
    }
    const struct cli_reply *reply = config_sync_ask(config_sync->target, "ACL WHOAMI");
    if (reply != NULL && !config_sync_is_refusal(reply) && pass->ours.size > 0) {
        buffer_append_slice(&pass->own, cli_text(reply, 0));
    } else {
        config_sync->refusals++;
    }
    return reply != NULL;
}

static void pass_end(struct pass *pass)
{
    struct config_sync *config_sync = pass->config_sync;
    config_sync_names_say(config_sync, &pass->taken, "taken", "");
    config_sync_names_say(config_sync, &pass->deleted, "deleted", ", as in the source");
    config_sync_names_say(config_sync, &pass->surplus, "kept", ", which the source does not have");
    config_sync_names_say(config_sync, &pass->left, "not taken",
                          config_sync->is_over      ? ": set them with ACL SETUSER"
                          : config_sync->with_users ? ": the cluster refuses ACL LIST or ACL WHOAMI"
                                                    : ": add --with-users");
    key_set_free(&pass->our_lines);
    key_set_free(&pass->their_names);
    key_set_free(&pass->earlier_names);
    buffer_free(&pass->ours);
    buffer_free(&pass->own);
}

bool config_sync_users(struct config_sync *config_sync, struct slice theirs, struct slice earlier,
                       uint64_t until_ms)
{
    struct pass pass = { .config_sync = config_sync, .until_ms = until_ms };
    config_sync->has_more = false;
    /* Every server has at least one user, so an empty list means that the source's users are
     * unknown. */
    if (theirs.size == 0) {
        return true;
    }
    names_collect(&pass.their_names, theirs);
    names_collect(&pass.earlier_names, earlier);
    bool is_good = ours_read(&pass);
    for (struct slice rest = buffer_slice(&pass.ours), line;
         is_good && config_sync->with_users && cli_line_next(&rest, &line);) {
        struct slice name = config_sync_user_name(line);
        is_good = name.size == 0 || key_set_has(&pass.their_names, 0, name) ||
                  is_own(&pass, name) || user_drop(&pass, name);
    }
    for (struct slice line; is_good && cli_line_next(&theirs, &line);) {
        is_good = key_set_has(&pass.our_lines, 0, line) || user_bring(&pass, line);
    }
    pass_end(&pass);
    return is_good;
}
