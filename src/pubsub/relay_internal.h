/*
 * relay_internal.h — what a relay is made of.
 *
 *   relay.c          nodes and their links, sending
 *   relay_waiters.c  requests that wait for the answers of other nodes
 *   relay_return.c   whether a node without a link is waited for or given up
 *   relay_events.c   events on their way out and in, and their order
 *   relay_commits.c  the messages of commits
 *   relay_lease.c    whether this node knows all subscriptions, and all that it has missed
 *   relay_many.c     the links of a large cluster
 */
#pragma once

#include "base/node_index.h"
#include "pubsub/positions.h"
#include "pubsub/relay.h"
#include "pubsub/relay_queue.h"

struct replica;

/* One link, in both directions. */
struct relay_stream {
    uint64_t link;              /* 0: it is down */
    struct buffer in;           /* the beginning of a short item */
    struct relay_item arriving; /* a long one; its block is owned.  NULL: there is none */
    size_t arrived;             /* of its bytes */
    uint64_t heard_ms;          /* when the last frame came */
    struct relay_queue out;     /* what the link has not taken */
    uint64_t asked, synced;     /* rounds */
    uint64_t opened;            /* in this round of the node that is listened to */
    /* In these rounds the listener was last sent a MISSED about itself, and a redirected
     * invalidation or a STALE.  They have arrived once `synced` is as high. */
    uint64_t missed_round, invalidated_round;
    bool wants_sync;
    bool is_open; /* the listener's first SYNC has been answered: all its counts are known */
};

struct relay_node {
    uint64_t number;          /* 0: the place is free */
    uint64_t id;              /* its push->id; 0: not known */
    uint64_t start;           /* of the process that was linked last; 0: none was */
    struct relay_stream to;   /* it listens to us */
    struct relay_stream from; /* we listen to it */
    struct relay_queue held;  /* items of `from` that wait behind an AFTER or SYNC, with it */
    uint64_t held_ms;         /* since when that one is the first */
    bool awaits_stream;       /* it is an AFTER whose commit is under way (commits_are_under_way) */
    struct node_set passed_to; /* that a MISSED of this one is on its way to */
    uint64_t passed_round;
    struct {
        uint64_t teller, round; /* teller 0: there is none */
    } missed;                   /* the MISSED that its next link begins with */
    bool is_quiet;              /* in a large cluster: it reports that it has no subscribers */
    uint64_t gone_ms;           /* in a large cluster: since when it is not there; 0: it is */
    uint64_t rerouted_until_ms; /* `from` was ended for another path, and is waited for */
    uint64_t told_heard;        /* commits.heard_count, as of the last AFTERs that it got */
    uint64_t told_round;        /* in which the others were last told that it misses something */
    /* This is the last PUBLISH that was delivered from the process at the other end of `from`. */
    struct {
        uint64_t start, serial;
    } delivered;
    /* All of this is zero unless `to` is down and the node has not been given up. */
    struct relay_awaited {
        uint64_t since_ms;
        /* At this time the others are asked again whether they have lost it too. */
        uint64_t ask_ms;
        /* Something may not have reached it, which counts as missed if it is given up. */
        bool is_owed;
    } awaited;
    /* Its next link begins with a STALE. */
    bool has_lost_invalidation;
};

/* Positions (relay_wire.h), for each group of any layout. */
struct relay_group {
    uint64_t applied;   /* of the last record that was applied while somebody subscribed */
    uint64_t skipped;   /* this node has applied all behind this */
    uint64_t overdue;   /* the last whose messages could not wait until it was applied */
    uint64_t committed; /* the last with messages that this node has heard of */
    uint64_t changed;   /* the last whose CHANGES have come */
    uint64_t doubtful;  /* up to here CHANGES may have been left out by who sent the next */
    uint64_t stuck_before, stuck_ms; /* the position that is waited for, and how long */
    struct list in_heard;
    uint64_t heard;          /* commits.heard_count when `committed` last rose; 0: never */
    uint32_t number;         /* set then */
    uint32_t held_by;        /* the place of the node whose LED was held last */
    uint64_t unled_until_ms; /* its leader's messages do not all come: any holder's will do */
    struct {
        uint32_t node;     /* the place of the sender */
        uint64_t link;     /* 0: there has been none */
        uint64_t position; /* that it named */
        uint64_t streamed; /* the last position that the stream of this link has named since */
    } ahead;               /* the last PUSH_AHEAD */
};

struct relay_commits {
    const struct relay_item *delivering; /* the entry whose messages go out now; or NULL */
    struct positions delivered;          /* messages up to here have had their turn on this node */
    struct positions wanted;             /* there may be some up to here */
    struct positions last;               /* link of the chain that this node makes by applying */
    struct buffer backlog;      /* of that chain: ENTRYs and QUIETs, each followed by u32 size */
    struct relay_group *groups; /* owned, by group_row */
    struct list heard;          /* groups, by their `heard` */
    uint64_t heard_count;
    uint64_t looked_ms;
    bool is_behind, has_skipped;
};

