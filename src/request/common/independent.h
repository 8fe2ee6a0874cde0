/*
 * independent.h — requests whose keys need their order only key by key.
 *
 * The operator names such keys in the setting `independent`.  A request that declares only those
 * goes straight to its group, whatever else its connection has under way.  The group keeps the
 * order of each key.  These rules keep all other guarantees:
 *
 *   - Any other request waits in the coordinator until the independent ones before it are answered.
 *   - A *fence* is a request in the coordinator that is known to use an independent key.  Nothing
 *     passes it, so its connection waits.  If fences follow each other closely, that would take a
 *     commit for each.  Then the requests between them share their transaction instead, and the
 *     connection waits once after the last fence.
 *   - A connection likewise waits once when the patterns change, or begin or cease to matter.
 *   - A script *strays* if it publishes, or uses a key that is not independent or not in its group.
 *     Its leader then drops the run (partition/overlay.h).  It becomes a transaction if no request
 *     has followed it, and fails otherwise.  From then on it is a fence on this node.
 *
 * Read next: exec/txn/coordinator/queue/span.c, remote/regroup.c.
 */
#pragma once

#include "request/common/common.h"

extern const char independent_strayed_error[];

/* Takes the cluster's setting. */
void independent_set(struct dispatch *dispatch, struct slice patterns);

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

enum independence {
    INDEPENDENCE_NONE,  /* It is not known to use an independent key. */
    INDEPENDENCE_FENCE, /* It may use one, but is not independent itself. */
    INDEPENDENCE_FULL,
};
/* Judges a checked request by its arguments alone. */
enum independence independence_of(const struct dispatch *dispatch, const struct request *request);
/* An independent request with scripts was turned away.  True: it may become a transaction. */
MUST_USE bool independent_note_strayed(struct dispatch *dispatch, const struct request *request);

static inline bool independent_has_script(const struct request *request)
{
    return UNLIKELY(request->independent_by != 0) &&
           (request_effect(request) & COMMAND_SCRIPT) != 0;
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

void independent_adopt(const struct dispatch *dispatch, struct conn *conn);
/* This is called before each batch of the connection's requests. */
static inline void independent_follow(const struct dispatch *dispatch, struct conn *conn)
{
    if (UNLIKELY((dispatch->shard->independent.fingerprint |
                  conn_state(conn)->independent.fingerprint) != 0)) {
        independent_adopt(dispatch, conn);
    }
}

/* The coordinator has taken the connection's newest request, and nothing may pass that.  It is
 * either a fence, or independent but for the fence before it. */
void independent_note_held(struct conn *conn, bool is_fence);
/* Whether the connection's next request has to wait for all answers. */
bool independent_must_drain(struct conn *conn);

/* Whether an independent request of the connection may be unanswered, or may have passed one that
 * is. */
static inline bool independent_is_under_way(const struct conn *conn)
{
    uint64_t tickets = conn_state(conn)->independent.tickets;
    return UNLIKELY(tickets != 0) && conn_awaits(conn, tickets);
}
