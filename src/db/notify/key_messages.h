/*
 * key_messages.h — the messages of keyspace events have a bound that no write fails at.
 *
 * A client chooses how much it publishes, so a transaction with too many PUBLISHes is refused.  It
 * does not choose the events of its writes.  When those exceed KEY_MESSAGES_BYTES_MAX in one
 * commit, or the node has no room for them, an EVENT_GAP takes their place.  It travels as the
 * messages would have, and disconnects every subscriber who might have received one of them.
 *
 * Nodes of release 0.3.0 would pass over the gap, so before cluster version 0.4 the write is
 * refused instead.
 *
 * Read next: push.h, db/notify/notify.h.
 */
#pragma once

#include "db/notify/event.h"

/* Whether it is a message on a channel of keyspace events, no matter who has published it. */
bool key_message_is(const struct event *event);
struct key_message {
    struct slice key, name; /* the key without its database; the event, such as "expired" */
};
/* False: it does not have the form of a keyspace event. */
bool key_message_read(const struct event *event, struct key_message *out);
/* Whether the subscribers of a channel or pattern might receive such a message. */
bool key_messages_may_reach(struct slice name, bool is_pattern);

/* Adds any message, or a gap, to those that are logged with the effects.  This may drop the key
 * messages among them, or set is_too_large. */
void effects_add_message(struct effects *effects, const struct event *event);
static inline void effects_add_messages(struct effects *effects, struct slice messages)
{
    for (struct event event; messages.size > 0 && event_next(&messages, &event);) {
        effects_add_message(effects, &event);
    }
}
/* Puts a gap in the place of the key messages so far, and of all that follow.  False: there are
 * none, or the cluster's version has no gaps. */
bool effects_drop_key_messages(struct effects *effects);
/* The memory that it takes to log and deliver the messages. */
uint64_t effects_messages_cost(const struct effects *effects);
