/*
 * cli_feed_events.c — see cli_feed.h: keyspace events.
 *
 * The server has to be told to send them (notify-keyspace-events), and sends none for FLUSHDB,
 * SWAPDB, and what consumers do to a stream.  That these were called shows in its statistics.
 */
#include "base/text.h"
#include "cli/migrate/cli_feed.h"

#include <stdio.h>

static const char setting[] = "notify-keyspace-events";

/* ── the setting ─────────────────────────────────────────────────────────────────────────────── */

static bool flags_set(struct feed *feed, const char *flags)
{
    const struct slice args[4] = { slice_from("CONFIG"), slice_from("SET"), slice_from(setting),
                                   slice_from(flags) };
    return source_ask(feed->source, args, 4) != NULL;
}

static bool flags_widen(struct feed *feed)
{
    struct events_feed *events = &feed->events;
    const struct slice args[3] = { slice_from("CONFIG"), slice_from("GET"), slice_from(setting) };
    const struct cli_reply *reply = source_ask(feed->source, args, 3);
    if (reply == NULL) {
        return false;
    }
    char flags[EVENTS_FLAGS_BYTES];
    char wanted[EVENTS_FLAGS_BYTES + 2];
    struct slice text = reply->count == 3 ? cli_text(reply, 2) : slice_from("");
    (void)snprintf(flags, sizeof(flags), "%.*s", (int)text.size, text.data);
    if (strchr(flags, 'E') != NULL && strchr(flags, 'A') != NULL) {
        return true;
    }
    (void)snprintf(wanted, sizeof(wanted), "%sEA", flags);
    if (!flags_set(feed, wanted)) {
        return false;
    }
    memcpy(events->flags, flags, sizeof(flags));
    events->is_changed = true;
    printf("%s: %s is \"%s\" until the import ends; it was \"%s\"\n", feed->source->name, setting,
           wanted, flags);
    return true;
}

bool events_close(struct feed *feed)
{
    if (!feed->events.is_changed || flags_set(feed, feed->events.flags)) {
        return true;
    }
    buffer_printf(&feed->source->import->error, "; %s of %s has to be set back by hand to \"%s\"",
                  setting, feed->source->name, feed->events.flags);
    return false;
}

/* ── what has no events ──────────────────────────────────────────────────────────────────────── */

/* "cmdstat_flushdb:calls=3,..." */
static uint64_t calls_of(struct slice stats, const char *names)
{
    uint64_t calls = 0;
    for (struct slice rest = slice_from(names); rest.size > 0;) {
        char line[48];
        struct slice name = cli_word_next(&rest);
        int size = snprintf(line, sizeof(line), "cmdstat_%.*s:calls=", (int)name.size, name.data);
        const char *at = memmem(stats.data, stats.size, line, (size_t)size);
        uint64_t number = 0;
        for (at = at != NULL ? at + size : ""; *at >= '0' && *at <= '9'; at++) {
            number = number * 10 + (uint64_t)(*at - '0');
        }
        calls += number;
    }
    return calls;
}

bool events_tick(struct feed *feed)
{
    struct events_feed *events = &feed->events;
    const struct cli_reply *reply = source_try(feed->source, "INFO commandstats");
    if (reply == NULL) {
        return false;
    }
    struct slice stats = cli_text(reply, 0);
    if (reply->nodes[0].kind != CLI_BULK || stats.size == 0 || stats.data[stats.size - 1] != '\n') {
        return true;
    }
    uint64_t flushes = calls_of(stats, "flushdb flushall swapdb");
    uint64_t reads = calls_of(stats, "xreadgroup xack xclaim xautoclaim xackdel xnack");
    feed->stale |= flushes != events->flushes ? UINT32_MAX : 0;
    feed->are_streams_stale = feed->are_streams_stale || reads != events->reads;
    events->flushes = flushes;
    events->reads = reads;
    return true;
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

bool events_open(struct feed *feed)
{
    const struct slice args[2] = { slice_from("PSUBSCRIBE"), slice_from("__keyevent@*__:*") };
    const struct cli_reply *reply = &feed->conn.link.parser.reply;
    if (cli_conn_open(&feed->conn) < 0 || cli_conn_command(&feed->conn, args, 2) < 0) {
        return cli_fail(&feed->source->import->error, "%s", feed->conn.error);
    }
    if (reply->nodes[0].kind == CLI_ERROR) {
        return source_fail(feed->source, cli_text(reply, 0));
    }
    /* Statistics can be reset, commands renamed, and the setting changed by somebody else. */
    feed->stale_at_end = UINT32_MAX;
    return flags_widen(feed) && events_tick(feed);
}

/* "pmessage", the pattern, "__keyevent@3__:set", the key. */
static void event_take(struct feed *feed, const struct cli_reply *reply)
{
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
