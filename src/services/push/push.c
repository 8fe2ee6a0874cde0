/*
 * push.c — see push.h.  The sections are: connections, delivery, log entries, and creation and the
 * loop.
 */
#include "services/push/push.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/text.h"
#include "db/notify/per_commit_event_limit.h"
#include "network/server/reply_delivery_tracking.h"
#include "network/server/server.h"
#include "services/push/client_tracking.h"
#include "services/push/monitor.h"
#include "services/push/subscriptions_inside_multi.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/wal/entry.h"
#include "types/common/string_reply.h"

/* A scratch buffer that has grown beyond this size is freed at the end of the loop's iteration. */
enum { SCRATCH_BYTES_MAX = 64 << 10 };

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

struct subscriber *push_subscriber(struct push *push, struct conn *conn)
{
    struct conn_info *info = conn_info(conn);
    if (info->subscriber != NULL) {
        return info->subscriber;
    }
    struct subscriber *subscriber = mem_alloc(sizeof(*subscriber));
    *subscriber = (struct subscriber){ .push = push, .conn = conn, .info = info };
    for (uint32_t kind = 0; kind < TOPIC_KINDS; kind++) {
        list_init(&subscriber->subscriptions[kind]);
    }
    list_push(&push->subscribers, &subscriber->of_push);
    info->subscriber = subscriber;
    push_refresh(push);
    return subscriber;
}

void push_subscriber_update(struct subscriber *subscriber)
{
    struct push *push = subscriber->push;
    struct conn_info *info = subscriber->info;
    info->has_channels = subscriber_has_channels(subscriber);
    info->is_subscribed = info->has_channels || subscriber->counts[TOPIC_MONITOR] > 0;
    if (!info->is_subscribed && !tracking_is_on(subscriber) && subscriber->redirected == 0 &&
        subscriber->counts[TOPIC_CLIENT] == 0 && subscriber->tentative == NULL) {
        info->subscriber = NULL;
        list_remove(&subscriber->of_push);
        mem_free(subscriber);
    }
    push_refresh(push);
}

void push_reset(struct subscriber *subscriber)
{
    if (subscriber == NULL) {
        return;
    }
    tracking_end(subscriber);
    tentative_free(subscriber);
    for (enum topic_kind kind = 0; kind < TOPIC_KINDS; kind++) {
        topics_unsubscribe_all(&subscriber->push->topics, subscriber, kind);
    }
    push_subscriber_update(subscriber);
}

static void subscriber_gone(struct subscriber *subscriber)
{
    tracking_break_redirects(subscriber);
    push_reset(subscriber);
}

uint32_t push_disconnect_all(struct push *push, bool is_cut_off)
{
    uint32_t count = 0;
    for (struct list *at = push->subscribers.next; at != &push->subscribers; at = at->next) {
        struct conn *conn = OWNER_OF(at, struct subscriber, of_push)->conn;
        if (is_cut_off || conn_port_kind(conn) != PORT_SENTINEL) {
            count += conn_drop(conn);
        }
    }
    if (count > 0) {
        const struct conn *first =
            OWNER_OF(push->subscribers.next, struct subscriber, of_push)->conn;
        receipts_doubt(first);
        receipts_doubt_ended(first);
    }
    return count;
}

bool push_is_per_node(const struct push *push, const struct conn *conn)
{
    return push->slots_per_node && conn != NULL && conn_by_slots(conn);
}

uint64_t push_topics_count(const struct push *push, const struct conn *conn, enum topic_kind kind)
{
    return push_is_per_node(push, conn) ? push->topics.counts[kind].topics_here
                                        : topics_subscribed(&push->topics, kind);
}

bool push_restricts(const struct conn_info *info)
{
    return info->protocol == PROTOCOL_RESP2 && subscriber_has_channels(info->subscriber);
}

/* Encodes a push into the empty buffer `out`.  Up to `gaps` long texts are left out to be streamed
 * later, and their list is returned. */
static struct gap *encode(enum protocol protocol, const struct push_value *value, uint32_t gaps,
                          struct buffer *out)
{
    struct reply reply;
    buffer_append_text(out, protocol == PROTOCOL_JSON ? "{\"push\":" : "");
    reply_begin_bare(&reply, protocol, out);
    reply.gaps_left = gaps;
    value->write(&reply, value->what);
    reply_end(&reply);
    buffer_append_text(out, protocol == PROTOCOL_JSON ? "}\n" : "");
    for (struct gap *gap = reply.gaps; gap != NULL; gap = gap->next) {
        gap->at += reply.start;
    }
    return reply.gaps;
}

