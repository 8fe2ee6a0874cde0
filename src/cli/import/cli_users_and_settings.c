/*
 * cli_users_and_settings.c — see cli_users_and_settings.h.
 */
#include "cli/import/cli_users_and_settings.h"

#include "base/keyspace_event_classes.h"
#include "cli/import/cli_command_args.h"
#include "cli/import/cli_key_hash_set.h"

#include <stdio.h>

static const char setting[] = "notify-keyspace-events";
static const char plain_default[] = "user default on nopass ~* &* +@all";
static const char open_default[] = "user default on nopass";

void access_free(struct access *access)
{
    buffer_free(&access->events);
}

/* ── lists of users ──────────────────────────────────────────────────────────────────────────── */

struct users {
    struct key_list names;
    /* The users as lines of the form "user NAME RULE ...", without the rules that have no
     * effect. */
    struct key_list lines;
    /* The `default` user needs no password. */
    bool is_open;
};

/* Adds the users of an ACL LIST reply, skipping names that are already present.  A user without a
 * rule for channels gets the rule `unsaid`, because the cluster's acl-pubsub-default would apply
 * otherwise. */
static void users_add(struct users *users, const struct cli_reply *reply, const char *unsaid)
{
    struct buffer line = { 0 };
    for (uint32_t i = 1; i < reply->count; i++) {
        struct slice rest = cli_text(reply, i);
        struct slice name = config_sync_user_name(rest);
        if (name.size == 0 || key_set_has(&users->names.set, 0, name)) {
            continue;
        }
        key_list_add(&users->names, name);
        line.size = 0;
        bool has_channels = false;
        for (uint32_t at = 0; rest.size > 0; at++) {
            struct slice word = cli_word_next(&rest);
            if (at >= 2 && !has_channels) {
                bool is_due =
                    slice_begins(word, "&") || slice_begins(word, "+") || slice_begins(word, "-");
                has_channels = cli_word_is_one_of(word, "&* resetchannels");
                if (!has_channels && is_due) {
                    buffer_printf(&line, " %s", unsaid);
                    has_channels = true;
                }
            }
            if (at < 2 ||
                !cli_word_is_one_of(word, "sanitize-payload skip-sanitize-payload alldbs")) {
                buffer_append_text(&line, at > 0 ? " " : "");
                buffer_append_slice(&line, word);
            }
        }
        users->is_open |= slice_begins(buffer_slice(&line), open_default);
        key_list_add(&users->lines, buffer_slice(&line));
    }
    buffer_free(&line);
}

static void users_free(struct users *users)
{
    key_list_free(&users->names);
    key_list_free(&users->lines);
}

/* ── users ───────────────────────────────────────────────────────────────────────────────────── */

struct bringing {
    struct access *access;
    struct import *import;
    struct config_sync config_sync;
    struct users theirs, ours;
    /* The name of the user that runs the import on the target. */
    struct buffer own;
    struct config_sync_names taken, kept, left;
    bool is_last;
};

/* Reads the users of all sources; a server before Redis 6.0 has none.  *out_is_all is set to false
 * if a source refuses to list them. */
static bool theirs_read(struct bringing *bringing, struct sources *sources, bool *out_is_all)
{
    *out_is_all = true;
    for (uint32_t i = 0; i < sources->count; i++) {
        const struct cli_reply *reply = source_try(&sources->all[i], "ACL LIST");
        if (reply == NULL) {
            return false;
        }
        if (config_sync_is_refusal(reply) &&
            (bringing->import->options->with_users ||
             !slice_begins(cli_text(reply, 0), "ERR unknown command"))) {
            *out_is_all = false;
        }
        for (uint32_t at = 1; at < reply->count; at++) {
            if (config_sync_user_name(cli_text(reply, at)).size == 0) {
                config_sync_line_refuse(&bringing->config_sync, cli_text(reply, at));
            }
        }
        bool is_6_0 = slice_begins(source_field(&sources->all[i], "redis_version"), "6.0.");
        users_add(&bringing->theirs, reply, is_6_0 ? "&*" : "resetchannels");
    }
    if (!*out_is_all) {
        printf("not taken: users, which the source does not list (ACL LIST)\n");
    }
    return true;
}

/* Records a user as copied, or as due to be copied at the end of the import. */
static void user_note(struct bringing *bringing, struct slice line)
{
    config_sync_names_add(&bringing->taken, config_sync_user_name(line));
    bringing->ours.is_open &= !slice_equal(config_sync_user_name(line), slice_from("default"));
}

static bool user_write(struct bringing *bringing, struct slice line)
{
    uint32_t refusals = bringing->config_sync.refusals;
    bool is_good = config_sync_user_write(&bringing->config_sync, line);
    if (is_good && bringing->config_sync.refusals == refusals) {
        user_note(bringing, line);
    }
    return is_good;
}

