/*
 * settings.c — copies a source's settings to the target cluster (see config_sync.h).
 */
#include "base/compare.h"
#include "base/key_patterns.h"
#include "base/limits.h"
#include "base/text.h"
#include "cli/config_sync/config_sync.h"
#include "cli/import/cli_command_args.h"
#include "cli/shell/cli_line.h"

struct setting {
    struct slice name, value;
    /* The setting's value on the target.  It is empty if the target has no such setting or refuses
     * to show it. */
    struct slice ours;
};

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static bool value_find(struct slice text, struct slice name, struct slice *out)
{
    for (struct slice line; cli_line_next(&text, &line);) {
        if (slice_equal(cli_word_next(&line), name)) {
            *out = line;
            return true;
        }
    }
    return false;
}

void config_sync_settings_add(struct buffer *text, const struct cli_reply *reply)
{
    for (uint32_t i = 1; i + 1 < reply->count; i += 2) {
        struct slice value = cli_text(reply, i + 1);
        /* The option `together` gets no line if it is empty, because the restore of release 0.6.0
         * fails on any line for that setting.  Nor do databases that every cluster has. */
        uint64_t count = 0;
        bool is_needless =
            (value.size == 0 && slice_equal_nocase(cli_text(reply, i), "together")) ||
            (slice_equal_nocase(cli_text(reply, i), "databases") && text_to_u64(value, &count) &&
             count <= DATABASES_MIN);
        if (is_needless || value_find(buffer_slice(text), cli_text(reply, i), &value)) {
            continue;
        }
        buffer_append_slice(text, cli_text(reply, i));
        buffer_append_byte(text, ' ');
        /* Replace each newline with `?`.  Only a glob pattern can hold a newline, and there `?`
         * matches it too. */
        for (size_t at = 0; at < value.size; at++) {
            buffer_append(text, value.data[at] == '\n' ? "?" : value.data + at, 1);
        }
        buffer_append_byte(text, '\n');
    }
}

uint32_t config_sync_settings_databases(struct slice text)
{
    struct slice value;
    uint64_t count = 0;
    bool is_named = value_find(text, slice_from("databases"), &value) && text_to_u64(value, &count);
    return is_named ? (uint32_t)min_u64(max_u64(count, DATABASES_MIN), DATABASES_MAX)
                    : DATABASES_MIN;
}

