/*
 * push.h — delivers pushes to clients: pub/sub messages, cache invalidations and MONITOR lines.
 *
 * A message takes one of two paths:
 *
 *   at once        A PUBLISH that is sent by itself.  It is not logged.
 *   with a commit  What a transaction or script publishes is an effect that no snapshot keeps.
 *                  Each node collects the events of the log entry that it applies, and delivers
 *                  them after the entry: in commit order, once, and never during recovery.
 *
 * This folder knows one node's connections, and how many subscribers other nodes have.
 * pubsub/relay.h carries messages and those counts between nodes.
 *
 * A long message is not copied.  Its encoded events are stored in a block
 * (storage/kv/kv_shared_long_string.h), which links and subscribers share and send in slices.  Code
 * that reads a long text in such a block verifies its checksums first; everything else in the block
 * may be read unchecked.
 *
 * Read next: subscription_topics.h (who subscribes to what), client_tracking.h, monitor.h.
 */
#pragma once

#include "base/node_set.h"
#include "command/command.h"
#include "db/notify/event_queue.h"
#include "services/common/subscription_topics.h"

struct acl;
struct entry;
struct kv_block;
struct server;

enum { PUSH_FORWARDED_MAX = 4096, PUSH_CHANGED_MAX = 4096 };

/* The address of a client in a tracking event between nodes.  It is encoded as three u64. */
struct addressed {
    uint64_t client, number;
    /* The push->id of the client's node.  In a redirected invalidation it is that of the sending
     * node instead, which has to be told if the target client is gone. */
    uint64_t node;
};
enum { ADDRESSED_BYTES = 24 };

/* The callbacks through which a cluster member routes events to other nodes.  The struct is
 * embedded in its owner. */
struct push_router {
    /* Called after a log entry was applied, with or without events.  The router has to deliver the
     * events on this node.  If `long_messages` is set, `events` contains no message. */
    void (*on_applied)(struct push_router *router, uint32_t partition, uint64_t index,
                       struct slice events, struct kv_block *long_messages);
    /* Delivers an event that is not logged to the subscribers on all nodes, including this one. */
    void (*on_soon)(struct push_router *router, const struct event *event);
    /* Called when a subscriber appears after log entries were applied without calls of
     * on_applied. */
    void (*on_listening)(struct push_router *router);
    /* Called when log entries of the partition will never be applied here, because its contents
     * were replaced. */
    void (*on_skipped)(struct push_router *router, uint32_t partition);
    /* Returns true if this node is the one that delivers the message to clients that subscribe on
     * every node (push_is_per_node). */
    bool (*reports)(struct push_router *router, const struct event *event);
    /* Sends an event to the node whose push->id is `node`.  Returns false if there is no link to
     * that node. */
    bool (*send_to)(struct push_router *router, uint64_t node, const struct event *event);
    /* Returns the push->id of the other node that gives out this client id, or 0 if there is
     * none. */
    uint64_t (*node_of_client)(struct push_router *router, uint64_t client);
};