/* Returns true if the source's user may be written to the target.  A `default` without a password
 * is never copied, because it would open the cluster to everybody. */
static bool may_write(const struct bringing *bringing, struct slice line)
{
    const struct import *import = bringing->import;
    struct slice name = config_sync_user_name(line);
    if (slice_equal(name, buffer_slice(&bringing->own)) || slice_begins(line, open_default)) {
        return false;
    }
    return import->options->existing == CLI_EXISTING_REPLACE ||
           !key_set_has(&bringing->ours.names.set, 0, name);
}

/* Reads the target's users and the name of the importing user.  *out_is_told is set to false if the
 * target refuses either request. */
static bool ours_read(struct bringing *bringing, bool *out_is_told)
{
    struct cli_load *load = &bringing->import->load;
    struct slice args[2] = { slice_from("ACL"), slice_from("LIST") };
    const struct cli_reply *reply = load_ask(load, 0, args, 2);
    if (reply != NULL && !config_sync_is_refusal(reply)) {
        users_add(&bringing->ours, reply, "resetchannels");
        args[1] = slice_from("WHOAMI");
        reply = load_ask(load, 0, args, 2);
    }
    *out_is_told = reply != NULL && !config_sync_is_refusal(reply);
    if (*out_is_told) {
        buffer_append_slice(&bringing->own, cli_text(reply, 0));
    }
    return reply != NULL;
}

static bool users_bring(struct bringing *bringing, struct sources *sources)
{
    struct access *access = bringing->access;
    bool is_asked = bringing->import->options->with_users;
    bool is_all = false;
    bool is_told = false;
    if (!theirs_read(bringing, sources, &is_all)) {
        return false;
    }
    /* The unrestricted `default` user needs no login, so there is nothing to copy. */
    key_list_remove(&bringing->theirs.lines, slice_from(plain_default));
    const struct key_list *lines = &bringing->theirs.lines;
    struct slice line;
    bool is_good = lines->set.count == 0 || ours_read(bringing, &is_told);
    for (struct slice rest = buffer_slice(&lines->keys);
         is_good && key_list_next(lines, &rest, &line);) {
        if (key_set_has(&bringing->ours.lines.set, 0, line)) {
            continue;
        }
        if (is_told && !may_write(bringing, line)) {
            config_sync_names_add(&bringing->kept, config_sync_user_name(line));
        } else if (is_told && is_asked && !bringing->is_last) {
            user_note(bringing, line);
        } else if (is_told && is_asked) {
            is_good = user_write(bringing, line);
        } else {
            config_sync_names_add(&bringing->left, config_sync_user_name(line));
        }
    }
    access->has_left |= is_asked && (!is_all || bringing->left.count > 0);
    return is_good;
}

/* ── keyspace events ─────────────────────────────────────────────────────────────────────────── */

/* Returns true if the notify-keyspace-events `flags` include all of `wanted`.  A letter that only
 * the source knows is compared literally. */
static bool has_flags(struct slice flags, struct slice wanted)
{
    uint32_t all = 0;
    uint32_t classes = 0;
    for (size_t i = 0; i < flags.size; i++) {
        all |= event_classes_read(slice_make(flags.data + i, 1), &classes) ? classes : 0;
    }
    for (size_t i = 0; i < wanted.size; i++) {
        if (event_classes_read(slice_make(wanted.data + i, 1), &classes)
                ? (classes & ~all) != 0
                : flags.size == 0 || memchr(flags.data, wanted.data[i], flags.size) == NULL) {
            return false;
        }
    }
    return true;
}

bool access_read_events(struct access *access, struct sources *sources)
{
    access->events.size = 0;
    access->are_events_untold = false;
    for (uint32_t i = 0; i < sources->count; i++) {
        const struct cli_reply *reply =
            source_try(&sources->all[i], "CONFIG GET notify-keyspace-events");
        if (reply == NULL) {
            return false;
        }
        access->are_events_untold |= reply->count != 3;
        if (reply->count == 3 && !has_flags(buffer_slice(&access->events), cli_text(reply, 2))) {
            buffer_append_slice(&access->events, cli_text(reply, 2));
        }
    }
    return true;
}

/* Adds the source's notify-keyspace-events flags to the cluster's own flags, which its existing
 * applications still need. */
static const struct cli_reply *events_add(struct import *import, struct slice ours,
                                          struct slice theirs)
{
    struct buffer both = { 0 };
    buffer_append_slice(&both, ours);
    buffer_append_slice(&both, theirs);
    const struct slice args[4] = { slice_from("CONFIG"), slice_from("SET"), slice_from(setting),
                                   buffer_slice(&both) };
    const struct cli_reply *reply = load_ask(&import->load, 0, args, 4);
    buffer_free(&both);
    return reply;
}

