/*
 * reader.c — reads the stream.  What lies beyond the journal extends it; the rest must agree.
 */
#include "consumer/parts.h"

#include "base/compiler.h"
#include "base/mem.h"

#include <stdlib.h>

enum { STAY_MS = 6000, REWIND_COMMITS = 100, LINE_BYTES_MAX = 128 };

static const char invariant[] = "I51 one stream";

uint32_t journal_after(const struct journal *journal, uint64_t stamp)
{
    uint32_t index = journal->count;
    while (index > 0 && journal->entries[index - 1].stamp > stamp) {
        index--;
    }
    return index;
}

void journal_reset(struct consumer *consumer)
{
    for (size_t i = 0; i < ARRAY_COUNT(consumer->readers); i++) {
        channel_close(consumer, &consumer->readers[i].channel);
    }
    auditor_reset(consumer);
    mem_free(consumer->journal.entries);
    arena_free(&consumer->journal.arena);
    consumer->journal = (struct journal){ 0 };
}

static void journal_append(struct journal *journal, struct journal_entry entry)
{
    size_t size = entry.commands.size;
    entry.commands.data = memcpy(arena_alloc(&journal->arena, size), entry.commands.data, size);
    if ((journal->count & (journal->count + 1)) == 0) {
        journal->entries = mem_realloc(journal->entries, sizeof(entry) * 2 * (journal->count + 1));
    }
    journal->entries[journal->count++] = entry;
}

/* Traces the commands of a commit that is new, or differs, and shows them to the writer. */
static void commands_check(struct consumer *consumer, const struct reader *reader,
                           struct journal_entry entry, uint64_t count)
{
    bool is_in_first_database = true;
    struct slice rest = entry.commands;
    for (struct value command; rest.size > 0; count--) {
        size_t size = value_parse(rest, &consumer->arena, &command);
        if (size == 0 || command.count == 0) {
            break;
        }
        if (value_is(&command.items[0], "SELECT")) {
            is_in_first_database = value_is(&command.items[command.count - 1], "0");
        }
        consumer_trace(consumer, &reader->channel, &command);
        writer_see(consumer, &command, entry.stamp);
        rest = slice_make(rest.data + size, rest.size - size);
    }
    if (rest.size > 0 || count > 0 || !is_in_first_database) {
        consumer_fail(consumer, invariant, "commit %" PRIx64 " is malformed", entry.stamp);
    }
}

/* Returns what is wrong with the next commit or heartbeat of a reader; NULL: nothing. */
static const char *contradiction(const struct journal *journal, const struct reader *reader,
                                 struct journal_entry entry)
{
    bool is_commit = entry.commands.size > 0;
    uint32_t index = journal_after(journal, reader->stamp);
    if (entry.stamp < reader->stamp + is_commit) {
        return "goes back";
    }
    if (index == journal->count || journal->entries[index].stamp > entry.stamp) {
        return is_commit && entry.stamp <= journal->end ? "was passed over before" : NULL;
    }
    const struct journal_entry *known = &journal->entries[index];
    if (!is_commit || known->stamp < entry.stamp) {
        return "passes over a commit";
    }
    if (known->time_ms != entry.time_ms) {
        return "had another time before";
    }
    return slice_equal(known->commands, entry.commands) ? NULL : "had other commands before";
}

