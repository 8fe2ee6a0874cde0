/*
 * auditor.c — takes bases, and compares each with the copy that the journal leads to.
 */
#include "consumer/parts.h"

#include "base/hash.h"
#include "base/limits.h"
#include "base/text.h"

#include <stdio.h>

enum { PARTITIONS = 16, PAUSE_MS = 5000 };

static const char invariant[] = "I50 a consumer equals the cluster";

static void base_drop(struct consumer *consumer)
{
    struct auditor *auditor = &consumer->auditor;
    channel_close(consumer, &auditor->channel);
    buffer_free(&auditor->pieces);
    copy_free(auditor->base);
    auditor->base = NULL;
    auditor->partition = auditor->piece = 0;
}

void auditor_reset(struct consumer *consumer)
{
    base_drop(consumer);
    copy_free(consumer->auditor.copy);
    consumer->auditor.copy = NULL;
}

static struct slice field(const struct value *map, const char *name)
{
    for (uint32_t at = 0; at + 1 < map->count; at += 2) {
        if (value_is(&map->items[at], name)) {
            return map->items[at + 1].text;
        }
    }
    return slice_from("");
}

static void piece_ask(struct auditor *auditor)
{
    char key[16];
    uint32_t number = 0;
    do {
        (void)snprintf(key, sizeof(key), "%u", number++);
    } while ((uint32_t)hash_slot(slice_from(key)) / (SLOTS_COUNT / PARTITIONS) !=
             auditor->partition);
    buffer_printf(&auditor->channel.out, "READOUT %s %" PRIu64 " %u\r\n", key, auditor->ticket,
                  auditor->piece++);
}

/* False: the node is at an older cluster version or in another history. */
static bool base_begin(struct consumer *consumer, const struct value *reply)
{
    struct auditor *auditor = &consumer->auditor;
    struct position position;
    consumer_trace(consumer, &auditor->channel, reply);
    if (!text_to_u64(field(reply, "ticket"), &auditor->ticket) ||
        !position_read(field(reply, "position"), &position) ||
        position.history != consumer->journal.history) {
        return false;
    }
    auditor->base = copy_new();
    auditor->base_stamp = position.stamp;
    return true;
}

static void piece_take(struct consumer *consumer, const struct value *reply)
{
    struct auditor *auditor = &consumer->auditor;
    buffer_append_slice(&auditor->pieces, field(reply, "data"));
    if (slice_equal(field(reply, "ticket"), slice_from("0"))) {
        if (!copy_load(auditor->base, buffer_slice(&auditor->pieces))) {
            consumer_fail(consumer, invariant, "partition %u cannot be loaded", auditor->partition);
        }
        auditor->pieces.size = 0;
        auditor->piece = 0;
        auditor->partition++;
    }
}

static void base_read(struct consumer *consumer)
{
    struct auditor *auditor = &consumer->auditor;
    struct channel *channel = &auditor->channel;
    struct value reply;
    if (channel_open(consumer, channel)) {
        auditor->begun_ms = consumer->now_ms;
        buffer_append_text(&channel->out, "READOUT key ALL\r\n");
    }
    if (!channel_receive(consumer, channel) && auditor->base != NULL) {
        base_drop(consumer);
    }
    if (!channel_take(consumer, channel, &reply)) {
        return;
    }
    if (reply.type != '-' && auditor->base != NULL) {
        piece_take(consumer, &reply);
    } else if (reply.type == '-' || !base_begin(consumer, &reply)) {
        base_drop(consumer);
        channel->next_ms += PAUSE_MS / 10;
        return;
    }
    if (auditor->partition < PARTITIONS) {
        piece_ask(auditor);
    }
}

static void compare(struct consumer *consumer)
{
    const struct journal *journal = &consumer->journal;
    struct auditor *auditor = &consumer->auditor;
    struct buffer why = { 0 };
    uint32_t end = journal_after(journal, auditor->base_stamp);
    for (uint32_t i = journal_after(journal, auditor->copy_stamp); i < end; i++) {
        const struct journal_entry *entry = &journal->entries[i];
        if (!copy_apply(auditor->copy, entry->commands, &why)) {
            consumer_fail(consumer, invariant, "in %" PRIx64 ", %.*s", entry->stamp, (int)why.size,
                          why.data);
        }
        if (consumer->options.is_whole != NULL &&
            !consumer->options.is_whole(auditor->copy, consumer->options.database)) {
            consumer_fail(consumer, "I52 whole transactions", "not after %" PRIx64, entry->stamp);
        }
    }
    if (!copy_equals(auditor->copy, auditor->base, &why)) {
        consumer_fail(consumer, invariant, "at %" PRIx64 ", %.*s", auditor->base_stamp,
                      (int)why.size, why.data);
    }
    buffer_free(&why);
    writer_check(consumer);
    consumer->report.comparisons++;
    consumer->audit_ms = auditor->begun_ms >= consumer->audit_ms ? 0 : consumer->audit_ms;
}

void auditor_turn(struct consumer *consumer)
{
    struct auditor *auditor = &consumer->auditor;
    if (auditor->partition < PARTITIONS) {
        base_read(consumer);
        return;
    }
    if (auditor->copy == NULL) {
        auditor->copy = auditor->base;
        auditor->base = NULL;
    } else if (consumer->journal.end >= auditor->base_stamp) {
        compare(consumer);
    } else {
        return;
    }
    if (auditor->base_stamp < consumer->journal.start) {
        consumer_fail(consumer, invariant, "the base %" PRIx64 " is older than the stream %" PRIx64,
                      auditor->base_stamp, consumer->journal.start);
    }
    auditor->copy_stamp = auditor->base_stamp;
    base_drop(consumer);
    auditor->channel.next_ms += consumer->audit_ms != 0 ? 0 : prng_below(&consumer->prng, PAUSE_MS);
}
