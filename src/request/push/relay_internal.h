/*
 * relay_internal.h — what a relay is made of.
 *
 *   relay.c          nodes and their links, sending, who waits for an answer
 *   relay_events.c   events on their way out and in, and their order
 */
#pragma once

#include "request/push/relay.h"
#include "request/push/relay_wire.h"

/* One link, in both directions. */
struct relay_stream {
    uint64_t link;          /* 0: it is down */
    struct buffer in, out;  /* the beginning of an item; what the link has not taken */
    size_t sent;            /* of `out` */
    uint64_t asked, synced; /* rounds */
    bool wants_sync;
    bool is_open; /* the listener's first SYNC has been answered: all its counts are known */
};

struct relay_node {
    uint64_t number;          /* 0: the place is free */
    struct relay_stream to;   /* it listens to us */
    struct relay_stream from; /* we listen to it */
    uint64_t opened_ms;       /* `from` */
    struct buffer held;       /* items of `from` that wait behind an AFTER, with it */
    uint64_t held_ms;         /* since when that one is the first */
    bool has_missed;          /* a message of ours, and has not been told on a link of its own */
    bool is_news;             /* nor by way of the others */
    uint64_t news_ms;         /* when it was last */
};

/* Positions (relay_wire.h). */
struct relay_partition {
    uint64_t applied;   /* of the last record that was applied while somebody subscribed */
    uint64_t delivered; /* messages up to here have had their turn on this node */
    uint64_t since;     /* this node has passed on all behind this; UINT64_MAX: from the
                                      next one on */
    uint64_t doubt_from, doubt_to; /* (from, to] were left out by who sent the next: they may still
                                      come from another holder */
    uint64_t committed;            /* the last with messages that this node has heard of */
    bool is_recent;                /* in relay->recent */
};

struct relay_waiter {
    struct asker asker;
    relay_answer_fn *answer; /* NULL: a PUBLISH */
    uint64_t round;
    struct node_set nodes; /* whose answers are missing */
    uint32_t count;        /* of a PUBLISH */
    bool has_lost_node;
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
    uint32_t nodes_count;               /* places at and behind this one are free */
    uint64_t epoch;                     /* of the members that they follow */
    struct relay_partition *partitions; /* owned */
    uint32_t *recent;                   /* owned: those whose `committed` no AFTER has named yet */
    uint32_t recent_count;
    uint64_t round;
    struct buffer waiters; /* struct relay_waiter, the oldest first */
    enum relay_state state;
    uint64_t linking_until_ms; /* 0: nothing is waited for */
    bool is_starting;
    bool is_due;     /* relay_flush has something to do */
    bool is_waiting; /* it may have: for the time, an entry, or room on a link */
    struct buffer scratch;
};

/* ── relay.c ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t relay_now_ms(const struct relay *relay);
/* Nothing happens on a link that is down. */
void relay_send(struct relay *relay, struct relay_stream *stream, const struct relay_item *item);
/* Something is published that the node does not get, and whether it wanted to is not known. */
void relay_note_missed(struct relay *relay, struct relay_node *node);
/* Waits for a round on `to` of these nodes if `answer` is NULL, else on `from`. */
void relay_await(struct relay *relay, const struct relay_waiter *waiter);
void relay_disconnect(struct relay *relay, const char *reason);

/* ── relay_events.c ──────────────────────────────────────────────────────────────────────────── */

void relay_on_applied(struct push_router *router, uint32_t partition, uint64_t index,
                      struct slice events);
void relay_on_soon(struct push_router *router, const struct event *event);
void relay_on_skipped(struct push_router *router, uint32_t partition);
/* The first item for a node that begins to listen. */
void relay_send_applied(struct relay *relay, struct relay_node *node);
/* An APPLIED, EVENTS, ENTRY, COMMITTED, AFTER or SYNC of `from`; false: it is malformed. */
MUST_USE bool relay_receive(struct relay *relay, struct relay_node *node,
                            const struct relay_item *item);
/* Goes on with what is held, as far as entries have been delivered. */
void relay_release(struct relay *relay, struct relay_node *node);
