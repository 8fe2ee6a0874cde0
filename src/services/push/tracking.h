/*
 * tracking.h — client-side caching: who has read a key is told when it changes.
 *
 * A key is noted on its client's node before it is read, wherever that happens, and the change is
 * seen there when its entry is applied.  An invalidation never overtakes the reply to a read
 * (conn_info.pushes_behind).  As in Redis, a key's database does not count.
 *
 * What a script reads is known only where it runs.  So it carries a *tracker*, a struct addressed
 * with the moment at which it was sent, and that node sends word of each key.  A key that has
 * changed since that moment is invalidated at once.
 *
 * Read next: cmd_tracking.c, request/front/pubsub.c.
 */
#pragma once

#include "command/calls.h"
#include "services/push/push.h"

enum { TRACKER_BYTES = ADDRESSED_BYTES };

/* Its invalidations go to another connection, or with NULL to itself. */
void tracking_redirect(struct subscriber *subscriber, struct subscriber *to);
/* Other nodes find it by its id from now on. */
void tracking_list(struct subscriber *subscriber);
void tracking_end(struct subscriber *subscriber);
/* Its connection is closed: nobody redirects to it any more. */
void tracking_break_redirects(struct subscriber *gone);

/* It is about to run a call that reads. */
void tracking_note_read(struct subscriber *subscriber, const struct call *call);
/* It is about to run one that writes, and is told now of those keys that it has read. */
void tracking_note_write(struct subscriber *subscriber, const struct call *call);

/* For a script that it sends; returns the size, 0 if it wants no word.  NULL is allowed. */
size_t tracking_name_tracker(struct subscriber *subscriber, char to[TRACKER_BYTES]);
/* The script is about to run a call that reads.  `push` may be NULL.  is_fetched: copies of keys,
 * which may have changed since. */
void tracking_script_reads(struct push *push, struct slice tracker, const struct call *call,
                           bool is_fetched);
/* An event that another node has sent to this one. */
void tracking_receive(struct push *push, const struct event *event);
/* Another node has lost invalidations that it redirected to clients of this one.  Possible targets
 * are disconnected, and counted.  Those that tracking on this node uses get a flush instead. */
uint32_t tracking_lose_redirected(struct push *push);

void tracking_changed(struct push *push, struct slice key);
/* Tells what is told once per iteration: flushes, and the keys of each prefix together. */
void tracking_flush(struct push *push);