/* Returns the size of the commit or heartbeat at the front; 0: it is not whole. */
static size_t commit_take(struct consumer *consumer, struct reader *reader, struct slice in)
{
    struct journal *journal = &consumer->journal;
    struct value line;
    struct position position;
    size_t size = value_parse(in, &consumer->arena, &line);
    if (size == 0 || line.type == '-') {
        return 0;
    }
    if (line.type != '+' || line.text.size < POSITION_TEXT_BYTES || size > LINE_BYTES_MAX ||
        !position_read(slice_make(line.text.data, POSITION_TEXT_BYTES), &position)) {
        consumer_fail(consumer, invariant, "a malformed line: %.*s", (int)size, in.data);
        return 0;
    }
    char text[LINE_BYTES_MAX] = "";
    char *at = (char *)memcpy(text, line.text.data, line.text.size) + POSITION_TEXT_BYTES;
    struct journal_entry entry = { .stamp = position.stamp, .time_ms = strtoull(at, &at, 10) };
    uint64_t count = strtoull(at, &at, 10);
    entry.commands = slice_make(in.data + size, strtoull(at, &at, 10));
    if (entry.commands.size > in.size - size) {
        return 0;
    }
    consumer_trace(consumer, &reader->channel, &line);
    if (!journal->has_begun) {
        journal->has_begun = true;
        journal->history = position.history;
        journal->start = journal->end = position.stamp;
        consumer->readers[0].stamp = consumer->readers[1].stamp = position.stamp;
    }
    const char *wrong = position.history != journal->history
                            ? "is of another history"
                            : contradiction(journal, reader, entry);
    if (wrong != NULL) {
        consumer_fail(consumer, invariant, "at %s, after %" PRIx64 ", %s %s", reader->channel.node,
                      reader->stamp, text, wrong);
        commands_check(consumer, reader, entry, count);
        return 0;
    }
    if (entry.stamp > journal->end) {
        journal->end = entry.stamp;
        commands_check(consumer, reader, entry, count);
        if (entry.commands.size > 0) {
            journal_append(journal, entry);
            consumer->report.commits++;
        }
    }
    reader->stamp = entry.stamp;
    return size + entry.commands.size;
}

static void ask(struct consumer *consumer, struct reader *reader)
{
    const struct journal *journal = &consumer->journal;
    struct buffer *out = &reader->channel.out;
    reader->leave_ms = consumer->now_ms + prng_below(&consumer->prng, STAY_MS);
    if (reader != &consumer->readers[0] && prng_chance(&consumer->prng, 1, 2)) {
        uint64_t back = 1 + prng_below(&consumer->prng, REWIND_COMMITS);
        reader->stamp =
            back <= journal->count ? journal->entries[journal->count - back].stamp : journal->start;
    }
    buffer_append_text(out, "CHANGES");
    if (journal->has_begun) {
        buffer_printf(out, " %016" PRIx64 "-%016" PRIx64, journal->history, reader->stamp);
    }
    buffer_append_text(out, "\r\n");
}

void reader_turn(struct consumer *consumer, struct reader *reader)
{
    struct channel *channel = &reader->channel;
    struct buffer *in = &channel->in;
    if (channel_open(consumer, channel)) {
        ask(consumer, reader);
    }
    if (!channel_receive(consumer, channel)) {
        return;
    }
    size_t at = 0;
    for (size_t size = 1; size > 0 && at < in->size; at += size) {
        size = commit_take(consumer, reader, slice_make(in->data + at, in->size - at));
    }
    if (at > 0) {
        buffer_consume(in, at);
    }

    struct value error = { 0 };
    bool has_ended = in->size > 0 && in->data[0] == '-' && channel_take(consumer, channel, &error);
    if (has_ended && value_is_error(&error, "TOOOLD")) {
        if (reader->stamp == consumer->journal.end) {
            consumer->report.losses++;
            journal_reset(consumer);
        }
        reader->stamp = consumer->journal.end;
    }
    if (has_ended && value_is_error(&error, "ERR") && value_is_error(&error, "position")) {
        consumer_fail(consumer, invariant, "%s refuses a position that the stream gave: %s",
                      channel->node, consumer->last_error);
    }
    /* A node may need seconds to be sure of TOOOLD, and an audit has to hear it. */
    bool stays = consumer->audit_ms != 0 && reader == &consumer->readers[0];
    if (has_ended || consumer->now_ms >= reader->leave_ms + (stays ? 2 * STAY_MS : 0)) {
        channel_close(consumer, channel);
    }
}
