/*
 * cli_source_changes_events.c — learns a source's changed keys from its keyspace events (see
 * cli_source_changes.h).
 *
 * The server has to be told to send events (notify-keyspace-events), and sends none for FLUSHDB,
 * SWAPDB and the commands of stream consumers.  Calls of these are detected in its command
 * statistics.  So is any other command that may have changed a key without an event, or may have
 * turned events off.  That works only if a single process runs and counts all commands.
 *
 * A managed service has no CONFIG.  Whatever events it sends are followed, but not relied on.
 */
#include "base/hash.h"
#include "base/text.h"
#include "cli/import/cli_source_changes.h"
#include "services/table.h"

#include <stdio.h>
#include <stdlib.h>

static const char setting[] = "notify-keyspace-events";
static const char pattern[] = "__keyevent@*__:*";

/* ── the setting ─────────────────────────────────────────────────────────────────────────────── */

static const struct cli_reply *flags_set(struct feed *feed, const char *flags)
{
    const struct slice args[4] = { slice_from("CONFIG"), slice_from("SET"), slice_from(setting),
                                   slice_from(flags) };
    return source_try_args(feed->source, args, 4);
}

static void flags_do_without(struct feed *feed, const char *command)
{
    if (!feed->events.is_managed) {
        printf("%s refuses %s: unless %s has the flags \"EA\", add them in the provider's console, "
               "or changes arrive only after Ctrl-C\n",
               feed->source->name, command, setting);
    }
    feed->events.is_managed = true;
    feed_distrust(feed, "its events are not known to be complete");
}

static bool flags_widen(struct feed *feed)
{
    struct events_feed *events = &feed->events;
    const struct slice args[3] = { slice_from("CONFIG"), slice_from("GET"), slice_from(setting) };
    const struct cli_reply *reply = source_try_args(feed->source, args, 3);
    if (reply == NULL) {
        return false;
    }
    if (reply->count != 3) {
        flags_do_without(feed, "CONFIG GET");
        return true;
    }
    char flags[EVENTS_FLAGS_BYTES];
    char wanted[EVENTS_FLAGS_BYTES + 2];
    struct slice text = cli_text(reply, 2);
    (void)snprintf(flags, sizeof(flags), "%.*s", (int)text.size, text.data);
    if (strchr(flags, 'E') != NULL && strchr(flags, 'A') != NULL) {
        return true;
    }
    (void)snprintf(wanted, sizeof(wanted), "%sEA", flags);
    reply = flags_set(feed, wanted);
    if (reply == NULL) {
        return false;
    }
    if (reply->nodes[0].kind == CLI_ERROR) {
        flags_do_without(feed, "CONFIG SET");
        return true;
    }
    memcpy(events->flags, flags, sizeof(flags));
    events->is_changed = true;
    printf("%s: %s is \"%s\" until the import ends; it was \"%s\"\n", feed->source->name, setting,
           wanted, flags);
    return true;
}

bool events_close(struct feed *feed)
{
    if (!feed->events.is_changed) {
        return true;
    }
    const struct cli_reply *reply = flags_set(feed, feed->events.flags);
    if (reply != NULL &&
        (reply->nodes[0].kind != CLI_ERROR || source_fail(feed->source, cli_text(reply, 0)))) {
        return true;
    }
    buffer_printf(&feed->source->import->error, "; %s of %s has to be set back by hand to \"%s\"",
                  setting, feed->source->name, feed->events.flags);
    return false;
}

/* ── changes without keyspace events ─────────────────────────────────────────────────────────── */

/* Returns true if a command may change keys without an event, or turn events off.  Modules need not
 * send events, PFCOUNT caches its result in the value, and before Redis 7.0 all CONFIG subcommands
 * share one counter. */
static bool is_unknown(struct slice name)
{
    const char *bar = memchr(name.data, '|', name.size);
    const struct command *command =
        command_lookup(bar != NULL ? slice_make(name.data, (size_t)(bar - name.data)) : name);
    return command == NULL ||
           (memchr(name.data, '.', name.size) != NULL && (command->flags & COMMAND_WRITE) != 0) ||
           cli_word_is_one_of(name, "config config|set config|resetstat debug pfcount pfdebug "
                                    "xcfgset replicaof slaveof failover cluster|flushslot");
}

/* Adds one line of INFO commandstats, such as "cmdstat_flushdb:calls=3,...", to the counters in
 * `events`. */
