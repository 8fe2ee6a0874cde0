/*
 * conn_fair.c — deep pipelines share the node, so that other clients do not queue behind them.
 *
 * Requests run in the order in which they are taken.  So a client that sends one request waits for
 * all that was taken before it, and the place to be fair is here.  Two rules let any number of deep
 * pipelines weigh about as much as one or two.  Neither leaves the node idle.
 *
 *   a turn    The connections that have lately taken many requests at once share TURN_REQUESTS
 *             in each turn of the loop.  One that has had its share goes on in the next turn.
 *   a queue   While requests have to queue on their way, the deep pipelines share QUEUE_REQUESTS
 *             and QUEUE_BYTES.  One that has its share goes on when most of that is answered.
 *
 * Read next: conn_window.c and server_memory.c, which hold connections back to bound memory.
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "base/order.h"

enum {
    SHARERS_MS = 100, /* For so long a turn with many long passes is remembered. */
    /* This is what a follower may have under way to a leader, and as much again to follow it. */
    QUEUE_REQUESTS = 2 * SESSION_RESULTS_MAX,
    QUEUE_BYTES = 2 * CONN_OWED_BYTES_MAX,
};

void conn_yield_turn(struct conn *conn)
{
    ASSERT(!conn->is_resumable);
    if (!conn->has_yielded) {
        conn->has_yielded = true;
        conn_list_push(&conn->server->yielded, CONN_LIST_RESUMABLE, conn);
    }
}

void server_turn_end(struct server *server)
{
    /* Pipelines that wait for answers take nothing for a few turns, and then come back together. */
    if (server->long_passes >= server->sharers || server->now_ms - server->shared_ms > SHARERS_MS) {
        server->sharers = server->long_passes;
        server->shared_ms = server->now_ms;
    }
    server->pass_share = server->sharers > 1
                             ? (uint32_t)max_u64(TURN_REQUESTS / server->sharers, PASS_LONG)
                             : UINT32_MAX;
    server->long_passes = 0;
    for (struct conn *conn = NULL; (conn = server->yielded.first) != NULL;) {
        conn_list_remove(&server->yielded, CONN_LIST_RESUMABLE, conn);
        conn->has_yielded = false;
        conn_unblock(conn);
    }
}

void conn_share_queue(struct conn *conn)
{
    uint64_t owed = conn->info.owed;
    uint64_t sharers = conn->server->deep_count;
    if (conn->is_in_pass && owed >= PIPELINE_DEEP &&
        (owed * sharers >= QUEUE_REQUESTS || conn->owed_bytes * sharers >= QUEUE_BYTES)) {
        /* The more others keep the queue filled, the less of its own has to stay in it.  So its
         * requests are taken, and their answers sent, in few large pieces. */
        conn->yields_for = (uint16_t)min_u64(owed - owed / (sharers + 1), UINT16_MAX);
    }
}
