/*
 * client_subscriptions.c — see client_subscriptions.h.
 */
#include "client/client.h"

#include "base/compiler.h"
#include "base/mem.h"

enum { PING_MS = 2000, RENEW_PAUSE_MS = 200 };

void client_subscriptions_free(struct client_subscriptions *listening)
{
    for (uint32_t i = 0; i < listening->count; i++) {
        buffer_free(&listening->list[i].name);
    }
    mem_free(listening->list);
    *listening = (struct client_subscriptions){ .count = 0 };
}

void minidb_on_message(struct minidb *db, minidb_heard *heard, void *context)
{
    db->listening.heard = heard;
    db->listening.context = context;
}

static void tell(struct client_subscriptions *listening, const struct minidb_message *message)
{
    listening->told++;
    if (listening->heard != NULL) {
        listening->heard(listening->context, message);
    }
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

/* Queues a command with the optional argument `name`.  It is queued as a read, because these
 * commands are safe to resend. */
static void ask(struct minidb *db, const char *command, const struct slice *name, minidb_done *done,
                void *context)
{
    struct minidb_text words[2] = { { command, strlen(command) } };
    if (name != NULL) {
        words[1] = (struct minidb_text){ name->data, name->size };
    }
    struct minidb_request request = {
        .words = words,
        .count = name != NULL ? 2 : 1,
        .way = MINIDB_READ,
        .done = done,
        .context = context,
    };
    minidb_send_request(db, &request);
}

void client_subscriptions_ask(struct minidb *db, enum minidb_topic topic, struct slice name,
                              minidb_done *done, void *context)
{
    db->link.takes_pushes = true;
    if (topic == MINIDB_MONITOR) {
        db->listening.is_monitor = true;
        ask(db, "MONITOR", NULL, done, context);
    } else if (topic == MINIDB_PATTERN) {
        ask(db, "PSUBSCRIBE", &name, done, context);
    } else {
        ask(db, topic == MINIDB_SHARD_CHANNEL ? "SSUBSCRIBE" : "SUBSCRIBE", &name, done, context);
    }
}

/* Returns the index of the subscription in the list, or listening->count if it is not there. */
static uint32_t find(const struct client_subscriptions *listening, enum minidb_topic topic,
                     struct slice name)
{
    uint32_t at = 0;
    while (at < listening->count &&
           (listening->list[at].topic != topic ||
            (topic != MINIDB_MONITOR &&
             !slice_equal(buffer_slice(&listening->list[at].name), name)))) {
        at++;
    }
    return at;
}

void client_subscriptions_keep(struct client_subscriptions *listening, enum minidb_topic topic,
                               struct slice name)
{
    if (find(listening, topic, name) == listening->count) {
        listening->list =
            mem_realloc(listening->list, (listening->count + 1) * sizeof(listening->list[0]));
        struct client_subscription *added = &listening->list[listening->count++];
        *added = (struct client_subscription){ .topic = topic };
        buffer_append_slice(&added->name, name);
    }
}

void minidb_unsubscribe(struct minidb *db, enum minidb_topic topic, const char *name, size_t size)
{
    struct client_subscriptions *listening = &db->listening;
    struct slice text = slice_make(name, size);
    uint32_t at = find(listening, topic, text);
    if (at == listening->count) {
        return;
    }
    buffer_free(&listening->list[at].name);
    listening->list[at] = listening->list[--listening->count];
    listening->is_lost &= listening->count > 0;
    if (topic == MINIDB_MONITOR) {
        /* The client reconnects, because that is how it ends MONITOR. */
        db->is_leaving = db->state == CLIENT_SERVED;
    } else if (topic == MINIDB_PATTERN) {
        ask(db, "PUNSUBSCRIBE", &text, NULL, NULL);
    } else {
        ask(db, topic == MINIDB_SHARD_CHANNEL ? "SUNSUBSCRIBE" : "UNSUBSCRIBE", &text, NULL, NULL);
    }
}

/* ── messages ────────────────────────────────────────────────────────────────────────────────── */

static struct minidb_text text_at(const struct cli_reply *reply, uint32_t node)
{
    struct slice text = cli_text(reply, node);
    return (struct minidb_text){ text.data, text.size };
}

/* Returns true if the reply is a line of MONITOR output, such as: 1766727200.000001 [0
 * 127.0.0.1:50000] "get" "k" */
static bool is_monitor_line(const struct cli_reply *reply)
{
    struct slice text = cli_text(reply, 0);
    return reply->nodes[0].kind == CLI_STATUS && text.size > 0 && text.data[0] >= '0' &&
           text.data[0] <= '9' && memmem(text.data, text.size, " [", 2) != NULL;
}

bool client_subscriptions_take(struct minidb *db, const struct cli_reply *reply)
{
    struct minidb_message message = { MINIDB_MESSAGE, { "", 0 }, { "", 0 }, { "", 0 } };
    if (UNLIKELY(db->listening.is_monitor) && is_monitor_line(reply)) {
        message.text = text_at(reply, 0);
        tell(&db->listening, &message);
        return true;
    }
    if (LIKELY(reply->nodes[0].kind != CLI_PUSH)) {
        return false;
    }
    struct slice kind = reply->count > 1 ? cli_text(reply, 1) : slice_from("");
    if (memmem(kind.data, kind.size, "subscribe", strlen("subscribe")) != NULL) {
        /* A confirmation is dropped if no request is in flight, because Redis sends an unrequested
         * one when a shard channel's slot moves. */
        return !client_queue_is_waiting(&db->queue);
    }
    if (reply->count >= 4 && memmem(kind.data, kind.size, "message", strlen("message")) != NULL) {
        message.pattern = reply->count > 4 ? text_at(reply, 2) : message.pattern;
        message.channel = text_at(reply, reply->count - 2);
        message.text = text_at(reply, reply->count - 1);
        tell(&db->listening, &message);
    }
    return true;
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

static void tell_news(struct client_subscriptions *listening, enum minidb_news news,
                      const char *text)
{
    struct minidb_message message = { news, { "", 0 }, { "", 0 }, { text, strlen(text) } };
    listening->is_lost = news == MINIDB_LOST;
    tell(listening, &message);
}

void client_subscriptions_lost(struct minidb *db)
{
    struct client_subscriptions *listening = &db->listening;
    listening->is_due = listening->count > 0;
    if (listening->count > 0 && !listening->is_lost) {
        tell_news(listening, MINIDB_LOST, db->last_error);
    }
}

static void renewed(void *context, enum minidb_outcome outcome, const struct minidb_reply *reply)
{
    struct minidb *db = context;
    struct client_subscriptions *listening = &db->listening;
    (void)reply;
    listening->renewing--;
    if (outcome != MINIDB_DONE) {
        listening->is_due = true;
        listening->due_ms = client_now_ms() + RENEW_PAUSE_MS;
    } else if (listening->renewing == 0 && !listening->is_due && listening->is_lost) {
        tell_news(listening, MINIDB_RESUMED, db->node);
    }
}

uint64_t client_subscriptions_due_ms(const struct minidb *db)
{
    const struct client_subscriptions *listening = &db->listening;
    if (LIKELY(listening->count == 0) || listening->renewing > 0) {
        return UINT64_MAX;
    }
    if (listening->is_due) {
        return listening->due_ms;
    }
    return db->queue.pending == 0 && client_queue_is_empty(&db->queue) ? db->heard_ms + PING_MS
                                                                       : UINT64_MAX;
}

void client_subscriptions_step(struct minidb *db, uint64_t now_ms)
{
    struct client_subscriptions *listening = &db->listening;
    if (LIKELY(now_ms < client_subscriptions_due_ms(db))) {
        return;
    }
    if (!listening->is_due) {
        ask(db, "PING", NULL, NULL, NULL);
        return;
    }
    listening->is_due = false;
    listening->renewing = listening->count;
    for (uint32_t i = 0; i < listening->count; i++) {
        client_subscriptions_ask(db, listening->list[i].topic,
                                 buffer_slice(&listening->list[i].name), renewed, db);
    }
}