struct slice push_encode(const struct subscriber *to, struct push_value *value)
{
    enum protocol protocol = to->info->protocol;
    struct buffer *encoded = &to->push->encoded[protocol];
    if ((value->encoded >> protocol & 1) == 0) {
        encoded->size = 0;
        (void)encode(protocol, value, /* gaps= */ 0, encoded);
        value->encoded |= 1U << protocol;
    }
    return buffer_slice(encoded);
}

static void send_by(const struct subscriber *to, enum fate fate, struct push_value *value)
{
    if (UNLIKELY(to->tentative != NULL)) {
        tentative_keep(to, fate, push_encode(to, value));
    } else {
        conn_push(to->conn, push_encode(to, value));
    }
}

void push_send(const struct subscriber *to, struct push_value *value)
{
    /* A redirect target may not have sent anything yet, so its protocol may be unknown.  In RESP2 a
     * transaction begins without subscriptions, so the client expects a push only if the
     * transaction runs. */
    enum protocol protocol = to->info->protocol;
    if (protocol != PROTOCOL_UNKNOWN) {
        send_by(to, protocol == PROTOCOL_RESP2 ? FATE_BEGINS : FATE_STAYS, value);
    }
}

/* ── delivery ────────────────────────────────────────────────────────────────────────────────── */

/* Returns the topic whose subscribers get the event, or NULL.  Matching patterns are found
 * separately, by pattern_next. */
static const struct topic *topic_of(const struct push *push, const struct event *event)
{
    switch (event->kind) {
    case EVENT_MESSAGE:
        return topics_find(&push->topics, TOPIC_CHANNEL, event->name);
    case EVENT_SHARD_MESSAGE:
        return topics_find(&push->topics, TOPIC_SHARD_CHANNEL, event->name);
    case EVENT_CHANGE:
    case EVENT_FLUSH:
        return topics_next(&push->topics, TOPIC_TRACKING, NULL);
    case EVENT_MONITOR:
        return topics_next(&push->topics, TOPIC_MONITOR, NULL);
    case EVENT_WRITER:
    case EVENT_READ:
    case EVENT_INVALIDATION:
    case EVENT_BROKEN:
    case EVENT_GAP:
        return NULL;
    }
    UNREACHABLE();
}

/* Returns the next pattern after `at` that matches the message's channel, or NULL.  Patterns are
 * short enough that the match is always decided. */
static const struct topic *pattern_next(const struct push *push, const struct event *event,
                                        const struct topic *at)
{
    if (event->kind != EVENT_MESSAGE) {
        return NULL;
    }
    do {
        at = topics_next(&push->topics, TOPIC_PATTERN, at);
    } while (at != NULL && !text_glob(topic_name(at), event->name, /* ignore_case= */ false));
    return at;
}

/* Returns the next channel or pattern after `at` whose subscribers may have missed keyspace events
 * (EVENT_GAP), or NULL. */
static const struct topic *gap_next(const struct push *push, const struct topic *at)
{
    enum topic_kind kind = at != NULL ? at->kind : TOPIC_CHANNEL;
    do {
        at = topics_next(&push->topics, kind, at);
        if (at == NULL && kind == TOPIC_CHANNEL) {
            kind = TOPIC_PATTERN;
            at = topics_next(&push->topics, kind, NULL);
        }
    } while (at != NULL && !key_messages_may_reach(topic_name(at), kind == TOPIC_PATTERN));
    return at;
}

static void gap_deliver(struct push *push)
{
    for (const struct topic *topic = NULL; (topic = gap_next(push, topic)) != NULL;) {
        for (const struct subscription *at = NULL; (at = topic_next(topic, at)) != NULL;) {
            push->gap_disconnects += at->serial <= push->horizon && conn_drop(at->subscriber->conn);
        }
    }
}

static void audience_add(struct audience *audience, const struct topic *topic)
{
    if (topic != NULL) {
        audience->count += topic->here + topic->elsewhere;
        for (uint32_t i = 0; i < topic->nodes; i++) {
            if (topic->counts[i] > 0) {
                node_set_add(&audience->nodes, i);
            }
        }
        audience->is_here |= topic->here > 0;
    }
}

