/*
 * consumer.c — see consumer.h and parts.h.
 */
#include "consumer/parts.h"

#include "base/compiler.h"
#include "base/mem.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PORT = 7001,
    MS = 1000000,
    TURN_MS = 20,
    REDIAL_MS = 40,
    SILENCE_MS = 10000,
    AUDIT_WITHIN_MS = 600000, /* it also asks nodes that stay cut off */
};

void consumer_fail(struct consumer *consumer, const char *invariant, const char *format, ...)
{
    struct consumer_report *report = &consumer->report;
    if (report->invariant == NULL) {
        report->invariant = invariant;
        va_list args;
        va_start(args, format);
        (void)vsnprintf(report->detail, sizeof(report->detail), format, args);
        va_end(args);
    }
}

void consumer_trace(const struct consumer *consumer, const struct channel *channel,
                    const struct value *value)
{
    if (consumer->options.is_traced) {
        struct buffer text = { 0 };
        if (value->count == 0) {
            buffer_append_slice(&text, value->text);
        } else {
            value_print(value, &text);
        }
        printf("%12.3f ms  consumer at %s: %.*s\n",
               (double)sim_world_now_ns(consumer->world) / (double)MS, channel->node,
               (int)text.size, text.data);
        buffer_free(&text);
    }
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

bool channel_open(struct consumer *consumer, struct channel *channel)
{
    if (channel->socket != NULL || consumer->now_ms < channel->next_ms) {
        return false;
    }
    struct sim_node *node = sim_world_node_draw(consumer->world, &consumer->prng);
    if (!sim_node_is_up(node)) {
        return false;
    }
    channel->socket = sim_client_connect(consumer->world, node, PORT, consumer);
    channel->node = sim_node_name(node);
    channel->heard_ms = consumer->now_ms;
    return true;
}

void channel_close(const struct consumer *consumer, struct channel *channel)
{
    if (channel->socket != NULL) {
        sim_client_close(channel->socket);
    }
    buffer_free(&channel->in);
    buffer_free(&channel->out);
    channel->socket = NULL;
    channel->next_ms = consumer->now_ms + REDIAL_MS;
}

bool channel_receive(const struct consumer *consumer, struct channel *channel)
{
    if (channel->socket == NULL) {
        return false;
    }
    if (sim_client_recv(channel->socket, &channel->in) > 0) {
        channel->heard_ms = consumer->now_ms;
    } else if (sim_client_state(channel->socket) > SIM_CLIENT_OPEN ||
               consumer->now_ms > channel->heard_ms + SILENCE_MS) {
        channel_close(consumer, channel);
    }
    return channel->socket != NULL;
}

bool channel_take(struct consumer *consumer, struct channel *channel, struct value *out)
{
    struct buffer *in = &channel->in;
    size_t size = in->size > 0 ? value_parse(buffer_slice(in), &consumer->arena, out) : 0;
    if (size == 0) {
        return false;
    }
    buffer_consume(in, size);
    if (out->type == '-') {
        consumer_trace(consumer, channel, out);
        (void)snprintf(consumer->last_error, sizeof(consumer->last_error), "%.*s",
                       (int)out->text.size, out->text.data);
    }
    return true;
}

static void channel_flush(struct channel *channel)
{
    if (channel->out.size > 0) {
        buffer_consume(&channel->out,
                       sim_client_send(channel->socket, buffer_slice(&channel->out)));
    }
}

/* ── turns ───────────────────────────────────────────────────────────────────────────────────── */

static void turn(void *owner)
{
    struct consumer *consumer = owner;
    consumer->now_ms = sim_world_now_ns(consumer->world) / MS;
    if (consumer->report.invariant != NULL) {
        return;
    }
    for (size_t i = 0; i < ARRAY_COUNT(consumer->readers); i++) {
        if (i == 0 || consumer->journal.has_begun) {
            reader_turn(consumer, &consumer->readers[i]);
            channel_flush(&consumer->readers[i].channel);
        }
    }
    if (consumer->journal.has_begun && (!consumer->options.is_passive || consumer->audit_ms != 0)) {
        auditor_turn(consumer);
        channel_flush(&consumer->auditor.channel);
    }
    if (consumer->journal.has_begun && consumer->options.writes) {
        writer_turn(consumer);
        channel_flush(&consumer->writer.channel);
    }
    if (consumer->options.stalls && channel_open(consumer, &consumer->stalled)) {
        buffer_append_text(&consumer->stalled.out, "CHANGES\r\n");
    }
    channel_flush(&consumer->stalled);
    if (consumer->audit_ms != 0 && consumer->now_ms > consumer->audit_ms + AUDIT_WITHIN_MS) {
        consumer_fail(consumer, "I50 a consumer catches up",
                      "its stream is at %" PRIx64 ", its last base at %" PRIx64 "; last error: %s",
                      consumer->journal.end, consumer->auditor.base_stamp, consumer->last_error);
    }
    arena_free(&consumer->arena);
}

bool consumer_is_drawn(uint64_t seed)
{
    return seed % 7 == 5 || getenv("SIM_CONSUMER") != NULL;
}

struct consumer *consumer_new(struct sim_world *world, uint64_t seed,
                              struct consumer_options options)
{
    struct consumer *consumer = mem_zalloc(sizeof(*consumer));
    consumer->world = world;
    consumer->options = options;
    prng_init(&consumer->prng, ~seed);
    sim_world_guest_set(world, turn, consumer, TURN_MS * (uint64_t)MS);
    return consumer;
}

void consumer_free(struct consumer *consumer)
{
    if (consumer != NULL) {
        journal_reset(consumer);
        channel_close(consumer, &consumer->writer.channel);
        channel_close(consumer, &consumer->stalled);
        sim_world_guest_set(consumer->world, NULL, NULL, 0);
        mem_free(consumer->writer.writes);
        mem_free(consumer);
    }
}

const struct consumer_report *consumer_report(const struct consumer *consumer)
{
    return &consumer->report;
}

void consumer_audit(struct consumer *consumer)
{
    consumer->audit_ms = sim_world_now_ns(consumer->world) / MS + 1;
    consumer->auditor.channel.next_ms = consumer->audit_ms;
}

bool consumer_is_auditing(const struct consumer *consumer)
{
    return consumer->audit_ms != 0 && consumer->report.invariant == NULL;
}