struct relay_waiter {
    struct asker asker;
    relay_answer_fn *answer; /* NULL: a PUBLISH */
    uint64_t round;
    struct node_set nodes; /* whose answers are missing */
    uint32_t count;        /* of a PUBLISH */
    bool has_lost_node;
    /* A PUBLISH keeps its encoded event to send it again: in a shared block if it is long, and else
     * in the relay's `kept`.  If the serial is 0, nothing is kept. */
    uint64_t serial;
    struct kv_block *block;
    uint32_t kept_at, kept_size;
};

/* This node has a place, too: what it publishes comes back to it in the order of all others. */
enum { RELAY_SELF = 0 };

struct relay {
    struct push_router router;
    struct shard *shard; /* borrowed, as all up to log */
    struct peers *peers;
    const struct members *members;
    struct push *push; /* NULL: it has not begun */
    struct log *log;
    struct relay_node nodes[PUSH_NODES_MAX];
    uint32_t nodes_count; /* places at and behind this one are free */
    uint64_t epoch;       /* of the members that they follow */
    struct relay_commits commits;
    uint64_t round;
    struct buffer waiters; /* struct relay_waiter, the oldest first */
    /* These are the short events of the waiters, in their order, among some answered ones. */
    struct buffer kept;
    /* The waiters keep so many bytes of events in all, and the last one got this serial. */
    uint64_t kept_bytes, serial;
    /* Some node may be awaited, so no PUBLISH starts. */
    bool awaits_return;
    enum relay_state state;
    uint64_t linking_until_ms; /* 0: nothing is waited for */
    bool is_starting;
    bool was_listening;
    uint64_t waking_until_ms; /* its first subscribers wait for links; 0: they do not */
    bool awaits_path;         /* a node's link is dialed on another path: SUBSCRIBE waits */
    struct node_index index;  /* of `nodes` */
    bool is_due;              /* relay_flush has something to do */
    bool is_waiting;          /* it may have: for the time, an entry, or room on a link */
    struct buffer scratch, selected;
    struct {
        uint64_t looked_ms, renewed_ms; /* of io_clock_ns, as doubted_until_ms */
        uint64_t ended_round;           /* counts from before it may be out of date */
        uint64_t doubted_until_ms;      /* and so may reports, until then */
        uint64_t settled_ms;  /* by then it has seen the ends of links that came meanwhile */
        uint64_t stood_in_ms; /* until then its links were kept alive in a long command */
        bool was_absent; /* its subscribers may have missed messages, and word of it is to come */
    } lease;
};

/* ── relay.c ─────────────────────────────────────────────────────────────────────────────────── */

/* It may have subscribers, and this node has no link to tell them anything. */
static inline bool relay_lacks_listener(const struct relay_node *node)
{
    return node->number != 0 && !node->to.is_open && !node->is_quiet;
}

/* relay_many.c: the first subscribers of a node of a large cluster have it dial all others. */
void relay_follow_listening(struct relay *relay);

/* relay_lease.c: once per iteration. */
void relay_renew_lease(struct relay *relay);
/* Whether this node has just started, stood still or heard too few others. */
bool relay_is_in_doubt(const struct relay *relay);
/* A link to this process of the node has come up. */
void relay_note_process(struct relay *relay, struct relay_node *node, uint64_t start);

uint64_t relay_now_ms(const struct relay *relay);
/* Nothing happens on a link that is down. */
void relay_send(struct relay *relay, struct relay_stream *stream, const struct relay_item *item);
/* A COMMITTED that has to arrive before the writer's answer, though the stream is backed up. */
void relay_send_ahead(struct relay *relay, const struct relay_stream *stream,
                      const struct relay_item *word);
/* Empties a buffer for its next use. */
struct buffer *relay_scratch(struct buffer *scratch);
/* Of a number that another node has sent. */
bool relay_is_group(const struct relay *relay, uint64_t number);
/* NULL: it has no place, or there is none left for it. */
struct relay_node *relay_node_of(struct relay *relay, uint64_t number, bool may_add);
/* Something is published that the node does not get, and whether it wanted to is not known.
 * All that listen to this one pass word of it on. */
void relay_note_missed(struct relay *relay, struct relay_node *node);
/* For its next link. */
void relay_keep_missed(struct relay *relay, struct relay_node *node, uint64_t teller,
                       uint64_t round);
void relay_disconnect(struct relay *relay, const char *reason);
/* How long a message waits for a commit, which may need an election first. */
uint64_t relay_behind_ms(const struct relay *relay);

/* ── relay_waiters.c ─────────────────────────────────────────────────────────────────────────── */

void relay_add_listeners(const struct relay *relay, struct node_set *nodes);
/* Returns the item that carries the event of a PUBLISH.  The waiter keeps it if there is room. */
struct relay_item waiter_keep(struct relay *relay, struct relay_waiter *waiter,
                              const struct event *event);
