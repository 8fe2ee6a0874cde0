/*
 * subscription_topics.c — see subscription_topics.h.  The sections are: topics, subscriptions, and
 * other nodes.
 */
#include "services/common/subscription_topics.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"

/* ── topics ──────────────────────────────────────────────────────────────────────────────────── */

void topics_init(struct topics *topics, uint64_t seed)
{
    *topics = (struct topics){ .seed = seed };
    list_init(&topics->changed);
    for (uint32_t kind = 0; kind < TOPIC_KINDS; kind++) {
        list_init(&topics->of_kind[kind]);
    }
}

static void topic_free(struct topics *topics, struct topic *topic)
{
    hash_index_remove(&topics->by_name, &topic->node);
    list_remove(&topic->of_kind);
    topics->counts[topic->kind].topics--;
    mem_free(topic->counts);
    mem_free(topic);
}

void topics_deinit(struct topics *topics)
{
    ASSERT(topics->by_pair.count == 0);
    for (enum topic_kind kind = 0; kind < TOPIC_KINDS; kind++) {
        for (struct topic *topic = NULL; (topic = topics_next(topics, kind, NULL)) != NULL;) {
            topic_free(topics, topic);
        }
    }
    hash_index_deinit(&topics->by_name);
    hash_index_deinit(&topics->by_pair);
}

static uint64_t name_hash(const struct topics *topics, enum topic_kind kind, struct slice name)
{
    return hash_key(name, topics->seed + kind);
}

struct topic *topics_find(const struct topics *topics, enum topic_kind kind, struct slice name)
{
    if (topics->counts[kind].topics == 0) {
        return NULL;
    }
    uint64_t hash = name_hash(topics, kind, name);
    for (struct hash_node *at = hash_index_chain(&topics->by_name, hash); at != NULL;
         at = at->next) {
        struct topic *topic = OWNER_OF(at, struct topic, node);
        if (at->hash == hash && topic->kind == kind && slice_equal(topic_name(topic), name)) {
            return topic;
        }
    }
    return NULL;
}

struct topic *topics_get(struct topics *topics, enum topic_kind kind, struct slice name)
{
    struct topic *topic = topics_find(topics, kind, name);
    if (topic != NULL) {
        return topic;
    }
    topic = mem_zalloc(sizeof(*topic) + name.size);
    topic->node.hash = name_hash(topics, kind, name);
    topic->kind = kind;
    topic->size = (uint32_t)name.size;
    slice_copy(topic->name, name);
    list_init(&topic->subscriptions);
    list_init(&topic->of_changed);
    list_push(&topics->of_kind[kind], &topic->of_kind);
    hash_index_add(&topics->by_name, &topic->node);
    topics->counts[kind].topics++;
    return topic;
}

void topics_trim(struct topics *topics, struct topic *topic)
{
    if (topic->here == 0 && topic->elsewhere == 0 && list_is_empty(&topic->of_changed)) {
        topic_free(topics, topic);
    }
}

struct topic *topics_next(const struct topics *topics, enum topic_kind kind,
                          const struct topic *after)
{
    const struct list *head = &topics->of_kind[kind];
    struct list *next = after == NULL ? head->next : after->of_kind.next;
    return next == head ? NULL : OWNER_OF(next, struct topic, of_kind);
}

uint64_t topics_subscribed(const struct topics *topics, enum topic_kind kind)
{
    uint64_t count = topics->counts[kind].topics;
    for (struct list *at = topics->changed.next; at != &topics->changed; at = at->next) {
        const struct topic *topic = OWNER_OF(at, struct topic, of_changed);
        count -= topic->kind == kind && topic->here == 0 && topic->elsewhere == 0;
    }
    return count;
}

/* ── subscriptions ───────────────────────────────────────────────────────────────────────────── */

static uint64_t pair_hash(const struct topic *topic, const struct subscriber *subscriber)
{
    uintptr_t address = (uintptr_t)subscriber;
    return hash_bytes(&address, sizeof(address), topic->node.hash);
}

static struct subscription *pair_find(const struct topics *topics, const struct topic *topic,
                                      const struct subscriber *subscriber)
{
    struct hash_node *at = hash_index_chain(&topics->by_pair, pair_hash(topic, subscriber));
    for (; at != NULL; at = at->next) {
        struct subscription *subscription = OWNER_OF(at, struct subscription, node);
        if (subscription->topic == topic && subscription->subscriber == subscriber) {
            return subscription;
        }
    }
    return NULL;
}

struct subscription *topics_subscription(const struct topics *topics,
                                         const struct subscriber *subscriber, enum topic_kind kind,
                                         struct slice name)
{
    const struct topic *topic = topics_find(topics, kind, name);
    return topic == NULL ? NULL : pair_find(topics, topic, subscriber);
}

static size_t subscription_bytes(const struct topic *topic)
{
    return sizeof(struct subscription) + sizeof(*topic) + topic->size;
}

static void note_changed(struct topics *topics, struct topic *topic)
{
    if (topics->is_shared && topic->kind < TOPIC_SHARED_KINDS &&
        list_is_empty(&topic->of_changed)) {
        list_push(&topics->changed, &topic->of_changed);
    }
}

