/*
 * conn_close.c — how a client connection ends: the client leaves, the node closes it, or the node
 * stops.
 *
 * A client may send a pipeline and close without reading, so requests that have arrived are still
 * executed.  The exceptions are in conn_drops.  A stopping node starts no new request, and stays up
 * until its clients have the replies to those it has started, because the reply to a pop is the
 * only copy of a job.
 *
 * Read next: conn.h (the life cycle of a connection).
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "base/compare.h"
#include "io/log.h"
#include "network/server/reply_delivery_tracking.h"

#include <errno.h>
#include <string.h>

/* After a request has waited this long, end of input is taken to mean that its client has given up.
 * Before that, the client may only have half-closed and still be reading. */
enum { GIVEN_UP_MS = 250 };
enum { LINGER_MS = 500 };

/* Closes the connection after the first `last_output` bytes of its output.  Returns false, and does
 * nothing, if those may not be sent at once, since they could contain a popped job. */
static bool hang_up(struct conn *conn, size_t last_output)
{
    if (conn->gaps != NULL || conn->is_send_blocked || last_output > SPARE_BYTES ||
        conn->hangs_up) {
        return false;
    }
    ASSERT(conn->output_sent <= last_output);
    conn->hangs_up = true;
    conn->last_output = (uint32_t)last_output;
    conn_close_after_reply(conn);
    return true;
}

/* ── the client leaves ───────────────────────────────────────────────────────────────────────── */

bool conn_expects_replies(const struct conn *conn)
{
    const struct conn_info *info = &conn->info;
    /* The rest of a client's first pipeline was sent before any reply, so it does not show that the
     * client reads replies. */
    bool is_answered =
        info->usage == CONN_USAGE_ANSWERED || (info->usage == CONN_USAGE_BEGUN && info->owed == 0 &&
                                               !conn->is_in_pass && !conn_has_input(conn));
    /* A client library reads its replies, even if it is too busy ever to pause for them. */
    bool is_library = info->settings.lib_name.size > 0 || conn_port_kind(conn) == PORT_REPLICA;
    return (is_answered || is_library) && info->reply_mode == CONN_REPLY_ON;
}

void conn_judge_close(struct conn *conn, enum conn_close meaning)
{
    ASSERT(conn->socket != NULL && meaning != CONN_CLOSE_UNSEEN);
    if (conn->info.close != CONN_CLOSE_UNSEEN) {
        return;
    }
    struct io_unacked state = io_socket_unacked(conn->server->io, conn->socket);
    if (conn_is_gone(conn) || state.is_ended || state.is_broken) {
        conn->info.close = (uint8_t)(conn_expects_replies(conn) ? meaning : CONN_CLOSE_ORDINARY);
    }
}

static int64_t clock_ms(const struct server *server)
{
    return (int64_t)(io_clock_ns(server->io) / 1000000);
}

static void note_given_up(struct server *server, uint32_t waited_ms)
{
    int64_t sent_ms = clock_ms(server) - waited_ms;
    if (!server->has_given_up || sent_ms < server->given_up_sent_ms) {
        server->given_up_sent_ms = sent_ms;
    }
    server->has_given_up = true;
    server->stats.given_up++;
}

void conn_note_given_up(struct conn *conn)
{
    note_given_up(conn->server, /* waited_ms= */ UINT32_MAX);
}

int64_t server_take_given_up(struct server *server)
{
    bool has_any = server->has_given_up;
    server->has_given_up = false;
    return has_any ? clock_ms(server) - server->given_up_sent_ms : -1;
}

/* Returns how long the connection's unanswered request, which may be a queue worker's pop, has
 * waited, or UINT32_MAX if unknown.  The age is known only if the request is the last input and
 * nothing has held the client back. */
static uint32_t claim_waited_ms(const struct conn *conn)
{
    if (conn->info.owed > 1 || conn_has_input(conn) || conn_has_asked_receipts(conn) ||
        conn->info.close != CONN_CLOSE_UNSEEN) {
        return UINT32_MAX;
    }
    const struct server *server = conn->server;
    uint64_t now_ms = io_wall_ms(server->io) - (uint64_t)server->options.wall_error_ms;
    uint64_t idle_ms = now_ms - conn->info.active_ms;
    return (uint32_t)min_u64(max_u64(idle_ms, conn_input_waited_ms(conn)), UINT32_MAX);
}

bool conn_may_await_claim(const struct conn *conn)
{
    const struct conn_info *info = &conn->info;
    if (info->owed == 0 || info->waiter != NULL) {
        return false;
    }
    return (conn_has_asked_receipts(conn) && info->owed > conn_owed_receipts(conn)) ||
           (info->last_command != NULL && strcmp(info->last_command, "exec") == 0);
}