struct push {
    /* This struct does not own the keyspace, the server, the ACL or the router. */
    struct keyspace *keyspace;
    struct server *server;
    const struct acl *acl;
    /* The router to the other nodes, or NULL on a standalone node. */
    struct push_router *router;
    /* The id of this process among the processes of the cluster, or 0 on a standalone node. */
    uint64_t id;
    struct postbox postbox;
    struct topics topics;
    struct list subscribers;
    /* The number of PUBLISH commands whose replies wait for other nodes. */
    uint32_t publishing;
    /* True if the events of log entries are collected even though no subscriber is known. */
    bool keeps_listening;
    /* True if log entries were applied without collecting their events, and the router's
     * on_listening has not been called since. */
    bool has_unheard_entries;
    struct change_listener listener;
    /* A reference to the block with the present log entry's long pub/sub messages, or NULL if all
     * its messages are in the queue of ordinary events (`postbox`). */
    struct kv_block *long_messages;
    /* The number of subscribers that were disconnected because they missed events.  The node logs
     * and clears it. */
    uint32_t gap_disconnects;
    /* The total size of the pushes that are held back until the outcome of their subscribers'
     * transactions is known (subscriptions_inside_multi.h). */
    uint64_t tentative_bytes;
    /* The id of the local client that made the changes being delivered, or 0 if it is unknown. */
    uint64_t writer;
    /* Subscriptions with a higher serial are younger than the messages being delivered. */
    uint64_t horizon;
    /* The recent writes of NOLOOP clients that were forwarded to a leader, indexed by the sender's
     * id (origin) and sequence number, to recognise those clients' own changes. */
    struct push_forwarded {
        uint64_t origin, seq, client;
    } forwarded[PUSH_FORWARDED_MAX];
    /* The recent idempotent writes, which NOLOOP clients have numbered themselves, indexed by the
     * sender's id (origin) and sequence number. */
    struct push_forwarded numbered[PUSH_FORWARDED_MAX];
    /* True if tracking clients have sent scripts.  Changes are then recorded in `changed`, because
     * the report of a script's read may arrive after a change of the key. */
    bool has_sent_scripts;
    /* A logical clock that advances with each script of a tracking client and with each recorded
     * change of a key. */
    uint64_t logical_time;
    struct push_changed {
        /* The logical time and the writing client of the key's last change. */
        uint64_t logical_time, writer;
        /* The logical time of the last change by a client other than `writer`. */
        uint64_t logical_time_of_other;
    } changed[PUSH_CHANGED_MAX]; /* The last changes of keys, indexed by the hash of the key. */
    uint64_t flushed_at;
    /* The option slot-port-per-node. */
    bool slots_per_node;
    /* True while a command that changes subscriptions runs by itself, outside a transaction. */
    bool is_subscribing;
    /* True if keys were flushed, and tracking clients have not been told yet. */
    bool is_flushed;
    /* The most keys that are tracked for client-side caching, or 0 for no limit. */
    uint64_t tracked_keys_max;
    /* The number of keys that were added to the tracking table in this iteration of the loop. */
    uint32_t tracked_lately;
    /* A scratch buffer for each protocol, in which a push is encoded. */
    struct buffer encoded[PROTOCOL_JSON + 1];
};

/* Creates the node's push state, and stores it in keyspace->push. */
struct push *push_new(struct keyspace *keyspace, struct server *server);
/* Frees the push state, which may be NULL. */
void push_free(struct push *push);

/* ── publishing ──────────────────────────────────────────────────────────────────────────────── */

/* Delivers an event to this node's subscribers now.  It must not be called while a reply to one of
 * them is being written. */
void push_deliver(struct push *push, const struct event *event);
/* Delivers this node's own message on a Sentinel channel, which push_deliver would drop.  It goes
 * to the subscribers that `is_for` accepts, on the Sentinel port or on all ports. */
void push_sentinel_event(struct push *push, const struct event *event, bool on_all_ports,
                         bool (*is_for)(const struct conn *conn));
/* Returns true if the channel carries Sentinel events.  Sentinel clients trust those messages, so
 * no client may publish there. */
bool push_is_reserved(struct slice channel);
extern const char push_reserved_error[];
/* Delivers a series of encoded events to this node's subscribers now.  `block` is the shared block
 * that holds them, or NULL. */
void push_deliver_all(struct push *push, struct slice events, struct kv_block *block);
/* Does the same, but gives no message to a subscription whose serial is above `horizon`.
 * Invalidations reach all clients, since a cache may have been filled after the write. */
void push_deliver_up_to(struct push *push, struct slice events, struct kv_block *block,
                        uint64_t horizon);
/* Returns true if any connection of this node subscribes to a channel or a pattern. */
bool push_has_subscribers(const struct push *push);