struct audience push_audience(const struct push *push, const struct event *event)
{
    struct audience audience = { .count = 0 };
    audience_add(&audience, topic_of(push, event));
    for (const struct topic *at = NULL; (at = pattern_next(push, event, at)) != NULL;) {
        audience_add(&audience, at);
    }
    for (const struct topic *at = NULL;
         event->kind == EVENT_GAP && (at = gap_next(push, at)) != NULL;) {
        audience_add(&audience, at);
    }
    return audience;
}

struct message {
    const struct event *event;
    const struct topic *topic;
};

static void message_write(struct reply *reply, const void *what)
{
    const struct message *message = what;
    if (message->topic->kind == TOPIC_MONITOR) {
        monitor_write(reply, message->event->text);
        return;
    }
    if (topic_is_pattern(message->topic->kind)) {
        reply_push(reply, 4);
        reply_text(reply, "pmessage");
        reply_bulk(reply, topic_name(message->topic));
    } else {
        reply_push(reply, 3);
        reply_text(reply, message->topic->kind == TOPIC_SHARD_CHANNEL ? "smessage" : "message");
    }
    reply_bulk(reply, message->event->name);
    if (UNLIKELY(message->event->block != NULL)) {
        text_reply_block(reply, /* large= */ NULL, message->event->block, message->event->text);
    } else {
        reply_bulk(reply, message->event->text);
    }
}

/* Sends a long message, whose text is streamed from its shared block.  A subscriber whose pushes
 * are buffered until the outcome of its transaction is known gets a copy instead. */
static void send_long(const struct subscription *to, struct push_value *value)
{
    struct buffer bytes = { 0 };
    uint64_t broken = seals_broken;
    if (to->subscriber->tentative == NULL) {
        struct gap *gap = encode(to->subscriber->info->protocol, value, /* gaps= */ 1, &bytes);
        conn_push_with_gap(to->subscriber->conn, buffer_slice(&bytes), gap);
    } else {
        (void)encode(to->subscriber->info->protocol, value, /* gaps= */ 0, &bytes);
        tentative_keep(to->subscriber, to->fate, buffer_slice(&bytes));
    }
    if (UNLIKELY(seals_broken != broken)) {
        (void)conn_drop(to->subscriber->conn);
    }
    buffer_free(&bytes);
}

static bool is_left_to_another_node(const struct subscriber *to, const struct event *event)
{
    struct push_router *router = to->push->router;
    return push_is_per_node(to->push, to->conn) && router != NULL &&
           !router->reports(router, event);
}

static void deliver_to(const struct topic *topic, const struct event *event)
{
    struct message message = { event, topic };
    struct push_value value = { .write = message_write, .what = &message };
    for (const struct subscription *at = NULL; (at = topic_next(topic, at)) != NULL;) {
        if (at->serial > at->subscriber->push->horizon ||
            is_left_to_another_node(at->subscriber, event)) {
            continue;
        }
        if (UNLIKELY(event->block != NULL)) {
            send_long(at, &value);
        } else {
            send_by(at->subscriber, at->fate, &value);
        }
    }
}

static size_t forwarded_place(uint64_t origin, uint64_t seq)
{
    return (origin + seq) % PUSH_FORWARDED_MAX;
}

/* Returns the id of the local client that sent the write with this sender id (`origin`) and
 * sequence number, or 0 if it is unknown. */
static uint64_t client_of_write(const struct push_forwarded *table, uint64_t origin, uint64_t seq)
{
    const struct push_forwarded *sent = &table[forwarded_place(origin, seq)];
    return sent->origin == origin && sent->seq == seq ? sent->client : 0;
}

/* Returns the id of the local client that sent all the writes with sequence numbers from
 * writer.first to writer.last, or 0 if there is no single such client. */
static uint64_t client_of_writer(const struct push *push, struct writer writer)
{
    if (writer.origin == ~push->id) {
        /* A local write without a sender id of its own has its client's id in place of a sequence
         * number. */
        return writer.first == writer.last ? writer.last : 0;
    }
    bool is_forwarded = client_of_write(push->forwarded, writer.origin, writer.last) != 0;
    const struct push_forwarded *table = is_forwarded ? push->forwarded : push->numbered;
    uint64_t stride = is_forwarded ? SESSION_SEQ_STRIDE : 1;
    uint64_t client = client_of_write(table, writer.origin, writer.last);
    for (uint64_t seq = writer.first; client != 0 && seq < writer.last; seq += stride) {
        client = client_of_write(table, writer.origin, seq) == client ? client : 0;
    }
    return client;
}

