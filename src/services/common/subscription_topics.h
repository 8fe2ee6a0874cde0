/*
 * subscription_topics.h — the table of subscriptions: which connections subscribe to which topics.
 *
 * A topic is anything that a connection can ask to be told about: a channel, a pattern, or a key
 * that it has read.  A topic exists while it has a subscriber, here or on another node.  For other
 * nodes only the number of subscribers is known.  Nodes are identified by their index in the
 * relay's table.
 *
 * Read next: push.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/hash_index.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/slice.h"

#include <stdint.h>

struct conn;
struct conn_info;
struct push;

/* The kinds of things that a connection can subscribe to.  The values below TOPIC_SHARED_KINDS are
 * sent between nodes, so never renumber them. */
enum topic_kind {
    TOPIC_CHANNEL,
    TOPIC_SHARD_CHANNEL,
    TOPIC_PATTERN,
    /* The single, nameless topic of MONITOR clients. */
    TOPIC_MONITOR,
    /* The single, nameless topic of clients with tracking on, which need all changes of keys. */
    TOPIC_TRACKING,
    /* The single, nameless topic of NOLOOP clients, which need to know who made each change. */
    TOPIC_NOLOOP,
    /* A key that a tracking client has read.  This kind and the later ones are not shared with
     * other nodes. */
    TOPIC_KEY,
    TOPIC_PREFIX,
    /* A connection that other nodes send tracking events to.  The topic's name is the connection's
     * u64 id. */
    TOPIC_CLIENT,
    /* A changed key that waits to be sent to BCAST clients.  Such a topic has no subscribers. */
    TOPIC_CHANGED_KEY,
    /* A channel on the Sentinel port, which no client's message reaches. */
    TOPIC_SENTINEL_CHANNEL,
    TOPIC_SENTINEL_PATTERN,
    TOPIC_KINDS,
    TOPIC_SHARED_KINDS = TOPIC_KEY,
};

static inline bool topic_is_pattern(enum topic_kind kind)
{
    return kind == TOPIC_PATTERN || kind == TOPIC_SENTINEL_PATTERN;
}

struct topic {
    struct hash_node node;
    /* The link in the list of all topics of this kind, which has the oldest first. */
    struct list of_kind;
    /* The subscriptions of this node's connections to the topic. */
    struct list subscriptions;
    /* The link in topics->changed.  It is in no list unless other nodes still have to be told of a
     * change. */
    struct list of_changed;
    /* The number of subscribers on each other node, owned by this struct.  It is NULL if no other
     * node ever had one. */
    uint32_t *counts;
    /* For TOPIC_CHANGED_KEY, the id of the local client that made all the changes, or 0. */
    uint64_t writer;
    /* The number of subscriptions on this node, and on all other nodes together. */
    uint32_t here, elsewhere;
    /* The length of the array `counts`. */
    uint32_t nodes;
    enum topic_kind kind;
    uint32_t size;
    char name[] COUNTED_BY(size);
};

enum tracking_flag {
    TRACKING_BCAST = 1 << 0,
    TRACKING_OPTIN = 1 << 1,
    TRACKING_OPTOUT = 1 << 2,
    TRACKING_NOLOOP = 1 << 3,
    /* CLIENT CACHING has overridden OPTIN or OPTOUT for the next command. */
    TRACKING_CACHING = 1 << 4,
    /* The connection that the client redirects its invalidations to is gone. */
    TRACKING_BROKEN = 1 << 5,
};

/* A connection that receives pushes: messages, invalidations or MONITOR lines. */
struct subscriber {
    struct push *push;
    struct conn *conn;
    struct conn_info *info;
    struct list of_push;
    struct list subscriptions[TOPIC_KINDS];
    uint32_t counts[TOPIC_KINDS];
    /* The client's tracking options, as bits of enum tracking_flag. */
    uint32_t tracking;
    /* The id of the client that gets this client's invalidations, or 0 if they are not
     * redirected. */
    uint64_t redirect_id;
    /* The subscriber on this node that gets this client's invalidations, or NULL.  This struct does
     * not own it. */
    struct subscriber *redirect;
    /* The number of local subscribers that redirect their invalidations to this subscriber. */
    uint32_t redirected;
    /* The push->id of the node that has the redirect target, if that is another node; otherwise
     * 0. */
    uint64_t redirect_node;
    /* The value of push->logical_time that identifies the last script that CLIENT CACHING NO
     * exempted from tracking. */
    uint64_t exempt_script;
    /* The subscription changes of a running transaction (subscriptions_inside_multi.h), owned by
     * this struct, or NULL if there are none. */
    struct tentative *tentative;
};