static void line_count(struct events_feed *events, struct slice line)
{
    const char *colon = memmem(line.data, line.size, ":calls=", strlen(":calls="));
    if (!slice_begins(line, "cmdstat_") || colon == NULL) {
        return;
    }
    const char *begin = line.data + strlen("cmdstat_");
    struct slice name = slice_make(begin, (size_t)(colon - begin));
    /* strtoull cannot run past the slice, because a line end follows it. */
    uint64_t calls = strtoull(colon + strlen(":calls="), NULL, 10);
    if (cli_word_is_one_of(name, "flushdb flushall swapdb")) {
        events->flushes += calls;
    } else if (cli_word_is_one_of(name, "xreadgroup xack xclaim xautoclaim xackdel xnack")) {
        events->reads += calls;
    } else if (slice_equal_nocase(name, "info")) {
        events->infos = calls;
    } else if (calls > 0 && is_unknown(name)) {
        events->others += hash_key(name, 0) * (2 * calls + 1);
    }
}

bool events_tick(struct feed *feed)
{
    struct events_feed *events = &feed->events;
    const struct events_feed before = *events;
    const struct cli_reply *reply = source_try(feed->source, "INFO commandstats");
    if (reply == NULL) {
        return false;
    }
    events->flushes = events->reads = events->others = events->infos = 0;
    for (struct slice rest = cli_text(reply, 0), line; cli_line_next(&rest, &line);) {
        line_count(events, line);
    }
    if (events->flushes != before.flushes) {
        database_set_fill(&feed->stale);
    }
    feed->are_streams_stale = feed->are_streams_stale || events->reads != before.reads;
    if (events->infos <= before.infos) {
        feed_distrust(feed, "its statistics of commands are missing, or were reset");
    } else if (before.infos > 0 && events->others != before.others) {
        feed_distrust(feed, "it has run a command that may change keys without an event");
    }
    return true;
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

/* Fails with advice, because a source that has refused both PSYNC and PSUBSCRIBE has no way left to
 * tell of its changes. */
static bool subscription_refused(struct source *source, struct slice why)
{
    if (cli_error_is_transient(why)) {
        return source_fail(source, why);
    }
    struct buffer *error = &source->import->error;
    (void)cli_fail(error, "%s refuses PSUBSCRIBE (%.*s), so its changes cannot be followed; ",
                   source->name, (int)why.size, why.data);
    if (slice_begins(why, "NOPERM ")) {
        buffer_printf(error, "give its user +psubscribe &%s, or ", pattern);
    }
    buffer_append_text(error, "stop the clients that write to it, and then import it without "
                              "--follow, or import an RDB file that it has exported since");
    return false;
}

bool events_open(struct feed *feed)
{
    const struct slice args[2] = { slice_from("PSUBSCRIBE"), slice_from(pattern) };
    const struct cli_reply *reply = &feed->conn.link.parser.reply;
    if (cli_conn_open(&feed->conn) < 0 || cli_conn_command(&feed->conn, args, 2) < 0) {
        return cli_fail(&feed->source->import->error, "%s", feed->conn.error);
    }
    if (reply->nodes[0].kind == CLI_ERROR) {
        return subscription_refused(feed->source, cli_text(reply, 0));
    }
    if (slice_equal(source_field(feed->source, "role"), slice_from("slave"))) {
        feed_distrust(feed, "it is a replica, whose master may replace all keys");
    }
    if (source_field(feed->source, "minidb_version").size > 0) {
        feed_distrust(feed, "its statistics of commands are those of one node");
    }
    feed->events.is_awaited = false;
    /* All keys are copied after this point, so the statistics from before it do not matter. */
    feed->events.infos = 0;
    return flags_widen(feed) && events_tick(feed);
}

/* A repeated PSUBSCRIBE shows when all earlier keyspace events have arrived, because its reply
 * follows them.  It needs no further ACL permission. */
void events_mark(struct feed *feed)
{
    const struct slice args[2] = { slice_from("PSUBSCRIBE"), slice_from(pattern) };
    cli_request(&feed->conn.output, args, 2);
    feed->events.is_awaited = true;
}

/* Handles one message on the subscription.  An event has four elements: "pmessage", the pattern, a
 * channel such as "__keyevent@3__:set", and the key. */
static void event_take(struct feed *feed, const struct cli_reply *reply)
{
    if (reply->count == 4 && slice_equal(cli_text(reply, 1), slice_from("psubscribe"))) {
        feed->events.is_awaited = false;
    }
    if (reply->count != 5 || !slice_equal(cli_text(reply, 1), slice_from("pmessage"))) {
        return;
    }
    struct slice channel = cli_text(reply, 3);
    const char *at = memchr(channel.data, '@', channel.size);
    const char *end =
        at == NULL ? NULL : memchr(at, '_', channel.size - (size_t)(at - channel.data));
    uint64_t database = 0;
    if (end != NULL && text_to_u64(slice_make(at + 1, (size_t)(end - at) - 1), &database)) {
        feed_note(feed, (uint32_t)database, cli_text(reply, 4));
    }
}

void events_take(struct feed *feed)
{
    while (feed->conn.link.fd >= 0 && cli_conn_next(&feed->conn) == CLI_PARSE_DONE) {
        event_take(feed, &feed->conn.link.parser.reply);
    }
}