/* The subscribers in the whole cluster that would receive an event. */
struct audience {
    /* The number of matching subscriptions. */
    uint32_t count;
    /* The other nodes that have matching subscriptions, by their index in subscription_topics.h. */
    struct node_set nodes;
    bool is_here;
};
struct audience push_audience(const struct push *push, const struct event *event);

/* Returns the message event for the arguments of PUBLISH or SPUBLISH. */
struct event event_published(const struct command *command, const struct slice *argv);

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

/* Records that a write of this connection is forwarded to the leader with this sender id (`origin`)
 * and sequence number, so that NOLOOP can recognise it.  `conn` may be NULL. */
void push_note_forwarded(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq);
/* Records the sender id (`origin`) and sequence number that a client gave its own idempotent write,
 * so that NOLOOP can recognise the write. */
void push_note_numbered(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq);
/* Returns who is making a request's changes, or zeros if no NOLOOP client needs to know.  `origin`
 * is the id of the request's sender, or 0 if it has none.  `conn` and `push` may be NULL. */
struct writer push_writer(const struct push *push, struct conn *conn, uint64_t origin,
                          uint64_t seq);
/* Records who wrote the log entry that is about to be applied, for NOLOOP.  `conn` is the local
 * connection that waits for the entry; it and `push` may be NULL. */
void push_entry_by(struct push *push, const struct entry *entry, struct conn *conn);
void push_entry_events(struct push *push, uint32_t partition, uint64_t index);
/* Delivers the events of a log entry.  Call it after each entry has been applied and answered.
 * `push` may be NULL. */
static inline void push_entry_end(struct push *push, uint32_t partition, uint64_t index)
{
    if (push != NULL && UNLIKELY(push->postbox.is_listening)) {
        push_entry_events(push, partition, index);
    }
}
/* Delivers the queued events and invalidations.  Call it once in each iteration of the loop, before
 * the server sends. */
void push_flush(struct push *push);
/* Updates whether events have to be collected.  Call it after the topics or push->publishing have
 * changed. */
void push_refresh(struct push *push);
/* Makes the node collect events even without a known subscriber, for as long as some node's
 * subscriptions are unknown. */
void push_keep_listening(struct push *push, bool is_on);
/* Disconnects all subscribers because they have missed events, and returns their number.
 * Subscribers on the Sentinel port get only this node's own events, so they stay unless the node is
 * cut off. */
uint32_t push_disconnect_all(struct push *push, bool is_cut_off);

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

/* Returns the connection's subscriber, creating it at first use. */
struct subscriber *push_subscriber(struct push *push, struct conn *conn);
/* Updates the connection's flags after its subscriptions have changed, and frees the subscriber if
 * it is no longer needed. */
void push_subscriber_update(struct subscriber *subscriber);
/* Ends all subscriptions and tracking of the subscriber, as RESET does.  `subscriber` may be
 * NULL. */
void push_reset(struct subscriber *subscriber);

/* Returns true if the client asks every node and adds up the results, and so is shown only this
 * node's subscribers and keyspace events.  `conn` may be NULL. */
bool push_is_per_node(const struct push *push, const struct conn *conn);
/* Returns how many topics of this kind have subscribers: on this node if the client asks every node
 * itself, and otherwise in the cluster. */
uint64_t push_topics_count(const struct push *push, const struct conn *conn, enum topic_kind kind);

/* Returns true if the connection may send only a few commands, because it is subscribed in RESP2
 * and cannot tell replies from messages. */
bool push_restricts(const struct conn_info *info);

/* A push that may be sent to many connections, and is encoded only once for each protocol.  Only
 * one may be in use at a time, because the encoding buffers are shared. */
struct push_value {
    void (*write)(struct reply *reply, const void *what);
    const void *what;
    /* A bit mask of the protocols in which the value is already encoded. */
    uint32_t encoded;
};
void push_send(const struct subscriber *to, struct push_value *value);
/* Returns the value encoded in the subscriber's protocol.  The bytes are valid until the next value
 * is encoded. */
struct slice push_encode(const struct subscriber *to, struct push_value *value);
