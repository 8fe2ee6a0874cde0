/*
 * postbox.h — where commands leave their events.  services/push/push.h delivers them.
 */
#pragma once

#include "db/context.h"
#include "db/notify/event.h"

struct postbox {
    bool is_in_use;       /* somebody subscribes, or publishes */
    bool is_listening;    /* to the keyspace's changes */
    struct buffer events; /* of the entry that is being applied */
    bool has_gap;         /* among those */
    struct buffer soon;   /* postbox_soon */
    uint64_t soon_sent;   /* bytes, before those */
};

/* From a write: the message arrives on every node if and when the write is committed.  In effects
 * mode it is logged; at apply each replica makes it anew. */
void postbox_with_commit(const struct command_ctx *ctx, const struct event *event);
/* The same for who applies an entry without a command (expiry); a change's listener may call it. */
void postbox_with_entry(const struct keyspace *keyspace, const struct event *event);
/* From anywhere: it goes to all nodes at the end of this iteration.  Nobody waits for it, and a
 * broken link may lose it. */
void postbox_soon(const struct keyspace *keyspace, const struct event *event);
/* For a run that does not count: what postbox_soon has got since the mark is taken back, unless
 * some of it has gone out.  `postbox` may be NULL. */
static inline uint64_t postbox_soon_mark(const struct postbox *postbox)
{
    return postbox != NULL ? postbox->soon_sent + postbox->soon.size : 0;
}
static inline void postbox_soon_take_back(struct postbox *postbox, uint64_t mark)
{
    if (postbox != NULL && mark >= postbox->soon_sent) {
        postbox->soon.size = mark - postbox->soon_sent;
    }
}
