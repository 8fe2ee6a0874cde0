/*
 * push.h — what clients are told without asking: messages, invalidations, the lines of MONITOR.
 *
 * A message takes one of two ways:
 *
 *   at once        PUBLISH by itself.  It is not logged.
 *   with a commit  What a transaction or script publishes is an effect that no snapshot keeps.
 *                  Each node collects the events of the entry that it applies, and delivers them
 *                  when the entry is through: in commit order, once, and never at recovery.
 *
 * This folder knows one node's connections, and how many subscribers other nodes have.
 * pubsub/relay.h carries both between nodes.
 *
 * A long message is not copied.  Its encoded events stand in a block (storage/kv/kv_block.h), which
 * links and subscribers share and send in slices.  Whoever reads a long text there checks it first;
 * all else in such a block may be read as it is.
 *
 * Read next: topics.h (who subscribes to what), tracking.h, monitor.h.
 */
#pragma once

#include "base/node_set.h"
#include "command/command.h"
#include "db/notify/postbox.h"
#include "services/common/topics.h"

struct acl;
struct entry;
struct kv_block;
struct server;

enum { PUSH_FORWARDED_MAX = 4096, PUSH_CHANGED_MAX = 4096 };

/* Encoded: three u64. */
struct addressed {
    uint64_t client, number;
    uint64_t node; /* push->id of that client's, or of the sender if it wants word back */
};
enum { ADDRESSED_BYTES = 24 };

/* How a member of a cluster takes over what concerns other nodes.  Stands inside of its owner. */
struct push_router {
    /* An entry was applied, with or without events; delivering them here is up to the router.  If
     * there are long_messages, `events` has no message. */
    void (*on_applied)(struct push_router *router, uint32_t partition, uint64_t index,
                       struct slice events, struct kv_block *long_messages);
    /* An event for the subscribers of all nodes, this one included. */
    void (*on_soon)(struct push_router *router, const struct event *event);
    /* There is a subscriber, and entries have been applied without a call of on_applied. */
    void (*on_listening)(struct push_router *router);
    /* Entries of the partition will never be applied here. */
    void (*on_skipped)(struct push_router *router, uint32_t partition);
    /* Whether subscribers with push_is_per_node get this message from this node. */
    bool (*reports)(struct push_router *router, const struct event *event);
    /* Here nodes are meant by their push->id.  False: there is no link to it. */
    bool (*send_to)(struct push_router *router, uint64_t node, const struct event *event);
    /* The other node whose clients have such ids; 0: none. */
    uint64_t (*node_of_client)(struct push_router *router, uint64_t client);
};

struct push {
    struct keyspace *keyspace; /* borrowed, as the next three */
    struct server *server;
    const struct acl *acl;
    struct push_router *router; /* NULL: a lone node */
    uint64_t id;                /* of this process among those of a cluster; else 0 */
    struct postbox postbox;
    struct topics topics;
    struct list subscribers;
    uint32_t publishing;      /* PUBLISHes whose answers wait for other nodes */
    bool keeps_listening;     /* though no subscriber is known */
    bool has_unheard_entries; /* and the router was not told: on_listening */
    struct change_listener listener;
    struct kv_block *long_messages; /* a share: an entry's messages; NULL: in the postbox */
    uint32_t gap_disconnects;       /* of subscribers; the node logs and clears it */
    uint64_t tentative_bytes;       /* that all subscribers keep (tentative.h) */
    uint64_t writer;                /* the client of this node that made a change; 0: not known */
    struct push_forwarded {
        uint64_t origin, seq, client;
    } forwarded[PUSH_FORWARDED_MAX]; /* the last writes of clients with NOLOOP, by their number */
    struct push_forwarded numbered[PUSH_FORWARDED_MAX]; /* those that clients number themselves */
    /* For word of what a script has read elsewhere, which may come behind a change. */
    bool has_sent_scripts;
    uint64_t moment; /* counts such scripts and changes */
    struct push_changed {
        uint64_t moment, writer;  /* of the last change */
        uint64_t moment_of_other; /* of the last by another writer */
    } changed[PUSH_CHANGED_MAX];  /* by the hash of the key */
    uint64_t flushed_at;
    bool slots_per_node;       /* slot-port-per-node */
    bool is_subscribing;       /* a command does so by itself, not in a transaction */
    bool is_flushed;           /* tracking clients have yet to be told */
    uint64_t tracked_keys_max; /* 0: no limit */
    uint32_t tracked_lately;   /* keys, in this iteration */
    struct buffer encoded[PROTOCOL_JSON + 1]; /* scratch */
};