void topics_subscribe(struct topics *topics, struct subscriber *subscriber, enum topic_kind kind,
                      struct slice name)
{
    struct topic *topic = topics_get(topics, kind, name);
    if (pair_find(topics, topic, subscriber) != NULL) {
        return;
    }
    struct subscription *subscription = mem_alloc(sizeof(*subscription));
    subscription->node.hash = pair_hash(topic, subscriber);
    subscription->topic = topic;
    subscription->subscriber = subscriber;
    subscription->serial = ++topics->serial;
    subscription->fate = FATE_STAYS;
    hash_index_add(&topics->by_pair, &subscription->node);
    list_push(&topic->subscriptions, &subscription->of_topic);
    list_push(&subscriber->subscriptions[kind], &subscription->of_subscriber);
    topic->here++;
    topics->counts[topic->kind].topics_here += topic->here == 1;
    topics->subscribers -= subscriber_has_channels(subscriber);
    subscriber->counts[kind]++;
    topics->subscribers += subscriber_has_channels(subscriber);
    topics->counts[kind].subscriptions++;
    topics->counts[kind].bytes += subscription_bytes(topic);
    note_changed(topics, topic);
}

void topics_unsubscribe(struct topics *topics, struct subscription *subscription)
{
    struct topic *topic = subscription->topic;
    hash_index_remove(&topics->by_pair, &subscription->node);
    list_remove(&subscription->of_topic);
    list_remove(&subscription->of_subscriber);
    topic->here--;
    topics->counts[topic->kind].topics_here -= topic->here == 0;
    topics->subscribers -= subscriber_has_channels(subscription->subscriber);
    subscription->subscriber->counts[topic->kind]--;
    topics->subscribers += subscriber_has_channels(subscription->subscriber);
    topics->counts[topic->kind].subscriptions--;
    topics->counts[topic->kind].bytes -= subscription_bytes(topic);
    mem_free(subscription);
    note_changed(topics, topic);
    topics_trim(topics, topic);
}

void topics_unsubscribe_all(struct topics *topics, struct subscriber *subscriber,
                            enum topic_kind kind)
{
    for (struct subscription *at = NULL; (at = subscriber_next(subscriber, kind, NULL)) != NULL;) {
        topics_unsubscribe(topics, at);
    }
}

struct subscription *topic_next(const struct topic *topic, const struct subscription *after)
{
    const struct list *head = &topic->subscriptions;
    struct list *next = after == NULL ? head->next : after->of_topic.next;
    return next == head ? NULL : OWNER_OF(next, struct subscription, of_topic);
}

struct subscription *subscriber_next(const struct subscriber *subscriber, enum topic_kind kind,
                                     const struct subscription *after)
{
    const struct list *head = &subscriber->subscriptions[kind];
    struct list *next = after == NULL ? head->next : after->of_subscriber.next;
    return next == head ? NULL : OWNER_OF(next, struct subscription, of_subscriber);
}

bool subscriber_has_channels(const struct subscriber *subscriber)
{
    return subscriber != NULL &&
           (subscriber->counts[TOPIC_CHANNEL] > 0 || subscriber->counts[TOPIC_SHARD_CHANNEL] > 0 ||
            subscriber->counts[TOPIC_PATTERN] > 0 ||
            subscriber->counts[TOPIC_SENTINEL_CHANNEL] > 0 ||
            subscriber->counts[TOPIC_SENTINEL_PATTERN] > 0);
}

/* ── other nodes ─────────────────────────────────────────────────────────────────────────────── */

static void count_set(struct topics *topics, struct topic *topic, uint32_t node, uint32_t count)
{
    ASSERT(node < PUSH_NODES_MAX);
    if (node >= topic->nodes) {
        topic->counts = mem_realloc(topic->counts, (node + 1) * sizeof(topic->counts[0]));
        memset(topic->counts + topic->nodes, 0,
               (node + 1 - topic->nodes) * sizeof(topic->counts[0]));
        topic->nodes = node + 1;
    }
    topic->elsewhere += count - topic->counts[node];
    topic->counts[node] = count;
    topics_trim(topics, topic);
}

void topics_set_count(struct topics *topics, uint32_t node, enum topic_kind kind, struct slice name,
                      uint32_t count)
{
    count_set(topics, topics_get(topics, kind, name), node, count);
}

void topics_forget_node(struct topics *topics, uint32_t node)
{
    for (enum topic_kind kind = 0; kind < TOPIC_SHARED_KINDS; kind++) {
        struct topic *next = topics_next(topics, kind, NULL);
        while (next != NULL) {
            struct topic *topic = next;
            next = topics_next(topics, kind, topic);
            if (node < topic->nodes && topic->counts[node] > 0) {
                count_set(topics, topic, node, 0);
            }
        }
    }
}

struct topic *topics_take_changed(struct topics *topics)
{
    if (list_is_empty(&topics->changed)) {
        return NULL;
    }
    struct topic *topic = OWNER_OF(topics->changed.next, struct topic, of_changed);
    list_remove(&topic->of_changed);
    return topic;
}