/* Waits for a round on `to` of these nodes if `answer` is NULL, else on `from`. */
void relay_await(struct relay *relay, const struct relay_waiter *waiter);
void waiters_answer(struct relay *relay);
/* The stream is about to end.  False: it has left a PUBLISH unanswered that is not kept. */
bool waiters_note_end(struct relay *relay, const struct relay_node *node,
                      const struct relay_stream *stream);
/* Each PUBLISH that waits for the node is sent again on its new link. */
void waiters_resend(struct relay *relay, struct relay_node *node);
/* Each PUBLISH that waits for the node waits instead for those that tell it of its miss. */
void waiters_give_up(struct relay *relay, const struct relay_node *node);
/* This node is cut off, so each PUBLISH that waits fails. */
void waiters_fail(struct relay *relay);
void waiters_free(struct relay *relay);

/* ── relay_return.c ──────────────────────────────────────────────────────────────────────────── */

bool relay_may_resend(const struct relay *relay);
/* The node's `to` is ending.  `are_kept`: all that it leaves unanswered can be sent again. */
void return_await(struct relay *relay, struct relay_node *node, bool are_kept);
/* The node is awaited unless its `to` is open. */
void return_expect(struct relay *relay, struct relay_node *node);
/* The node has no link for something that it can make up for if it returns. */
void return_owe(struct relay *relay, struct relay_node *node);
/* The node's `to` has opened. */
void return_complete(struct relay *relay, struct relay_node *node);
void return_give_up(struct relay *relay, struct relay_node *node);
/* Takes a LOST about the node with this number.  `asker` is NULL if it is an answer. */
void return_take_lost(struct relay *relay, uint64_t number, struct relay_node *asker);
/* Runs in each flush, when the relay's state is known. */
void return_step(struct relay *relay);

/* ── relay_events.c ──────────────────────────────────────────────────────────────────────────── */

/* A short event is appended to the buffer, and its item is valid until that changes. */
struct relay_item relay_event_item(const struct event *event, struct buffer *buffer);
void relay_on_applied(struct push_router *router, uint32_t partition, uint64_t index,
                      struct slice events, struct kv_block *long_messages);
void relay_on_soon(struct push_router *router, const struct event *event);
void relay_on_skipped(struct push_router *router, uint32_t partition);
bool relay_send_to(struct push_router *router, uint64_t id, const struct event *event);
/* Whether the node is to be sent what this one applies of the group.  The leader answers for all
 * holders: a node that it has given up has missed something. */
bool relay_feeds(struct relay *relay, const struct replica *replica, struct relay_node *node);
/* An item of `from` other than SYNCED; false: it is malformed. */
MUST_USE bool relay_receive(struct relay *relay, struct relay_node *node,
                            const struct relay_item *item);
/* Goes on with what is held, as far as entries have been delivered. */
void relay_release(struct relay *relay);
/* Whether this node gets the group's entries by its log. */
bool relay_will_apply(const struct relay *relay, uint32_t group);

/* ── relay_commits.c ─────────────────────────────────────────────────────────────────────────── */

void commits_init(struct relay_commits *commits, uint32_t partitions);
void commits_deinit(struct relay_commits *commits);
struct relay_group *commits_group(const struct relay *relay, uint32_t group);
/* This node has applied a record with these messages, which may be the text of a block; will never
 * apply those up to this index. */
void commits_applied(struct relay *relay, const struct replica *replica, uint64_t position,
                     struct slice messages, struct kv_block *block);
void commits_skipped(struct relay *relay, const struct replica *replica, uint64_t index);
/* An ENTRY, QUIET or COMMITTED. */
void commits_take(struct relay *relay, const struct relay_item *item);
/* A LED whose turn has come; false: it has to wait. */
bool commits_take_led(struct relay *relay, const struct relay_item *item);
/* What the node is sent from now on follows the commits that this one has heard of.  `except`: a
 * group that is left out, or UINT32_MAX. */
void commits_send_afters(struct relay *relay, struct relay_node *node, uint32_t except);
/* Whether all up to the position have been delivered.  If not, they are seen to. */
bool commits_have_come(struct relay *relay, uint32_t group, uint64_t position);
/* A COMMITTED has passed the node's stream; an ENTRY, LED or COMMITTED has come in it. */
void commits_note_ahead(struct relay *relay, const struct relay_node *node,
                        const struct relay_item *word);
void commits_note_streamed(struct relay *relay, const struct relay_node *node,
                           const struct relay_item *item);
/* Whether the group's next messages are in a stream that is backed up, but moves.  They are not
 * missing then, however long they take. */
bool commits_are_under_way(const struct relay *relay, uint32_t group);
/* The first items for a node that begins to listen; those for one that asks. */
void commits_say_reached(struct relay *relay, struct relay_node *node);
void commits_answer(struct relay *relay, struct relay_node *node, uint32_t group, uint64_t from);
void relay_on_listening(struct push_router *router);
/* Asks for what is missing.  True: it has to be called again soon. */
bool commits_step(struct relay *relay);

/* ── reporter.c ──────────────────────────────────────────────────────────────────────────────── */

bool relay_reports(struct push_router *router, const struct event *event);
