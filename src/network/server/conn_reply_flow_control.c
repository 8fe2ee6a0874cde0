/*
 * conn_reply_flow_control.c — flow control that bounds the memory of replies that a connection's
 * requests have yet to produce.
 *
 * A request of ten bytes can have a reply of a megabyte.  Once the request is in the log or at
 * another node, its reply cannot be held back.  So a deferred request reserves the expected size of
 * its reply, and reservations count like unsent output: a connection with too much of both is not
 * read.  That preserves its order, and an unread request cannot time out.
 *
 * The expected size is the caller's forecast or the mean of the connection's recent replies,
 * whichever is larger.  Three rules limit the harm when both are too low:
 *
 *   slow start   If the caller has no forecast, the mean includes one imaginary reply of
 *                WINDOW_GUESS_BYTES, whose weight falls with each real reply.
 *   probes       A request that makes a pipeline deeper than any before it is a probe.  Until it is
 *                answered, only requests whose replies have a known bound may follow.  The pipeline
 *                may then get four times as deep.
 *   the pool     While all connections together have reserved more than server_pool_bytes, each
 *                stops at WINDOW_SMALLEST_BYTES.  A connection may always have one request in
 *                flight, so that request does not count for the pool.
 *
 * Read next: conn_reply_budget.c, partition/reply_size_forecast.h.
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "network/server/conn_reply_flow_control.h"

enum {
    PROBE_GROWTH = 4,
    /* Replies up to this size cannot fill a connection's output window, even in the deepest
     * pipeline. */
    SHORT_BYTES = CONN_OUTPUT_PAUSE_BYTES / CONN_SLOTS_MAX,
    /* While replies are short, only sampled requests reserve output space for their reply.  This
     * many requests lie between two samples. */
    SKIPS = 31,
    /* When the totals of recent replies exceed either limit, both are halved, so that the mean
     * reply size follows changes. */
    RECENT_BYTES_MAX = 2 * CONN_OUTPUT_PAUSE_BYTES,
    RECENT_COUNT_MAX = 2 * CONN_SLOTS_MAX,
};

uint64_t server_pool_bytes(const struct server *server)
{
    uint64_t half = server->options.memory_target_bytes / 2;
    if (half == 0 || half > WINDOW_POOL_BYTES_MAX) {
        return WINDOW_POOL_BYTES_MAX;
    }
    return half > WINDOW_POOL_BYTES_MIN ? half : WINDOW_POOL_BYTES_MIN;
}

/* Caps a reply's size at the connection's output window, for use in reservations and the mean. */
static uint32_t at_most_a_window(uint64_t bytes)
{
    return bytes < CONN_OUTPUT_PAUSE_BYTES ? (uint32_t)bytes : CONN_OUTPUT_PAUSE_BYTES;
}

/* Returns a reservation of the whole output window, which pauses the connection until this request
 * is answered. */
COLD static uint32_t window_close(const struct conn *conn)
{
    return conn->output_room < UINT32_MAX ? (uint32_t)conn->output_room : UINT32_MAX;
}

bool conn_skips_reserve(struct conn *conn)
{
    if (LIKELY(conn->skips_left > 0)) {
        conn->skips_left -= 1;
        return true;
    }
    bool is_short = conn->recent_bytes + WINDOW_GUESS_BYTES < conn->recent_count * SHORT_BYTES;
    conn->skips_left = is_short ? SKIPS : 0;
    return false;
}

bool conn_is_probing(const struct conn *conn)
{
    return conn->info.owed > conn->probe_depth || conn->slots_head < conn->probe_tickets;
}

static void reserve(struct conn *conn, uint64_t bytes, bool is_guess, bool must_stop)
{
    struct server *server = conn->server;
    struct slot *slot = &conn->slots[(conn->slots_tail - 1) & (conn->slots_capacity - 1)];
    ASSERT(slot->reserved_bytes == 0);
    uint32_t imagined = is_guess ? WINDOW_GUESS_BYTES : 0;
    uint32_t mean = (conn->recent_bytes + imagined) / (conn->recent_count + 1) + 1;
    uint32_t expected = bytes > mean ? at_most_a_window(bytes) : mean;
    slot->expected_bytes = expected;
    /* The budget leaves out the imaginary reply, which is no reason to wait in its line either. */
    uint32_t usual = conn->recent_bytes / (conn->recent_count + 1);
    budget_take(conn, slot, bytes > usual ? at_most_a_window(bytes) : usual);
    if (conn->info.owed > 1) {
        slot->is_pooled = true;
        server->pooled_bytes += expected;
    }
    if (UNLIKELY(conn->info.owed > conn->probe_depth)) {
        conn->probe_depth *= PROBE_GROWTH;
        conn->probe_tickets = conn->slots_tail;
    }
    if (UNLIKELY(must_stop) ||
        (UNLIKELY(conn->reserved_bytes + expected >= WINDOW_SMALLEST_BYTES) &&
         server->pooled_bytes >= server_pool_bytes(server))) {
        expected = window_close(conn);
    }
    slot->reserved_bytes = expected;
    conn->reserved_bytes += expected;
}

void conn_reserve(struct conn *conn, uint64_t bytes, bool is_guess)
{
    reserve(conn, bytes, is_guess, /* must_stop= */ conn_is_probing(conn));
}

void conn_reserve_bounded(struct conn *conn, uint64_t bytes)
{
    reserve(conn, bytes, /* is_guess= */ false, /* must_stop= */ false);
}

void conn_window_release(struct conn *conn, const struct slot *slot, const struct reply *reply)
{
    struct server *server = conn->server;
    conn->reserved_bytes -= slot->reserved_bytes;
    server->pooled_bytes -= slot->is_pooled ? slot->expected_bytes : 0;
    uint32_t bytes = at_most_a_window(LIKELY(reply->gaps == NULL) ? reply_size(reply) : UINT64_MAX);
    budget_return(server, slot, bytes);
    conn->recent_bytes += bytes;
    conn->recent_count += 1;
    if (UNLIKELY(conn->recent_bytes > RECENT_BYTES_MAX || conn->recent_count > RECENT_COUNT_MAX)) {
        conn->recent_bytes /= 2;
        conn->recent_count /= 2;
    }
}
