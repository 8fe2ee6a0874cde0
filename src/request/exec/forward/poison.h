/*
 * poison.h — poison requests: one that ends a node is not run by the next.
 *
 * A request whose leader dies is sent again to the next leader.  If the request itself was the
 * cause, that would end a majority.  So a node names the request that it is running
 * (partition/current.h) to the others: from its crash handler, and from the keepalive thread when
 * one request runs long, since the kernel's out-of-memory killer gives no warning.  It withdraws
 * the name when that request ends.
 *
 *   a write            is named by its origin.  A node that is asked to run it answers from its
 *                      sessions if the log has it, and UNKNOWN otherwise.  That covers the node
 *                      that forwards it again, and a client that repeats it under its number.
 *   a read or a step   has no origin.  It is named by its id, to the node that sent it, which
 *                      answers UNKNOWN instead of sending it again.
 *
 * When the link breaks over which a name came, the name is final.  It is passed on to all linked
 * nodes and to each that links later, so that the node that crashed knows it after its restart.
 * Nodes forget it when the sessions would forget the number.
 *
 * A wrong suspicion costs one request an UNKNOWN, which is true of any request.  No other guarantee
 * rests on this module, and nothing of it is on disk.
 */
#pragma once

#include "request/common/dispatch.h"

struct peer_event;

/* RAFT and CLIENT channels.  u64 request id, u64 origin node, u64 seq, u32 milliseconds for which
 * the name is final.  With 0 milliseconds it names what the sender runs now; all zeros: nothing. */
enum { PEER_FRAME_POISON = 57 };

static const char poison_error[] =
    "UNKNOWN a node was lost while it ran this request, so no other node "
    "runs it; a write may or may not have taken effect";

void poison_deinit(struct poison *poison);

/* ── the node that runs the request ──────────────────────────────────────────────────────────── */

/* From the keepalive thread, once a period while an iteration lasts long. */
void poison_watch(struct dispatch *dispatch);
/* From the crash handler, on the loop's thread.  False: there was nothing to say. */
bool poison_name_current(struct dispatch *dispatch);
/* Once per iteration, before the links are flushed. */
void poison_step(struct dispatch *dispatch);

/* ── the other nodes ─────────────────────────────────────────────────────────────────────────── */

/* Events of the RAFT and CLIENT links.  True: it was a frame for this module. */
bool poison_on_peer_event(struct dispatch *dispatch, const struct peer_event *event);
/* A step of this write's transaction was named: the write counts as poison, and that is final. */
void poison_add(struct dispatch *dispatch, const struct request_origin *origin);

COLD bool poison_find(const struct poison *poison, const struct request_origin *origin);
/* True when the write with this origin must not run. */
static inline bool poison_has(const struct poison *poison, const struct request_origin *origin)
{
    return UNLIKELY(poison->count > 0) && poison_find(poison, origin);
}
