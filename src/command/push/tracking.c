/*
 * tracking.c — see tracking.h.  Order: redirection, invalidations, keys, prefixes.
 */
#include "command/push/tracking.h"

#include "base/mem.h"
#include "network/server/server.h"

enum { EVICTIONS_PER_TURN = 4096 }; /* after tracking-table-max-keys was lowered */

/* ── redirection ─────────────────────────────────────────────────────────────────────────────── */

void tracking_redirect(struct subscriber *subscriber, struct subscriber *to)
{
    struct subscriber *before = subscriber->redirect;
    subscriber->redirect = to;
    subscriber->redirect_id = to == NULL ? 0 : to->info->id;
    if (to != NULL) {
        to->redirected++;
    }
    if (before != NULL && --before->redirected == 0 && before != subscriber) {
        push_settle(before);
    }
}

void tracking_end(struct subscriber *subscriber)
{
    struct topics *topics = &subscriber->push->topics;
    tracking_redirect(subscriber, NULL);
    subscriber->tracking = 0;
    topics_unsubscribe_all(topics, subscriber, TOPIC_KEY);
    topics_unsubscribe_all(topics, subscriber, TOPIC_PREFIX);
    topics_unsubscribe_all(topics, subscriber, TOPIC_TRACKING);
}

void tracking_break_redirects(struct subscriber *gone)
{
    struct list *head = &gone->push->subscribers;
    for (struct list *at = head->next; at != head && gone->redirected > 0; at = at->next) {
        struct subscriber *subscriber = OWNER_OF(at, struct subscriber, of_push);
        if (subscriber->redirect == gone) {
            subscriber->redirect = NULL;
            gone->redirected--;
        }
    }
}

/* ── invalidations ───────────────────────────────────────────────────────────────────────────── */

struct invalidation {
    const struct slice *keys; /* NULL: all */
    uint32_t count;
};

static void invalidation_write(struct reply *reply, const void *what)
{
    const struct invalidation *invalidation = what;
    if (reply->protocol == PROTOCOL_RESP2) {
        reply_push(reply, 3);
        reply_text(reply, "message");
        reply_text(reply, "__redis__:invalidate");
    } else {
        reply_push(reply, 2);
        reply_text(reply, "invalidate");
    }
    if (invalidation->keys == NULL) {
        reply_null(reply);
        return;
    }
    reply_array(reply, invalidation->count);
    for (uint32_t i = 0; i < invalidation->count; i++) {
        reply_bulk(reply, invalidation->keys[i]);
    }
}

static void broken_write(struct reply *reply, const void *what)
{
    const struct subscriber *subscriber = what;
    reply_push(reply, 2);
    reply_text(reply, "tracking-redir-broken");
    reply_integer(reply, (int64_t)subscriber->redirect_id);
}

/* In RESP2 only a connection that subscribes to something expects what it has not asked for. */
static void invalidate(struct subscriber *subscriber, const struct slice *keys, uint32_t count)
{
    struct invalidation invalidation = { keys, count };
    struct push_value value = { .write = invalidation_write, .what = &invalidation };
    const struct subscriber *to = subscriber->redirect;
    if (to == NULL && subscriber->redirect_id != 0) {
        subscriber->tracking |= TRACKING_BROKEN;
        value = (struct push_value){ .write = broken_write, .what = subscriber };
    }
    bool is_subscribed = subscriber_has_channels(to);
    to = to != NULL ? to : subscriber;
    if (is_subscribed || to->info->protocol != PROTOCOL_RESP2) {
        push_send(to, &value);
    }
}

static bool is_spared(const struct subscriber *subscriber, uint64_t writer)
{
    return (subscriber->tracking & TRACKING_NOLOOP) != 0 && subscriber->info->id == writer;
}

/* ── keys ────────────────────────────────────────────────────────────────────────────────────── */

/* Tells all who have read the key, and forgets them.  Who is spared stays: a read that it has sent
 * behind its write was noted before that write was applied. */
static void key_invalidate(struct push *push, struct topic *topic, uint64_t writer)
{
    struct slice key = topic_name(topic);
    for (struct subscription *at = topic_next(topic, NULL), *next = NULL; at != NULL; at = next) {
        next = topic_next(topic, at);
        if (!is_spared(at->subscriber, writer)) {
            invalidate(at->subscriber, &key, 1);
            topics_unsubscribe(&push->topics, at);
        }
    }
}

