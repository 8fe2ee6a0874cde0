/*
 * topics.h — who subscribes to what.
 *
 * A topic is whatever a connection can ask to be told about: a channel, a pattern, a key that it
 * has read.  It exists while somebody subscribes to it, here or on another node.  Of other nodes
 * only the number of subscribers is known; they are meant by their position in the relay's table.
 *
 * Read next: push.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/slice.h"

#include <stdint.h>

struct conn;
struct conn_info;
struct push;

/* Those that other nodes are told of stand in frames: never renumber. */
enum topic_kind {
    TOPIC_CHANNEL,
    TOPIC_SHARD_CHANNEL,
    TOPIC_PATTERN,
    TOPIC_MONITOR,  /* has no name */
    TOPIC_TRACKING, /* likewise: all changes of keys */
    TOPIC_NOLOOP,   /* likewise: who makes them */
    TOPIC_KEY,      /* from here on they are this node's alone */
    TOPIC_PREFIX,
    TOPIC_CLIENT,           /* the u64 id of a connection that other nodes tell things */
    TOPIC_CHANGED_KEY,      /* has no subscribers: it waits to be broadcast */
    TOPIC_SENTINEL_CHANNEL, /* of the Sentinel port, which no client's message reaches */
    TOPIC_SENTINEL_PATTERN,
    TOPIC_KINDS,
    TOPIC_SHARED_KINDS = TOPIC_KEY,
};

static inline bool topic_is_pattern(enum topic_kind kind)
{
    return kind == TOPIC_PATTERN || kind == TOPIC_SENTINEL_PATTERN;
}

struct hash_node {
    struct hash_node *next;
    uint64_t hash;
};

struct hash_index {
    struct hash_node **buckets; /* owned */
    size_t capacity, count;
};

struct topic {
    struct hash_node node;
    struct list of_kind;       /* the oldest first */
    struct list subscriptions; /* of this node */
    struct list of_changed;    /* in topics->changed, or in no list */
    uint32_t *counts;          /* owned, by node; NULL: no other node ever had one */
    uint64_t writer;           /* TOPIC_CHANGED_KEY: as push->writer */
    uint32_t here, elsewhere;  /* subscriptions */
    uint32_t nodes;            /* places in `counts` */
    enum topic_kind kind;
    uint32_t size;
    char name[];
};

enum tracking_flag {
    TRACKING_BCAST = 1 << 0,
    TRACKING_OPTIN = 1 << 1,
    TRACKING_OPTOUT = 1 << 2,
    TRACKING_NOLOOP = 1 << 3,
    TRACKING_CACHING = 1 << 4, /* CLIENT CACHING has made an exception of the next command */
    TRACKING_BROKEN = 1 << 5,  /* the connection that it redirects to is gone */
};

/* A connection that is told things. */
struct subscriber {
    struct push *push;
    struct conn *conn;
    struct conn_info *info;
    struct list of_push;
    struct list subscriptions[TOPIC_KINDS];
    uint32_t counts[TOPIC_KINDS];
    uint32_t tracking;           /* enum tracking_flag */
    uint64_t redirect_id;        /* 0: it gets its invalidations itself */
    struct subscriber *redirect; /* borrowed */
    uint32_t redirected;         /* so many send theirs here */
    uint64_t redirect_node;      /* push->id of the other node that has that connection; or 0 */
    uint64_t exempt_script;      /* the moment of the last one that CLIENT CACHING NO was for */
    struct tentative *tentative; /* owned: tentative.h; NULL: no transaction is changing it */
};

/* Of a subscription, if its client's transaction runs (tentative.h). */
enum fate { FATE_STAYS, FATE_BEGINS, FATE_ENDS };

struct subscription {
    struct hash_node node;
    struct list of_topic, of_subscriber;
    struct topic *topic;
    struct subscriber *subscriber;
    enum fate fate;
};

struct topics {
    uint64_t seed;
    struct hash_index by_name, by_pair;
    struct list of_kind[TOPIC_KINDS];
    struct topics_count {
        uint64_t topics;        /* also those of other nodes */
        uint64_t topics_here;   /* that have a subscriber on this node */
        uint64_t subscriptions; /* of this node */
        uint64_t bytes;         /* that those take, each with its name */
    } counts[TOPIC_KINDS];
    bool is_shared;      /* there are other nodes */
    struct list changed; /* whose `here` they have yet to be told */
};

void topics_init(struct topics *topics, uint64_t seed);
/* No subscription is left. */
void topics_deinit(struct topics *topics);

static inline struct slice topic_name(const struct topic *topic)
{
    return slice_make(topic->name, topic->size);
}
struct topic *topics_find(const struct topics *topics, enum topic_kind kind, struct slice name);
/* Makes it if there is none; topics_trim undoes that. */
struct topic *topics_get(struct topics *topics, enum topic_kind kind, struct slice name);
/* Frees it unless somebody subscribes, or has yet to be told that nobody does. */
void topics_trim(struct topics *topics, struct topic *topic);
/* NULL: the first; NULL behind the last. */
struct topic *topics_next(const struct topics *topics, enum topic_kind kind,
                          const struct topic *after);
/* How many have a subscriber somewhere. */
uint64_t topics_subscribed(const struct topics *topics, enum topic_kind kind);

/* Nothing happens when it subscribes already. */
void topics_subscribe(struct topics *topics, struct subscriber *subscriber, enum topic_kind kind,
                      struct slice name);
struct subscription *topics_subscription(const struct topics *topics,
                                         const struct subscriber *subscriber, enum topic_kind kind,
                                         struct slice name);
/* The topic may be gone behind this. */
void topics_unsubscribe(struct topics *topics, struct subscription *subscription);
void topics_unsubscribe_all(struct topics *topics, struct subscriber *subscriber,
                            enum topic_kind kind);
/* As topics_next. */
struct subscription *topic_next(const struct topic *topic, const struct subscription *after);
struct subscription *subscriber_next(const struct subscriber *subscriber, enum topic_kind kind,
                                     const struct subscription *after);
/* To channels and patterns of any kind.  NULL is allowed. */
bool subscriber_has_channels(const struct subscriber *subscriber);

/* NULL is allowed. */
static inline bool tracking_is_on(const struct subscriber *subscriber)
{
    return subscriber != NULL && subscriber->counts[TOPIC_TRACKING] > 0;
}

/* As CLIENT GETREDIR tells it.  NULL is allowed. */
static inline int64_t tracking_redirect_id(const struct subscriber *subscriber)
{
    return tracking_is_on(subscriber) ? (int64_t)subscriber->redirect_id : -1;
}

/* Another node has so many subscribers. */
void topics_set_count(struct topics *topics, uint32_t node, enum topic_kind kind, struct slice name,
                      uint32_t count);
void topics_forget_node(struct topics *topics, uint32_t node);
/* The next one of `changed`, which is to be trimmed after use; NULL: there is none. */
struct topic *topics_take_changed(struct topics *topics);