const char push_reserved_error[] =
    "ERR this channel is reserved for the events of Sentinel, which only nodes publish";

bool push_is_reserved(struct slice channel)
{
    static const char *const events[] = {
        "switch-master",
        "reset-master",
        "reboot",
        "sdown",
        "odown",
        "slave",
        "replica",
        "sentinel",
        "dup-sentinel",
        "monitor",
        "new-epoch",
        "tilt",
        "try-failover",
        "elected-leader",
        "failover-end",
        "failover-end-for-timeout",
        "promoted-slave",
        "selected-slave",
        "convert-to-slave",
        "fix-slave-config",
        "slave-reconf-done",
        "replica-reconf-done",
        "role-change",
    };
    if (LIKELY(channel.size == 0 || (channel.data[0] != '+' && channel.data[0] != '-'))) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_COUNT(events); i++) {
        if (slice_equal_nocase(slice_make(channel.data + 1, channel.size - 1), events[i])) {
            return true;
        }
    }
    return false;
}

void push_sentinel_event(struct push *push, const struct event *event, bool on_all_ports,
                         bool (*is_for)(const struct conn *conn))
{
    static const enum topic_kind kinds[] = { TOPIC_SENTINEL_CHANNEL, TOPIC_SENTINEL_PATTERN,
                                             TOPIC_CHANNEL, TOPIC_PATTERN };
    for (size_t i = 0; i < (on_all_ports ? ARRAY_COUNT(kinds) : 2); i++) {
        bool is_pattern = topic_is_pattern(kinds[i]);
        const struct topic *topic = is_pattern ? topics_next(&push->topics, kinds[i], NULL)
                                               : topics_find(&push->topics, kinds[i], event->name);
        for (; topic != NULL;
             topic = is_pattern ? topics_next(&push->topics, kinds[i], topic) : NULL) {
            if (is_pattern &&
                !text_glob(topic_name(topic), event->name, /* ignore_case= */ false)) {
                continue;
            }
            struct message message = { event, topic };
            struct push_value value = { .write = message_write, .what = &message };
            for (const struct subscription *at = NULL; (at = topic_next(topic, at)) != NULL;) {
                if (is_for(at->subscriber->conn)) {
                    send_by(at->subscriber, at->fate, &value);
                }
            }
        }
    }
}

void push_deliver(struct push *push, const struct event *event)
{
    if (event->kind == EVENT_MESSAGE && push_is_reserved(event->name)) {
        /* The message is dropped here, because a node of an earlier release still relays what its
         * clients publish on Sentinel channels. */
        return;
    }
    const struct topic *topic = topic_of(push, event);
    if (event->kind == EVENT_CHANGE) {
        tracking_changed(push, event->name);
    } else if (event->kind == EVENT_FLUSH) {
        push->is_flushed = true;
    } else if (event->kind == EVENT_WRITER) {
        push->writer = client_of_writer(push, event_writer(event));
    } else if (event->kind == EVENT_GAP) {
        gap_deliver(push);
    } else if (event->kind >= EVENT_READ) {
        tracking_receive(push, event);
    } else if (topic != NULL) {
        deliver_to(topic, event);
    }
    for (const struct topic *at = NULL; (at = pattern_next(push, event, at)) != NULL;) {
        deliver_to(at, event);
    }
}

void push_deliver_all(struct push *push, struct slice events, struct kv_block *block)
{
    for (struct event event; event_next(&events, &event);) {
        event.block = event_is_long(&event) ? block : NULL;
        push_deliver(push, &event);
    }
    push->writer = 0;
}

void push_deliver_up_to(struct push *push, struct slice events, struct kv_block *block,
                        uint64_t horizon)
{
    push->horizon = horizon;
    push_deliver_all(push, events, block);
    push->horizon = UINT64_MAX;
}

bool push_has_subscribers(const struct push *push)
{
    const struct topics_count *counts = push->topics.counts;
    return counts[TOPIC_CHANNEL].subscriptions + counts[TOPIC_SHARD_CHANNEL].subscriptions +
               counts[TOPIC_PATTERN].subscriptions >
           0;
}

static void soon_flush(struct push *push)
{
    struct slice events = buffer_slice(&push->postbox.soon);
    for (struct event event; event_next(&events, &event);) {
        if (push->router != NULL) {
            push->router->on_soon(push->router, &event);
        } else {
            push_deliver(push, &event);
        }
    }
    push->postbox.soon_sent += push->postbox.soon.size;
    push->postbox.soon.size = 0;
}

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