/* Over the limits the keys that were read first go, as if they had changed. */
static void keys_evict(struct push *push, uint32_t count_max)
{
    const struct topics_count *keys = &push->topics.counts[TOPIC_KEY];
    for (uint32_t i = 0; i < count_max; i++) {
        bool are_many = push->tracked_keys_max != 0 && keys->topics > push->tracked_keys_max;
        if (!are_many && keys->bytes <= SUBSCRIPTIONS_BYTES_MAX) {
            return;
        }
        key_invalidate(push, topics_next(&push->topics, TOPIC_KEY, NULL), /* writer= */ 0);
    }
}

void tracking_note_read(struct subscriber *subscriber, const struct call *call)
{
    uint32_t flags = subscriber->tracking;
    bool is_exception = (flags & TRACKING_CACHING) != 0;
    if ((flags & TRACKING_BCAST) != 0 || ((flags & TRACKING_OPTIN) != 0 && !is_exception) ||
        ((flags & TRACKING_OPTOUT) != 0 && is_exception)) {
        return;
    }
    for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
        topics_subscribe(&subscriber->push->topics, subscriber, TOPIC_KEY,
                         database_bare(call->argv[walk.at]));
        subscriber->push->tracked_lately++;
    }
}

void tracking_note_write(struct subscriber *subscriber, const struct call *call)
{
    struct topics *topics = &subscriber->push->topics;
    if ((subscriber->tracking & TRACKING_NOLOOP) != 0) {
        return;
    }
    for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
        struct slice key = database_bare(call->argv[walk.at]);
        struct subscription *read = topics_subscription(topics, subscriber, TOPIC_KEY, key);
        if (read != NULL) {
            invalidate(subscriber, &key, 1);
            topics_unsubscribe(topics, read);
        }
    }
}

/* ── prefixes ────────────────────────────────────────────────────────────────────────────────── */

static bool has_prefix(struct slice key, const struct topic *prefix)
{
    return key.size >= prefix->size &&
           slice_equal(slice_make(key.data, prefix->size), topic_name(prefix));
}

void tracking_changed(struct push *push, struct slice key)
{
    struct topics *topics = &push->topics;
    struct topic *read = topics_find(topics, TOPIC_KEY, key);
    if (read != NULL) {
        key_invalidate(push, read, push->writer);
    }
    const struct topic *prefix = topics_next(topics, TOPIC_PREFIX, NULL);
    while (prefix != NULL && !has_prefix(key, prefix)) {
        prefix = topics_next(topics, TOPIC_PREFIX, prefix);
    }
    if (prefix != NULL) {
        uint64_t before = topics->counts[TOPIC_CHANGED_KEY].topics;
        struct topic *changed = topics_get(topics, TOPIC_CHANGED_KEY, key);
        bool is_first = topics->counts[TOPIC_CHANGED_KEY].topics > before;
        changed->writer = is_first || changed->writer == push->writer ? push->writer : 0;
    }
}

/* `keys` has room for all that have changed. */
static void broadcast_to(const struct subscription *to, struct slice *keys)
{
    const struct topics *topics = &to->subscriber->push->topics;
    uint32_t count = 0;
    for (const struct topic *at = NULL; (at = topics_next(topics, TOPIC_CHANGED_KEY, at));) {
        if (has_prefix(topic_name(at), to->topic) && !is_spared(to->subscriber, at->writer)) {
            keys[count++] = topic_name(at);
        }
    }
    if (count > 0) {
        invalidate(to->subscriber, keys, count);
    }
}

static void broadcast(struct topics *topics)
{
    struct slice *keys = mem_alloc(topics->counts[TOPIC_CHANGED_KEY].topics * sizeof(*keys));
    for (const struct topic *at = NULL; (at = topics_next(topics, TOPIC_PREFIX, at)) != NULL;) {
        for (const struct subscription *to = NULL; (to = topic_next(at, to)) != NULL;) {
            broadcast_to(to, keys);
        }
    }
    mem_free(keys);
    for (struct topic *at = NULL; (at = topics_next(topics, TOPIC_CHANGED_KEY, NULL)) != NULL;) {
        topics_trim(topics, at);
    }
}

void tracking_flush(struct push *push)
{
    struct topics *topics = &push->topics;
    if (topics->counts[TOPIC_CHANGED_KEY].topics > 0) {
        broadcast(topics);
    }
    const struct topic *all = push->is_flushed ? topics_next(topics, TOPIC_TRACKING, NULL) : NULL;
    for (const struct subscription *at = NULL; all != NULL && (at = topic_next(all, at));) {
        topics_unsubscribe_all(topics, at->subscriber, TOPIC_KEY);
        invalidate(at->subscriber, NULL, 0);
    }
    push->is_flushed = false;
    keys_evict(push, push->tracked_lately + EVICTIONS_PER_TURN);
    push->tracked_lately = 0;
}