bool config_sync_settings_read(struct config_sync_server server, struct buffer *text,
                               struct slice *out_why)
{
    const struct cli_reply *reply = config_sync_ask(server, "CONFIG GET " CONFIG_SYNC_OPTIONS);
    if (reply != NULL && !config_sync_is_refusal(reply)) {
        config_sync_settings_add(text, reply);
        reply = config_sync_ask(server, "CONFIG GET CLUSTER *");
    }
    if (reply == NULL) {
        return false;
    }
    config_sync_settings_add(text, reply);
    *out_why = cli_text(reply, 0);
    /* An older server answers ERR, because it does not know the settings of a cluster. */
    if (config_sync_is_refusal(reply) && !slice_begins(*out_why, "ERR ")) {
        text->size = 0;
    }
    return true;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static bool is_named(const struct setting *setting, const char *names)
{
    return cli_word_is_one_of(setting->name, names);
}

static void setting_say(struct config_sync *config_sync, const char *verdict,
                        const struct setting *setting, struct slice why)
{
    config_sync_say(config_sync, "%s: the setting %.*s \"%.*s\"%s%.*s", verdict,
                    (int)setting->name.size, setting->name.data, (int)setting->value.size,
                    setting->value.data, why.size > 0 ? ": " : "", (int)why.size, why.data);
}

/* Returns the reason why CONFIG SET would refuse the key patterns of the setting `redeliver`, or
 * NULL if they are valid or this is another setting. */
static const char *redeliver_error_of(const struct setting *setting)
{
    return is_named(setting, "redeliver") ? key_patterns_trouble(setting->value) : NULL;
}

static const struct cli_reply *set_send(struct config_sync *config_sync,
                                        const struct setting *setting, bool is_option)
{
    struct slice args[5] = { slice_from("CONFIG"), slice_from("SET"), slice_from("CLUSTER") };
    uint32_t count = is_option ? 2 : 3;
    args[count++] = setting->name;
    args[count++] = setting->value;
    const struct cli_reply *reply =
        config_sync->target.ask(config_sync->target.context, args, count);
    /* Retry with the setting's other name, under which its patterns are not validated.  The usual
     * name is tried first, because a target of 0.7.0 or older knows no other. */
    if (redeliver_error_of(setting) != NULL && config_sync_is_refusal(reply) &&
        slice_begins(cli_text(reply, 0), "ERR CONFIG SET failed")) {
        args[count - 2] = slice_from(REDELIVER_UNCHECKED);
        reply = config_sync->target.ask(config_sync->target.context, args, count);
    }
    return reply;
}

static bool setting_write(struct config_sync *config_sync, const struct setting *setting)
{
    bool is_events = is_named(setting, "notify-keyspace-events");
    const struct cli_reply *reply = set_send(config_sync, setting, /* is_option= */ is_events);
    bool is_standalone = config_sync_is_refusal(reply) &&
                         slice_begins(cli_text(reply, 0), "ERR this node is standalone");
    if (is_standalone && is_named(setting, "redeliver")) {
        /* An empty value is not restored, because backups by release 0.6.0 always had an empty
         * setting `redeliver` for a standalone node. */
        if (setting->value.size == 0 && config_sync->purpose == CONFIG_SYNC_RESTORE) {
            setting_say(config_sync, "not taken", setting,
                        slice_from("a standalone node keeps its own; clear it with CONFIG SET"));
            return true;
        }
        reply = set_send(config_sync, setting, /* is_option= */ true);
    }
    if (config_sync_is_refusal(reply)) {
        setting_say(config_sync, "not taken", setting, cli_text(reply, 0));
        config_sync->refusals++;
        return true;
    }
    if (reply != NULL && is_events) {
        reply = config_sync_ask(config_sync->target, "NODES");
        is_standalone = reply != NULL && reply->nodes[0].count == 1;
    }
    if (reply != NULL) {
        setting_say(config_sync, "taken", setting,
                    slice_from(is_standalone ? "a standalone node forgets it at a restart, so put "
                                               "it into its configuration (CONFIG REWRITE)"
                                             : ""));
    }
    if (reply != NULL && redeliver_error_of(setting) != NULL) {
        config_sync_say(
            config_sync,
            "warning: redeliver may protect no queue: %s; for example: " REDELIVER_EXAMPLE,
            redeliver_error_of(setting));
    }
    return reply != NULL;
}

/* Returns the reason why a setting that differs on the target must not be written, or NULL if it
 * may be. */
static const char *obstacle_of(const struct config_sync *config_sync, const struct setting *setting)
{
    if (is_named(setting, "together")) {
        return "only a cluster that is founded with this --together has it";
    }
    if (config_sync->purpose != CONFIG_SYNC_RESTORE &&
        is_named(setting, "groups replication-factor")) {
        return "the cluster keeps its own";
    }
    if (config_sync->is_over) {
        return is_named(setting, "notify-keyspace-events") ? "set it with CONFIG SET"
                                                           : "set it with CONFIG SET CLUSTER";
    }
    if (config_sync->purpose == CONFIG_SYNC_IMPORT && is_named(setting, "redeliver independent") &&
        setting->ours.size > 0) {
        return "the cluster keeps its own patterns; add these with CONFIG SET CLUSTER";
    }
    return config_sync->with_settings ? NULL : "add --with-settings";
}

/* Returns true if the setting is `databases`, and the target has at least as many as the source. */
static bool is_exceeded(const struct setting *setting)
{
    uint64_t theirs = 0;
    uint64_t ours = 0;
    return is_named(setting, "databases") && text_to_u64(setting->value, &theirs) &&
           text_to_u64(setting->ours, &ours) && ours >= theirs;
}

/* Returns the value that the target should get.  A Redis may have more databases than minidb. */
static struct slice value_within_limits(struct slice name, struct slice value)
{
    static_assert(DATABASES_MAX == 4096, "the text below names it");
    uint64_t count = 0;
    bool is_too_high = slice_equal(name, slice_from("databases")) && text_to_u64(value, &count) &&
                       count > DATABASES_MAX;
    return is_too_high ? slice_from("4096") : value;
}

/* Compares the source's settings with the target's, and writes the differences if `writes` is set.
 * An import skips notify-keyspace-events here, because it merges those flags elsewhere
 * (cli/import/cli_users_and_settings.h). */
static bool pass(struct config_sync *config_sync, struct slice theirs, bool writes)
{
    struct buffer ours = { 0 };
    struct slice why = slice_from("");
    bool is_good = theirs.size == 0 || config_sync_settings_read(config_sync->target, &ours, &why);
    if (is_good && slice_begins(why, "ERR unknown command")) {
        config_sync_say(config_sync,
                        "not taken: the settings, because the target has no command CONFIG");
        for (struct slice line; cli_line_next(&theirs, &line);) {
            config_sync->refusals +=
                writes && config_sync->with_settings && !slice_begins(line, "together ");
        }
    }
    for (struct slice line; is_good && cli_line_next(&theirs, &line);) {
        struct setting setting = { .name = cli_word_next(&line) };
        setting.value = value_within_limits(setting.name, line);
        setting.ours = slice_from("");
        (void)value_find(buffer_slice(&ours), setting.name, &setting.ours);
        if ((ours.size > 0 && slice_equal(setting.value, setting.ours)) || is_exceeded(&setting) ||
            (config_sync->purpose == CONFIG_SYNC_IMPORT &&
             (setting.value.size == 0 || is_named(&setting, "notify-keyspace-events")))) {
            continue;
        }
        const char *obstacle = obstacle_of(config_sync, &setting);
        if (obstacle == NULL && writes) {
            is_good = setting_write(config_sync, &setting);
        } else if (obstacle != NULL && setting.value.size > 0) {
            setting_say(config_sync, "not taken", &setting, slice_from(obstacle));
        }
    }
    buffer_free(&ours);
    return is_good;
}

bool config_sync_settings(struct config_sync *config_sync, struct slice theirs)
{
    return pass(config_sync, theirs, /* writes= */ true);
}

bool config_sync_settings_preview(struct config_sync *config_sync, struct slice theirs)
{
    return pass(config_sync, theirs, /* writes= */ false);
}