void conn_end(struct conn *conn)
{
    if (conn_may_await_claim(conn)) {
        note_given_up(conn->server, claim_waited_ms(conn));
    }
    conn->is_ended = true;
    if (conn->receipts != NULL) {
        /* Delivery receipts are collected now, because a later reply could provoke a TCP reset,
         * which would hide what has arrived. */
        (void)receipts_are_in(conn);
    }
    conn_tell_waiter(conn);
    bool may_be_json = conn->is_json || conn->info.protocol == PROTOCOL_UNKNOWN;
    if (may_be_json && conn_input_bytes(conn) > 0 && !conn->is_closing) {
        /* End of input also ends a JSON line, so that `printf '{...}' | nc` gets a reply. */
        buffer_append_byte(&conn->input, '\n');
        conn_block(conn);
        conn_unblock(conn);
    }
    conn_steer(conn);
    /* The next flush closes the connection if no reply is outstanding. */
    conn_mark_dirty(conn);
}

bool conn_survives(struct conn *conn, int64_t error)
{
    if (error != -EPIPE && error != -ECONNRESET) {
        /* After any other send error the connection is closed, since its input might never end. */
        return false;
    }
    conn->info.is_reset = true;
    conn->is_send_blocked = false;
    conn->sends_first = false;
    conn_tell_waiter(conn);
    return true;
}

bool conn_is_gone(const struct conn *conn)
{
    return conn->socket == NULL || conn->is_ended || conn->info.is_reset;
}

bool conn_has_left(const struct conn *conn, uint64_t waited_ms)
{
    return conn->socket == NULL || conn->info.is_reset ||
           (conn->is_ended && waited_ms >= GIVEN_UP_MS);
}

static void silent_failure_log(const struct conn *conn)
{
    log_event(conn->server->options.log, LOG_WARN, "silent_request_failed", LOG_SELDOM,
              LOG_U64("id", conn->info.id), LOG_STR("address", conn->info.address));
}

static void note_dropped(struct conn *conn, bool is_pop)
{
    struct server *server = conn->server;
    /* Only queue workers and clients that abandon their requests count as having given up, which
     * can make popped jobs be delivered again.  Otherwise every election would duplicate jobs on
     * healthy nodes. */
    if (!is_pop && (conn_has_asked_receipts(conn) || conn->info.close == CONN_CLOSE_ABANDONS)) {
        conn_note_given_up(conn);
    }
    if (conn->dropped_from == UINT64_MAX) {
        server->stats.input_dropped++;
        log_event(server->options.log, LOG_INFO, "input_dropped", LOG_SELDOM,
                  LOG_U64("id", conn->info.id), LOG_STR("address", conn->info.address),
                  LOG_U64("so_far", server->stats.input_dropped));
    }
}

bool conn_drops(struct conn *conn, uint64_t ticket, struct conn_wait wait)
{
    bool is_abandoned = conn->info.close == CONN_CLOSE_ABANDONS && conn_expects_replies(conn);
    if (LIKELY(!conn_is_gone(conn) && !is_abandoned)) {
        return false;
    }
    if (conn->socket == NULL || ticket >= conn->dropped_from) {
        return true;
    }
    bool may_be_repeated =
        !conn_is_silent(conn, ticket) && (is_abandoned || wait.stalled_ms >= GIVEN_UP_MS);
    bool drops = may_be_repeated || wait.is_overdue ||
                 (wait.is_pop && (is_abandoned || conn_has_left(conn, wait.ms)));
    if (drops) {
        if (wait.is_overdue && conn_is_silent(conn, ticket)) {
            silent_failure_log(conn);
        }
        note_dropped(conn, wait.is_pop);
        conn->dropped_from = ticket;
        conn_close_after_reply(conn);
    }
    /* An abandoned connection is closed without an error, because ioredis only half-closes and
     * would report the error instead of retrying at the new master.  It still gets the replies to
     * writes that have started. */
    if (is_abandoned && drops && !conn_awaits(conn, min_u64(ticket, conn->info.writing)) &&
        conn->server->reply_conn != conn) {
        (void)hang_up(conn, conn->output.size);
    }
    return drops;
}

void conn_note_timeout(struct conn *conn, uint64_t ticket, bool is_write)
{
    bool is_silent = conn_is_silent(conn, ticket);
    if (conn_is_gone(conn) && (is_write || is_silent)) {
        (void)conn_drops(conn, ticket, (struct conn_wait){ .is_overdue = true });
    } else if (is_silent) {
        silent_failure_log(conn);
    }
}

/* ── the node hangs up ───────────────────────────────────────────────────────────────────────── */

