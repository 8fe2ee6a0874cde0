/*
 * watch_notice.h — a WATCH of a missing key outlasts a change of leader.
 *
 * Only a node that has noted removals since the WATCH can tell that the key has not come and gone
 * (storage/kv/removals.h).  Noting them slows every write a little, so nodes begin only when an
 * application needs it.  A node that has answered such a WATCH therefore tells the others, once on
 * each RAFT link and ahead of later commits.  A lost notice can only make an EXEC answer null.
 */
#pragma once

#include <stdbool.h>

struct cluster;
struct peer_event;

/* Runs in each turn of the loop, before Raft's messages leave, if this node notes removals. */
void watch_notice_step(struct cluster *cluster);
/* Looks at an event of a RAFT link.  True: it was a notice. */
bool watch_notice_on_event(struct cluster *cluster, const struct peer_event *event);