static bool has_message(struct slice events)
{
    for (struct event event; event_next(&events, &event);) {
        if (event_is_message(&event)) {
            return true;
        }
    }
    return false;
}

/* Copies the long pub/sub messages from their shared block into the queue of ordinary events, for a
 * log record that also has other messages.  If they are corrupt, all subscribers are
 * disconnected. */
static void join_long_messages(struct push *push)
{
    struct kv_block *block = push->long_messages;
    uint64_t broken = seals_broken;
    kv_block_check(block, 0, block->size);
    if (seals_broken == broken) {
        buffer_append_slice(&push->postbox.events, kv_block_text(block));
    }
    push->gap_disconnects +=
        seals_broken == broken ? 0 : push_disconnect_all(push, /* is_cut_off= */ false);
    kv_block_unref(block);
    push->long_messages = NULL;
}

/* Verifies the checksums of a block of events, except those of the long texts.  Returns false if a
 * checksum fails. */
static bool check_all_but_long_texts(const struct kv_block *block)
{
    uint64_t broken = seals_broken;
    struct slice left = kv_block_text(block);
    size_t from = 0;
    for (struct event event; event_next(&left, &event);) {
        if (event_is_long(&event)) {
            kv_block_check(block, from, (size_t)(event.text.data - block->bytes) - from);
            from = block->size - left.size;
        }
    }
    kv_block_check(block, from, block->size - from);
    return seals_broken == broken;
}

static void on_messages(void *context, struct slice messages, struct kv_block *block)
{
    struct push *push = context;
    if (UNLIKELY(push->long_messages != NULL)) {
        join_long_messages(push);
    }
    if (UNLIKELY(block != NULL)) {
        push->long_messages = check_all_but_long_texts(block) ? kv_block_share(block) : NULL;
    } else if (UNLIKELY(messages.size > ENTRY_BYTES_MAX)) {
        push->long_messages = kv_block_new(messages);
    } else {
        buffer_append_slice(&push->postbox.events, messages);
    }
}

static void on_change(void *context, const struct key_change *change)
{
    struct push *push = context;
    if (change->kind == CHANGE_REPLACED) {
        push->is_flushed = true;
        if (push->router != NULL) {
            push->router->on_skipped(push->router, change->partition);
        }
    } else if (push->topics.counts[TOPIC_TRACKING].topics == 0) {
        return;
    } else if (change->kind == CHANGE_FLUSHED) {
        event_append(&push->postbox.events, &(struct event){ .kind = EVENT_FLUSH });
    } else {
        event_append(&push->postbox.events,
                     &(struct event){ .kind = EVENT_CHANGE, .name = database_bare(change->key) });
    }
}

static bool has_noloop(struct conn *conn)
{
    const struct subscriber *subscriber = conn != NULL ? conn_info(conn)->subscriber : NULL;
    return subscriber != NULL && subscriber->counts[TOPIC_NOLOOP] > 0;
}

static void note_write(struct push_forwarded *table, struct conn *conn, uint64_t origin,
                       uint64_t seq)
{
    if (has_noloop(conn)) {
        table[forwarded_place(origin, seq)] =
            (struct push_forwarded){ origin, seq, conn_info(conn)->id };
    }
}

void push_note_forwarded(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq)
{
    note_write(push->forwarded, conn, origin, seq);
}

void push_note_numbered(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq)
{
    note_write(push->numbered, conn, origin, seq);
}

struct writer push_writer(const struct push *push, struct conn *conn, uint64_t origin, uint64_t seq)
{
    if (push == NULL || LIKELY(push->topics.counts[TOPIC_NOLOOP].topics == 0)) {
        return (struct writer){ 0 };
    }
    if (has_noloop(conn)) {
        return (struct writer){ ~push->id, conn_info(conn)->id, conn_info(conn)->id };
    }
    return conn == NULL && origin != 0 ? (struct writer){ origin, seq, seq } : (struct writer){ 0 };
}

/* Records the writing client only for a log entry that holds a command.  An entry with a write set
 * (effects) may come from several clients, and names them itself. */
