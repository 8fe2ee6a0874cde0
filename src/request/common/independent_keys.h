/*
 * independent_keys.h — lets pipelined requests for "independent" keys skip the ordering across Raft
 * groups, because they need order only per key.
 *
 * The operator names such keys in the setting `independent`.  A request that declares only those
 * goes straight to its group, whatever else its connection has in flight.  The group keeps the
 * order of each key.  These rules keep all other guarantees:
 *
 * - Any other request waits in the transaction coordinator until the independent requests before it
 *   are answered.
 * - A *fence* is a request in the coordinator that is known to use an independent key.  No request
 *   may pass it, so its connection waits.  If fences follow each other closely, that would take a
 *   commit for each.  Then the requests between them share their transaction instead, and the
 *   connection waits once after the last fence.
 * - A connection also waits once when the patterns change, or begin or cease to matter.
 * - A script *strays* if it publishes, or uses a key that is not independent or not in its group.
 *   Its leader then discards that execution (partition/overlay.h).  The script becomes a
 *   transaction if no request has followed it, and fails otherwise.  From then on it is a fence on
 *   this node.
 *
 * Read next: exec/txn/coordinator/queue/cross_group_routing.c, remote/reroute_after_split.c.
 */
#pragma once

#include "request/common/common.h"

extern const char independent_strayed_error[];

/* Installs the patterns of the cluster setting `independent`: the keys whose pipelined requests
 * need order only per key. */
void independent_set(struct dispatch *dispatch, struct slice patterns);

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

enum independence {
    /* The request is not known to use any independent key (one that needs no order with other
     * keys). */
    INDEPENDENCE_NONE,
    /* The request may use a key of the setting `independent`, but also needs ordering across
     * groups, so no later request may pass it. */
    INDEPENDENCE_FENCE,
    INDEPENDENCE_FULL,
};
/* Classifies an admitted request, from its arguments alone, by its use of independent keys (those
 * that need order only per key). */
enum independence independence_of(const struct dispatch *dispatch, const struct request *request);
/* Records that the leader refused a script that declared only keys of the setting `independent`,
 * because it needed more than those.  Returns true if the request may be rerun as a cross-group
 * transaction. */
[[nodiscard]] bool independent_note_strayed(struct dispatch *dispatch,
                                            const struct request *request);

static inline bool independent_has_script(const struct request *request)
{
    return UNLIKELY(request->independent_by != 0) &&
           (request_effect(request) & COMMAND_SCRIPT) != 0;
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

void independent_adopt(const struct dispatch *dispatch, struct conn *conn);
/* Makes the connection adopt the current key patterns of the setting `independent`.  Call it before
 * each batch of the connection's requests. */
static inline void independent_follow(const struct dispatch *dispatch, struct conn *conn)
{
    if (UNLIKELY((dispatch->shard->independent.fingerprint |
                  conn_state(conn)->independent.fingerprint) != 0)) {
        independent_adopt(dispatch, conn);
    }
}

/* Records that the transaction coordinator has taken the connection's newest request, which no
 * later request may pass.  It is either a fence (an ordered request that uses keys of the setting
 * `independent`), or a request for only such keys behind a fence. */
void independent_note_held(struct conn *conn, bool is_fence);
/* Returns true if the connection's next request has to wait until all earlier requests are
 * answered. */
bool independent_must_drain(struct conn *conn);

/* Returns true if a request of the connection for independent keys (which skip the ordering across
 * groups) may be unanswered, or may have overtaken an unanswered request. */
static inline bool independent_is_under_way(const struct conn *conn)
{
    uint64_t tickets = conn_state(conn)->independent.tickets;
    return UNLIKELY(tickets != 0) && conn_awaits(conn, tickets);
}