static bool events_bring(struct access *access, struct import *import, bool is_last)
{
    bool is_asked = import->options->with_settings;
    struct slice flags = buffer_slice(&access->events);
    const struct slice args[3] = { slice_from("CONFIG"), slice_from("GET"), slice_from(setting) };
    if (access->are_events_untold) {
        printf("not taken: %s, which the source does not tell (CONFIG GET)\n", setting);
        access->has_left |= is_asked;
    }
    if (flags.size == 0 || (is_asked && !is_last)) {
        return true;
    }
    const struct cli_reply *reply = load_ask(&import->load, 0, args, 3);
    if (reply == NULL || (reply->count == 3 && has_flags(cli_text(reply, 2), flags))) {
        return reply != NULL;
    }
    bool is_set = is_asked && reply->count == 3;
    if (is_set) {
        reply = events_add(import, cli_text(reply, 2), flags);
    }
    if (reply == NULL) {
        return false;
    }
    bool is_taken = is_set && !config_sync_is_refusal(reply);
    struct slice why = is_asked ? cli_text(reply, 0) : slice_from("add --with-settings");
    printf("%s: %s \"%.*s\"%s%.*s\n", is_taken ? "taken" : "not taken", setting, (int)flags.size,
           flags.data, is_taken ? "" : ": ", is_taken ? 0 : (int)why.size, why.data);
    access->has_left |= is_asked && !is_taken;
    return true;
}

/* ── the other settings of a minidb ──────────────────────────────────────────────────────────── */

static const struct cli_reply *source_asked(void *context, const struct slice *args, uint32_t count)
{
    return source_try_args(context, args, count);
}

/* Of a Redis server's options only the number of databases is a setting here.  The keys alone do
 * not tell it, since an application may need a database that is still empty. */
static bool databases_read(struct source *source, struct buffer *text)
{
    const struct cli_reply *reply = source_try(source, "CONFIG GET databases");
    if (reply != NULL) {
        config_sync_settings_add(text, reply);
    }
    return reply != NULL;
}

bool access_read_databases(struct sources *sources)
{
    struct import *import = sources->all[0].import;
    if (!import->options->with_settings) {
        return true;
    }
    CLEANUP(buffer_free) struct buffer text = { 0 };
    bool is_good = databases_read(&sources->all[0], &text);
    import->load.source_databases = config_sync_settings_databases(buffer_slice(&text));
    return is_good;
}

static bool settings_bring(struct bringing *bringing, struct source *source)
{
    bool is_minidb = source_field(source, "minidb_version").size > 0;
    struct buffer theirs = { 0 };
    struct slice ignored;
    bool is_good =
        (is_minidb ? config_sync_settings_read((struct config_sync_server){ source_asked, source },
                                               &theirs, &ignored)
                   : databases_read(source, &theirs)) &&
        (bringing->is_last
             ? config_sync_settings(&bringing->config_sync, buffer_slice(&theirs))
             : config_sync_settings_preview(&bringing->config_sync, buffer_slice(&theirs)));
    if (is_good && is_minidb && theirs.size == 0) {
        printf("not taken: settings, which the source does not tell (CONFIG GET)\n");
    }
    buffer_free(&theirs);
    return is_good;
}

bool access_bring(struct access *access, struct sources *sources, bool is_last)
{
    struct import *import = sources->all[0].import;
    struct bringing bringing = { .access = access, .import = import, .is_last = is_last };
    bringing.config_sync = (struct config_sync){ .target = config_sync_server_of(&import->load),
                                                 .purpose = CONFIG_SYNC_IMPORT,
                                                 .with_settings = import->options->with_settings,
                                                 .with_users = import->options->with_users };
    access->has_left = false;
    bool is_good = users_bring(&bringing, sources);
    config_sync_names_say(&bringing.config_sync, &bringing.taken,
                          is_last ? "taken" : "to be taken after Ctrl-C", "");
    config_sync_names_say(&bringing.config_sync, &bringing.kept, "not replaced",
                          ", which the cluster has with other rules or passwords");
    config_sync_names_say(&bringing.config_sync, &bringing.left, "not taken",
                          import->options->with_users
                              ? ": the cluster refuses ACL LIST or ACL WHOAMI"
                              : ": add --with-users");
    if (bringing.ours.is_open && !bringing.theirs.is_open) {
        printf("open: everybody can use the cluster without a password, unlike the source; to "
               "require one: minidb-cli ACL SETUSER default resetpass '>PASSWORD'\n");
    }
    is_good = is_good && settings_bring(&bringing, &sources->all[0]);
    access->has_left |= bringing.config_sync.refusals > 0;
    config_sync_free(&bringing.config_sync);
    users_free(&bringing.theirs);
    users_free(&bringing.ours);
    buffer_free(&bringing.own);
    return is_good && events_bring(access, import, is_last);
}

void access_give_up(struct access *access, struct import *import)
{
    printf("not taken: users and settings: %.*s\n", (int)import->error.size, import->error.data);
    import->error.size = 0;
    access->has_left = import->options->with_users || import->options->with_settings;
}