void push_entry_by(struct push *push, const struct entry *entry, struct conn *conn)
{
    uint64_t origin = (entry->flags & ENTRY_HAS_ORIGIN) != 0 ? entry->origin_node : 0;
    struct writer writer = push_writer(push, conn, origin, entry->origin_seq);
    if (writer.origin != 0 && entry->kind == ENTRY_COMMAND) {
        event_append_writer(&push->postbox.events, writer);
    }
}

void push_entry_events(struct push *push, uint32_t partition, uint64_t index)
{
    struct slice events = buffer_slice(&push->postbox.events);
    if (UNLIKELY(push->long_messages != NULL) && has_message(events)) {
        join_long_messages(push);
        events = buffer_slice(&push->postbox.events);
    }
    struct kv_block *block = push->long_messages;
    if (push->router != NULL) {
        push->router->on_applied(push->router, partition, index, events, block);
    } else {
        push_deliver_all(push, events, /* block= */ NULL);
        if (UNLIKELY(block != NULL)) {
            push_deliver_all(push, kv_block_text(block), block);
        }
    }
    if (UNLIKELY(block != NULL)) {
        kv_block_unref(block);
        push->long_messages = NULL;
    }
    push->postbox.events.size = 0;
    push->postbox.has_gap = false;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct push *push_new(struct keyspace *keyspace, struct server *server)
{
    struct push *push = mem_zalloc(sizeof(*push));
    push->keyspace = keyspace;
    push->server = server;
    push->horizon = UINT64_MAX;
    push->listener = (struct change_listener){ .on_change = on_change,
                                               .on_messages = on_messages,
                                               .context = push };
    topics_init(&push->topics, keyspace->hash_seed);
    list_init(&push->subscribers);
    server_options(server)->on_subscriber_gone = subscriber_gone;
    keyspace->push = push;
    keyspace->postbox = &push->postbox;
    return push;
}

void push_free(struct push *push)
{
    if (push == NULL) {
        return;
    }
    while (!list_is_empty(&push->subscribers)) {
        subscriber_gone(OWNER_OF(push->subscribers.next, struct subscriber, of_push));
    }
    changes_unlisten(&push->keyspace->changes, &push->listener);
    push->keyspace->push = NULL;
    push->keyspace->postbox = NULL;
    topics_deinit(&push->topics);
    buffer_free(&push->postbox.events);
    buffer_free(&push->postbox.soon);
    for (uint32_t i = 0; i < ARRAY_COUNT(push->encoded); i++) {
        buffer_free(&push->encoded[i]);
    }
    mem_free(push);
}

void push_refresh(struct push *push)
{
    /* The topics of the Sentinel port are not counted, because no write concerns their
     * subscribers. */
    bool has_topics =
        push->topics.by_name.count > push->topics.counts[TOPIC_SENTINEL_CHANNEL].topics +
                                         push->topics.counts[TOPIC_SENTINEL_PATTERN].topics;
    push->postbox.is_in_use =
        has_topics || !list_is_empty(&push->subscribers) || push->publishing > 0;
    /* Listening for changes of keys only starts here.  push_flush ends it, because a connection may
     * be closed in the middle of a log entry. */
    if ((has_topics || push->keeps_listening) && !push->postbox.is_listening) {
        changes_listen(&push->keyspace->changes, &push->listener);
        push->postbox.is_listening = push->has_unheard_entries = true;
    }
    /* The router is told only once there is a subscriber, because its messages would keep idle
     * links open. */
    if (has_topics && push->has_unheard_entries && push->router != NULL) {
        push->has_unheard_entries = false;
        push->router->on_listening(push->router);
    }
}

void push_keep_listening(struct push *push, bool is_on)
{
    push->keeps_listening = is_on;
    push_refresh(push);
}

static void scratch_trim(struct buffer *buffer)
{
    if (buffer->capacity > SCRATCH_BYTES_MAX) {
        buffer_free(buffer);
    }
}

void push_flush(struct push *push)
{
    if (LIKELY(!push->postbox.is_in_use && !push->postbox.is_listening)) {
        return;
    }
    soon_flush(push);
    tracking_flush(push);
    scratch_trim(&push->postbox.soon);
    scratch_trim(&push->postbox.events);
    for (uint32_t i = 0; i < ARRAY_COUNT(push->encoded); i++) {
        scratch_trim(&push->encoded[i]);
    }
    push_refresh(push);
    if (push->topics.by_name.count == 0 && !push->keeps_listening) {
        changes_unlisten(&push->keyspace->changes, &push->listener);
        push->postbox.is_listening = false;
    }
}