/* Returns true if a timeout should close this client's connection instead of sending an error.
 * Operators need the error text, and after a close some libraries resend MULTI/EXEC without its
 * WATCH, which loses an update. */
static bool prefers_close(const struct conn_info *info)
{
    const char *last = info->last_command != NULL ? info->last_command : "";
    bool is_application =
        info->usage != CONN_USAGE_NONE || strcmp(last, "exec") == 0 || strcmp(last, "publish") == 0;
    return is_application && !info->order.has_watched;
}

/* Returns true if the reply is a timeout error after which a client may reconnect and retry.
 * Errors that would only recur, or that forbid a retry (the request has crashed a node), do not
 * count. */
static bool is_timeout(struct slice resp)
{
    static const char *const phrases[] = {
        " in time;",           " in time,",      " in time\r",
        "has kept one of its", "less than half", "lost its links"
    };
    if (!(slice_begins(resp, "-NOQUORUM ") || slice_begins(resp, "-UNKNOWN ")) ||
        slice_begins(resp, "-NOQUORUM consistency ALL")) {
        return slice_begins(resp, "-TRYAGAIN its keys stayed locked");
    }
    bool is = false;
    for (size_t i = 0; !is && i < ARRAY_COUNT(phrases); i++) {
        is = memmem(resp.data, resp.size, phrases[i], strlen(phrases[i])) != NULL;
    }
    return is;
}

/* Returns true if the client has pipelined further requests.  They may run although this one has
 * failed, and only an error reply tells the client so. */
static bool has_later_requests(const struct conn *conn)
{
    return conn->slots_tail - conn->slots_head > 1 || conn->in_hand > 0;
}

void conn_hang_up_at_timeout(struct conn *conn, const struct reply *reply)
{
    if (reply->out == &conn->output && !reply->is_result &&
        is_timeout(slice_make(reply->out->data + reply->start, reply->out->size - reply->start)) &&
        prefers_close(&conn->info) && !has_later_requests(conn) && hang_up(conn, reply->start)) {
        log_event(conn->server->options.log, LOG_WARN, "closed_on_timeout", LOG_SELDOM,
                  LOG_U64("id", conn->info.id));
    }
}

/* ── the node stops ──────────────────────────────────────────────────────────────────────────── */

bool server_is_stopping(const struct server *server)
{
    return server->is_stopping;
}

void server_close_all(struct server *server)
{
    for (struct conn *at = server->open.first; at != NULL; at = at->links[CONN_LIST_LIFE].next) {
        if (at->info.stream_command == NULL) {
            /* A connection whose command has a reply that never ends keeps receiving until that
             * stream stops by itself. */
            conn_close_after_reply(at);
            conn_steer(at);
        }
    }
}

static bool awaits_acks(const struct conn *conn)
{
    struct io_unacked unacked = io_socket_unacked(conn->server->io, conn->socket);
    return unacked.bytes > 0 && !unacked.is_broken;
}

/* Returns true if the connection's replies have gone out, so it can be closed.  A stopping node
 * also waits for TCP acknowledgements, because a closed socket answers input with a reset and
 * discards undelivered replies. */
static bool has_delivered(const struct conn *conn)
{
    return conn->info.is_reset || (io_socket_is_drained(conn->server->io, conn->socket) &&
                                   (!conn->server->is_stopping || !awaits_acks(conn)));
}

/* Returns true if the socket may be closed now.  A stopping node first half-closes a busy writer's
 * connection and lingers, because a client library whose send hits a reset discards its unread
 * replies. */
bool conn_may_close(struct conn *conn)
{
    const struct server *server = conn->server;
    if (!conn->is_shut_down &&
        (!has_delivered(conn) || (conn->receipts != NULL && !receipts_are_in(conn)))) {
        return false;
    }
    bool lingers = server->is_stopping && conn->info.writing != 0 && !conn_is_gone(conn) &&
                   server->now_ms < conn->info.active_ms + LINGER_MS;
    if (lingers && !conn->is_shut_down) {
        conn->is_shut_down = true;
        conn->info.active_ms = server->now_ms;
        io_socket_shut_down(server->io, conn->socket);
    }
    return !lingers;
}

uint32_t server_unanswered_writers(const struct server *server)
{
    uint32_t count = 0;
    for (struct conn *at = server->open.first; at != NULL; at = at->links[CONN_LIST_LIFE].next) {
        /* A subscriber's unsent output is pub/sub messages, not the reply to a write. */
        bool may_hold_reply = at->info.writing != 0 && !at->info.is_subscribed;
        count += at->is_shut_down || conn_awaits(at, at->info.writing) ||
                 (may_hold_reply && (conn_queued_weight(at) > 0 || !has_delivered(at)));
    }
    return count;
}