/* It becomes keyspace->push. */
struct push *push_new(struct keyspace *keyspace, struct server *server);
void push_free(struct push *push); /* NULL is allowed */

/* ── publishing ──────────────────────────────────────────────────────────────────────────────── */

/* To this node's subscribers, now.  Not while a reply to one of them is being written. */
void push_deliver(struct push *push, const struct event *event);
/* The same for the node's own message on a channel of Sentinel, which push_deliver drops: to the
 * subscribers of the Sentinel port, or of all ports, whose connections `is_for` accepts. */
void push_sentinel_event(struct push *push, const struct event *event, bool on_all_ports,
                         bool (*is_for)(const struct conn *conn));
/* Clients of Sentinel believe what they hear on these channels, so no client may publish there. */
bool push_is_reserved(struct slice channel);
extern const char push_reserved_error[];
/* As push_deliver, with encoded events.  block: they lie in it; or NULL. */
void push_deliver_all(struct push *push, struct slice events, struct kv_block *block);
/* To channels or patterns, on this node. */
bool push_has_subscribers(const struct push *push);

/* Who is there to get an event, in the whole cluster. */
struct audience {
    uint32_t count;        /* of subscriptions */
    struct node_set nodes; /* the others that have some (topics.h) */
    bool is_here;
};
struct audience push_audience(const struct push *push, const struct event *event);

/* Of PUBLISH or SPUBLISH. */
struct event event_published(const struct command *command, const struct slice *argv);

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* For NOLOOP: a write of this connection goes to the leader under this origin and number.  `conn`
 * may be NULL. */
void push_note_forwarded(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq);
/* The same for a write that its client has numbered. */
void push_note_numbered(struct push *push, struct conn *conn, uint64_t origin, uint64_t seq);
/* Who makes the changes of a request, if some client may want to know; else zeros.  `origin` is 0
 * if it has none.  `conn` and `push` may be NULL. */
struct writer push_writer(const struct push *push, struct conn *conn, uint64_t origin,
                          uint64_t seq);
/* Before an entry is applied.  `conn` waits for it here; it and `push` may be NULL. */
void push_entry_by(struct push *push, const struct entry *entry, struct conn *conn);
void push_entry_events(struct push *push, uint32_t partition, uint64_t index);
/* Behind each entry that is applied, and its answer.  `push` may be NULL. */
static inline void push_entry_end(struct push *push, uint32_t partition, uint64_t index)
{
    if (push != NULL && UNLIKELY(push->postbox.is_listening)) {
        push_entry_events(push, partition, index);
    }
}
/* Once per iteration, before the server sends. */
void push_flush(struct push *push);
/* Topics have changed, or `publishing` has. */
void push_refresh(struct push *push);
/* While it is not known what some node subscribes to. */
void push_keep_listening(struct push *push, bool is_on);
/* Disconnects all who are told anything, since something is missing; returns how many.
 * Subscribers at the Sentinel port get only this node's own events, so they have missed none.  They
 * stay unless it is cut off. */
uint32_t push_disconnect_all(struct push *push, bool is_cut_off);

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

/* Made at first use. */
struct subscriber *push_subscriber(struct push *push, struct conn *conn);
/* After its subscriptions have changed.  One that has no use any more is freed. */
void push_settle(struct subscriber *subscriber);
/* RESET: it subscribes to nothing, and is told nothing.  NULL is allowed. */
void push_reset(struct subscriber *subscriber);

/* Whether the client asks every node and adds up, and so sees only this node's subscribers and
 * keyspace events.  `conn` may be NULL. */
bool push_is_per_node(const struct push *push, const struct conn *conn);
/* How many topics of the kind have subscribers, as that client sees it. */
uint64_t push_topics_count(const struct push *push, const struct conn *conn, enum topic_kind kind);

/* In RESP2 a subscriber cannot tell replies from messages, and may send only few commands. */
bool push_restricts(const struct conn_info *info);

/* One value for any number of connections, which is encoded once for each protocol.  One at a
 * time may be in use. */
struct push_value {
    void (*write)(struct reply *reply, const void *what);
    const void *what;
    uint32_t encoded; /* a bit for each protocol */
};
void push_send(const struct subscriber *to, struct push_value *value);
/* Valid until the next value is encoded. */
struct slice push_encode(const struct subscriber *to, struct push_value *value);