/* What happens to a subscription if the EXEC that its client has sent, whose outcome is not known
 * yet, runs (subscriptions_inside_multi.h). */
enum fate { FATE_STAYS, FATE_BEGINS, FATE_ENDS };

struct subscription {
    struct hash_node node;
    struct list of_topic, of_subscriber;
    struct topic *topic;
    struct subscriber *subscriber;
    /* Subscriptions are numbered from 1, in the order in which they begin. */
    uint64_t serial;
    enum fate fate;
};

struct topics {
    uint64_t seed;
    /* The serial of the newest subscription. */
    uint64_t serial;
    struct hash_index by_name, by_pair;
    struct list of_kind[TOPIC_KINDS];
    struct topics_count {
        /* The number of topics, including those that have subscribers only on other nodes. */
        uint64_t topics;
        /* The number of topics that have a subscriber on this node. */
        uint64_t topics_here;
        /* The number of subscriptions on this node. */
        uint64_t subscriptions;
        /* The memory that this node's subscriptions take, counting the topic and its name for
         * each. */
        uint64_t bytes;
    } counts[TOPIC_KINDS];
    /* The number of this node's clients for which subscriber_has_channels is true. */
    uint64_t subscribers;
    /* True if there are other nodes, which have to be told about subscriptions. */
    bool is_shared;
    /* The topics whose local subscriber count has changed and has not been sent to the other nodes
     * yet. */
    struct list changed;
};

void topics_init(struct topics *topics, uint64_t seed);
/* Frees all topics.  No subscription may be left. */
void topics_deinit(struct topics *topics);

static inline struct slice topic_name(const struct topic *topic)
{
    return slice_make(topic->name, topic->size);
}
struct topic *topics_find(const struct topics *topics, enum topic_kind kind, struct slice name);
/* Returns the topic, creating it if it does not exist.  topics_trim frees a topic that stays
 * unused. */
struct topic *topics_get(struct topics *topics, enum topic_kind kind, struct slice name);
/* Frees the topic unless it has subscribers, or other nodes have yet to be told that it has
 * none. */
void topics_trim(struct topics *topics, struct topic *topic);
/* Returns the topic of this kind that follows `after`, or the first if `after` is NULL.  Returns
 * NULL at the end. */
struct topic *topics_next(const struct topics *topics, enum topic_kind kind,
                          const struct topic *after);
/* Returns how many topics of this kind have a subscriber on any node. */
uint64_t topics_subscribed(const struct topics *topics, enum topic_kind kind);

/* Subscribes the subscriber to the named topic.  Does nothing if it is already subscribed. */
void topics_subscribe(struct topics *topics, struct subscriber *subscriber, enum topic_kind kind,
                      struct slice name);
struct subscription *topics_subscription(const struct topics *topics,
                                         const struct subscriber *subscriber, enum topic_kind kind,
                                         struct slice name);
/* Ends and frees the subscription.  This may also free its topic. */
void topics_unsubscribe(struct topics *topics, struct subscription *subscription);
void topics_unsubscribe_all(struct topics *topics, struct subscriber *subscriber,
                            enum topic_kind kind);
/* Returns the topic's subscription that follows `after`, or the first if `after` is NULL.  Returns
 * NULL at the end. */
struct subscription *topic_next(const struct topic *topic, const struct subscription *after);
struct subscription *subscriber_next(const struct subscriber *subscriber, enum topic_kind kind,
                                     const struct subscription *after);
/* Returns true if the subscriber has a subscription to a channel or pattern of any kind.
 * `subscriber` may be NULL. */
bool subscriber_has_channels(const struct subscriber *subscriber);

/* Returns true if CLIENT TRACKING is on for the subscriber, which may be NULL. */
static inline bool tracking_is_on(const struct subscriber *subscriber)
{
    return subscriber != NULL && subscriber->counts[TOPIC_TRACKING] > 0;
}

/* Returns the reply to CLIENT GETREDIR: the redirect target's id, 0 without redirection, or -1 if
 * tracking is off.  `subscriber` may be NULL. */
static inline int64_t tracking_redirect_id(const struct subscriber *subscriber)
{
    return tracking_is_on(subscriber) ? (int64_t)subscriber->redirect_id : -1;
}

/* Records that the other node `node` has `count` subscribers to the named topic. */
void topics_set_count(struct topics *topics, uint32_t node, enum topic_kind kind, struct slice name,
                      uint32_t count);
void topics_forget_node(struct topics *topics, uint32_t node);
/* Removes and returns the next topic whose subscriber count has to be sent to other nodes, or NULL.
 * Call topics_trim on it after use. */
struct topic *topics_take_changed(struct topics *topics);
