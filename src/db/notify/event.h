/*
 * event.h — a message, or another thing that clients are told without asking, and its encoding.
 */
#pragma once

#include "db/effect.h"

/* Stand in the log and in frames: never renumber. */
enum event_kind {
    EVENT_MESSAGE = 1,
    EVENT_SHARD_MESSAGE = 2,
    EVENT_CHANGE = 3,  /* a key, without its database, has changed */
    EVENT_FLUSH = 4,   /* any key may have */
    EVENT_MONITOR = 5, /* a line */
    EVENT_WRITER = 6,  /* a struct writer: who has made the changes that follow */
    /* For one node.  The text is a struct addressed. */
    EVENT_READ = 7,         /* a script has read the key; the number is the tracker's moment */
    EVENT_INVALIDATION = 8, /* the name has a CHANGE for each key, none for all; redirected by the
                               client with that number */
    EVENT_BROKEN = 9,       /* the client that it redirects to, with that number, is gone */
    EVENT_GAP = 10,         /* among messages: keyspace events are left out here (key_messages.h) */
};

enum { EVENT_HAS_REPORTER = 64 };

/* Encoded: u8 kind, [u64 reporter: the kind has that bit], name and text with varint sizes. */
struct event {
    enum event_kind kind;
    struct slice name; /* the channel, or the key */
    struct slice text;
    struct kv_block *block; /* borrowed: the text is long and lies in it; else NULL */
    uint64_t reporter;      /* a node (pubsub/reporter.c), from cluster version 0.4 on; 0: none */
};

static inline bool event_is_message(const struct event *event)
{
    return event->kind == EVENT_MESSAGE || event->kind == EVENT_SHARD_MESSAGE ||
           event->kind == EVENT_GAP;
}

static inline bool event_is_long(const struct event *event)
{
    return event->text.size > VALUE_BYTES_MAX;
}

void event_append(struct buffer *events, const struct event *event);
/* An event whose text is long and lies in the spool moves into a block of its own, without a copy.
 * The caller then has the reference. */
void event_borrow(struct event *event, struct spool *spool);
/* Takes the first one off untrusted bytes; false: there is none, or it is malformed. */
MUST_USE bool event_next(struct slice *events, struct event *out);
void event_append_writer(struct buffer *events, struct writer writer);
/* That which untrusted events begin with; else zeros. */
struct writer events_writer(struct slice events);
/* Zeros, unless it is an EVENT_WRITER. */
struct writer event_writer(const struct event *event);
