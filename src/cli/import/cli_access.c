/*
 * cli_access.c — see cli_access.h.
 */
#include "cli/import/cli_access.h"

#include "base/event_classes.h"
#include "base/mem.h"
#include "cli/import/cli_key_set.h"
#include "cli/import/cli_words.h"

#include <stdio.h>

enum { NAMES_MAX = 10 }; /* in one line */

static const char setting[] = "notify-keyspace-events";
static const char plain_default[] = "user default on nopass ~* &* +@all";
static const char open_default[] = "user default on nopass";

void access_free(struct access *access)
{
    buffer_free(&access->events);
}

static bool is_error(const struct cli_reply *reply)
{
    return reply->nodes[0].kind == CLI_ERROR;
}

/* ── lists of users ──────────────────────────────────────────────────────────────────────────── */

struct users {
    struct key_list names;
    struct key_list lines; /* "user NAME RULE ...", without the rules that say nothing */
    bool is_open;          /* `default` needs no password */
};

static struct slice name_of(struct slice line)
{
    (void)cli_word_next(&line);
    return cli_word_next(&line);
}

/* Of two users with one name the first stays.  Each gets a rule for channels, or it would have
 * those of the cluster's acl-pubsub-default: `unsaid`, where the server lists none. */
static void users_add(struct users *users, const struct cli_reply *reply, const char *unsaid)
{
    struct buffer line = { 0 };
    for (uint32_t i = 1; i < reply->count; i++) {
        struct slice rest = cli_text(reply, i);
        if (key_set_has(&users->names.set, 0, name_of(rest))) {
            continue;
        }
        key_list_add(&users->names, name_of(rest));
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

struct names {
    struct buffer text;
    uint32_t count;
};

static void names_add(struct names *names, struct slice name)
{
    char shown[LOAD_SAMPLE_BYTES * 4];
    load_show_key(name, shown);
    if (++names->count <= NAMES_MAX + 1) {
        buffer_printf(&names->text, "%s%s", names->count > 1 ? ", " : "",
                      names->count <= NAMES_MAX ? shown : "...");
    }
}

/* Frees them. */
static void names_say(struct names *names, const char *verdict, const char *why)
{
    if (names->count > 0) {
        printf("%s: %u users (%.*s)%s\n", verdict, names->count, (int)names->text.size,
               names->text.data, why);
    }
    buffer_free(&names->text);
}

/* ── users ───────────────────────────────────────────────────────────────────────────────────── */

struct bringing {
    struct access *access;
    struct import *import;
    struct users theirs, ours;
    struct buffer own; /* the name of the user that imports */
    struct names taken, kept, left;
    bool is_last;
};

/* A server before 6.0 has none.  *out_is_all: none has refused to tell. */
static bool theirs_read(struct bringing *bringing, struct sources *sources, bool *out_is_all)
{
    *out_is_all = true;
    for (uint32_t i = 0; i < sources->count; i++) {
        const struct cli_reply *reply = source_try(&sources->all[i], "ACL LIST");
        if (reply == NULL) {
            return false;
        }
        if (is_error(reply) && (bringing->import->options->with_users ||
                                !slice_begins(cli_text(reply, 0), "ERR unknown command"))) {
            *out_is_all = false;
        }
        bool is_6_0 = slice_begins(source_field(&sources->all[i], "redis_version"), "6.0.");
        users_add(&bringing->theirs, reply, is_6_0 ? "&*" : "resetchannels");
    }
    if (!*out_is_all) {
        printf("not taken: users, which the source does not list (ACL LIST)\n");
    }
    return true;
}

/* An error may quote a rule. */
static void refusal_say(struct slice name, struct slice why)
{
    char shown[LOAD_SAMPLE_BYTES * 4];
    load_show_key(name, shown);
    why = memchr(why.data, '#', why.size) == NULL ? why : slice_from("a rule of it is refused");
    printf("not taken: the user %s: %.*s\n", shown, (int)why.size, why.data);
}

/* It is taken, or will be. */
static void user_note(struct bringing *bringing, struct slice line)
{
    names_add(&bringing->taken, name_of(line));
    bringing->ours.is_open &= !slice_equal(name_of(line), slice_from("default"));
}

static bool user_write(struct bringing *bringing, struct slice line)
{
    struct slice *args = mem_alloc((line.size + 4) * sizeof(*args));
    struct slice rest = line;
    uint32_t count = 0;
    (void)cli_word_next(&rest);
    args[count++] = slice_from("ACL");
    args[count++] = slice_from("SETUSER");
    args[count++] = cli_word_next(&rest);
    args[count++] = slice_from("reset");
    while (rest.size > 0) {
        args[count++] = cli_word_next(&rest);
    }
    const struct cli_reply *reply = load_ask(&bringing->import->load, 0, args, count);
    mem_free(args);
    if (reply != NULL && is_error(reply)) {
        refusal_say(name_of(line), cli_text(reply, 0));
        bringing->access->has_left = true;
    } else if (reply != NULL) {
        user_note(bringing, line);
    }
    return reply != NULL;
}

/* A `default` without a password is never taken: it would open the cluster to everybody. */
static bool may_write(const struct bringing *bringing, struct slice line)
{
    const struct import *import = bringing->import;
    struct slice name = name_of(line);
    if (slice_equal(name, buffer_slice(&bringing->own)) || slice_begins(line, open_default)) {
        return false;
    }
    return import->options->existing == CLI_EXISTING_REPLACE ||
           !key_set_has(&bringing->ours.names.set, 0, name);
}

/* *out_is_told: the cluster has said which users it has, and who imports. */
static bool ours_read(struct bringing *bringing, bool *out_is_told)
{
    struct cli_load *load = &bringing->import->load;
    struct slice args[2] = { slice_from("ACL"), slice_from("LIST") };
    const struct cli_reply *reply = load_ask(load, 0, args, 2);
    if (reply != NULL && !is_error(reply)) {
        users_add(&bringing->ours, reply, "resetchannels");
        args[1] = slice_from("WHOAMI");
        reply = load_ask(load, 0, args, 2);
    }
    *out_is_told = reply != NULL && !is_error(reply);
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
    key_list_remove(&bringing->theirs.lines, slice_from(plain_default)); /* it needs no login */
    const struct key_list *lines = &bringing->theirs.lines;
    struct slice line;
    bool is_good = lines->set.count == 0 || ours_read(bringing, &is_told);
    for (struct slice rest = buffer_slice(&lines->keys);
         is_good && key_list_next(lines, &rest, &line);) {
        if (key_set_has(&bringing->ours.lines.set, 0, line)) {
            continue;
        }
        if (is_told && !may_write(bringing, line)) {
            names_add(&bringing->kept, name_of(line));
        } else if (is_told && is_asked && !bringing->is_last) {
            user_note(bringing, line);
        } else if (is_told && is_asked) {
            is_good = user_write(bringing, line);
        } else {
            names_add(&bringing->left, name_of(line));
        }
    }
    access->has_left |= is_asked && (!is_all || bringing->left.count > 0);
    return is_good;
}

/* ── keyspace events ─────────────────────────────────────────────────────────────────────────── */

/* A source may have letters that are none here. */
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

/* The cluster's own applications still need the flags that it has. */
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
    bool is_taken = is_set && !is_error(reply);
    struct slice why = is_asked ? cli_text(reply, 0) : slice_from("add --with-settings");
    printf("%s: %s \"%.*s\"%s%.*s\n", is_taken ? "taken" : "not taken", setting, (int)flags.size,
           flags.data, is_taken ? "" : ": ", is_taken ? 0 : (int)why.size, why.data);
    access->has_left |= is_asked && !is_taken;
    return true;
}

bool access_bring(struct access *access, struct sources *sources, bool is_last)
{
    struct import *import = sources->all[0].import;
    struct bringing bringing = { .access = access, .import = import, .is_last = is_last };
    access->has_left = false;
    bool is_good = users_bring(&bringing, sources);
    names_say(&bringing.taken, is_last ? "taken" : "to be taken after Ctrl-C", "");
    names_say(&bringing.kept, "not replaced",
              ", which the cluster has with other rules or passwords");
    names_say(&bringing.left, "not taken",
              import->options->with_users ? ": the cluster refuses ACL LIST or ACL WHOAMI"
                                          : ": add --with-users");
    if (bringing.ours.is_open && !bringing.theirs.is_open) {
        printf("open: everybody can use the cluster without a password, unlike the source; to "
               "require one: minidb-cli ACL SETUSER default resetpass '>PASSWORD'\n");
    }
    users_free(&bringing.theirs);
    users_free(&bringing.ours);
    buffer_free(&bringing.own);
    return is_good && events_bring(access, import, is_last);
}

void access_give_up(struct access *access, struct import *import)
{
    printf("not taken: users and %s: %.*s\n", setting, (int)import->error.size, import->error.data);
    import->error.size = 0;
    access->has_left = import->options->with_users || import->options->with_settings;
}
