/*
 * reply_delivery_tracking.c — see reply_delivery_tracking.h.
 */
#include "network/server/reply_delivery_tracking.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "network/server/conn.h"

enum { DOUBT_LOOKS = REDELIVER_RENEW_MS / REDELIVER_SETTLE_MS };
enum { FRESH_LOOKS = REDELIVER_GRACE_MS / REDELIVER_SETTLE_MS };

struct conn_receipts {
    struct conn *conn;
    /* Links the connection into server->receipts while any of its tracked replies is written but
     * unconfirmed. */
    struct list in_server;
    /* The receipts whose requests are still unanswered, in request order. */
    struct list owed;
    struct list answered;
    /* The delivery receipts whose replies are in the connection's output and await TCP
     * acknowledgement, ordered by their end positions. */
    struct list placed;
    uint32_t count;
    /* True if the client's machine had stopped acknowledging, or the connection was broken, at the
     * last check. */
    bool is_silent;
    /* The number of periodic checks since the connection's latest tracked reply was written. */
    uint32_t looks;
    /* The replies to requests numbered below this may have been dropped by the client, because the
     * node has disconnected or rejected a subscriber (receipts_doubt). */
    uint64_t doubted_tickets;
    /* Until this time, a TCP reset means that the client has not read the last reply
     * (receipts_await_reset). */
    uint64_t resets_until_ms;
    /* True once the node is closing the socket, so that no TCP reset can be observed any more. */
    bool is_closing;
};

static struct receipt *receipt_at(struct list *at)
{
    return OWNER_OF(at, struct receipt, in_conn);
}

static void receipt_move(struct receipt *receipt, struct list *to)
{
    list_remove(&receipt->in_conn);
    list_push(to, &receipt->in_conn);
}

static void receipt_end(struct receipt *receipt, bool has_arrived)
{
    list_remove(&receipt->in_conn);
    receipt->conn->receipts->count--;
    receipt->calls->on_end(receipt, has_arrived);
}

static void give_up(struct list *list)
{
    while (!list_is_empty(list)) {
        receipt_cancel(receipt_at(list->next));
    }
}

static void receipts_open(struct conn *conn)
{
    if (conn->receipts == NULL) {
        conn->receipts = mem_zalloc(sizeof(*conn->receipts));
        conn->receipts->conn = conn;
        list_init(&conn->receipts->in_server);
        list_init(&conn->receipts->owed);
        list_init(&conn->receipts->answered);
        list_init(&conn->receipts->placed);
    }
}

/* ── entry points ────────────────────────────────────────────────────────────────────────────── */

void receipt_ask(struct receipt *receipt, const struct receipt_calls *calls, struct conn *conn,
                 uint64_t ticket)
{
    receipts_open(conn);
    if (UNLIKELY(conn->doubts_seen != conn->server->doubts)) {
        conn->doubts_seen = conn->server->doubts;
        conn->receipts->doubted_tickets = conn_tickets(conn) + 1;
    }
    *receipt = (struct receipt){ .calls = calls, .conn = conn, .ticket = ticket };
    list_push(&conn->receipts->owed, &receipt->in_conn);
    conn->receipts->count++;
}

void receipt_cancel(struct receipt *receipt)
{
    receipt_end(receipt, /* has_arrived= */ false);
}

bool receipt_is_under_way(const struct receipt *receipt)
{
    return receipt->is_answered && !receipt->conn->receipts->is_silent;
}

static bool may_follow_subscriber(const struct receipt *receipt)
{
    const struct conn *conn = receipt->conn;
    return UNLIKELY(conn->server->now_ms < conn->server->doubted_until_ms) &&
           !receipt->ignores_subscribers &&
           (conn->doubts_seen != conn->server->doubts ||
            receipt->ticket < conn->receipts->doubted_tickets);
}

bool receipt_is_doubted(const struct receipt *receipt)
{
    return may_follow_subscriber(receipt) ||
           receipt->conn->server->now_ms < receipt->conn->receipts->resets_until_ms;
}

enum reading { READING_DONE, READING_IN_DOUBT, READING_DROPPED };

/* Returns whether the client has read, may yet drop, or has dropped the oldest tracked reply, which
 * its kernel has acknowledged. */
static enum reading reading_of(const struct conn_receipts *all, struct io_unacked unacked)
{
    const struct conn *conn = all->conn;
    uint64_t now_ms = conn->server->now_ms;
    if (all->count > 1 || all->looks >= DOUBT_LOOKS) {
        return READING_DONE;
    }
    if (may_follow_subscriber(receipt_at(all->placed.next))) {
        return conn_is_gone(conn) ? READING_DROPPED : READING_IN_DOUBT;
    }
    if (LIKELY(now_ms >= all->resets_until_ms)) {
        return READING_DONE;
    }
    if (unacked.is_broken || conn->info.is_reset) {
        return READING_DROPPED;
    }
    return unacked.is_ended || all->is_closing ? READING_DONE : READING_IN_DOUBT;
}

static void collect(struct conn_receipts *all)
{
    struct conn *conn = all->conn;
    if (list_is_empty(&all->in_server)) {
        return;
    }
    struct io_unacked unacked = io_socket_unacked(conn->server->io, conn->socket);
    bool is_all_acked = unacked.bytes == 0 && conn->output.size == conn->output_sent &&
                        conn->slice.size == conn->slice_sent;
    uint64_t doubtful = is_all_acked ? 0 : unacked.bytes + unacked.lag_bytes;
    while (!list_is_empty(&all->placed) &&
           receipt_at(all->placed.next)->end + doubtful <= conn->info.bytes_out) {
        enum reading reading = reading_of(all, unacked);
        if (reading == READING_IN_DOUBT) {
            break;
        }
        receipt_end(receipt_at(all->placed.next), /* has_arrived= */ reading == READING_DONE);
    }
    all->is_silent = unacked.is_broken || unacked.is_overdue || conn->info.is_reset;
    if (list_is_empty(&all->answered) && list_is_empty(&all->placed)) {
        list_remove(&all->in_server);
        all->is_silent = false;
    }
}

bool conn_has_asked_receipts(const struct conn *conn)
{
    return conn->receipts != NULL;
}

uint32_t conn_owed_receipts(const struct conn *conn)
{
    ASSERT(conn_has_asked_receipts(conn));
    uint32_t count = 0;
    const struct list *owed = &conn->receipts->owed;
    for (const struct list *at = owed->next; at != owed; at = at->next) {
        count++;
    }
    return count;
}

bool conn_has_fewer_receipts(struct conn *conn, uint32_t count)
{
    if (conn->receipts != NULL && conn->receipts->count >= count) {
        collect(conn->receipts);
    }
    return conn->receipts == NULL || conn->receipts->count < count;
}

void receipts_doubt(const struct conn *subscriber)
{
    struct server *server = subscriber->server;
    server->doubts++;
    server->doubted_until_ms = server->now_ms + POP_DOUBT_MS;
}

void receipts_doubt_ended(const struct conn *subscriber)
{
    struct server *server = subscriber->server;
    for (struct conn *conn = NULL; (conn = server_next_conn(server, conn)) != NULL;) {
        server->stats.late_doubts +=
            conn->receipts != NULL && conn->receipts->count == 0 && conn->info.owed == 0;
    }
}

void receipts_await_reset(struct conn *conn)
{
    if (conn->receipts != NULL || conn->info.waiter != NULL) {
        receipts_open(conn);
        conn->receipts->resets_until_ms = conn->server->now_ms + POP_DOUBT_MS;
    }
}

bool server_awaits_receipts(const struct server *server)
{
    return !list_is_empty(&server->receipts);
}

static void collect_all(struct server *server, bool is_periodic)
{
    for (struct list *at = server->receipts.next, *next = NULL; at != &server->receipts;
         at = next) {
        next = at->next;
        struct conn_receipts *all = OWNER_OF(at, struct conn_receipts, in_server);
        if (is_periodic) {
            all->looks++;
        } else if (all->looks >= FRESH_LOOKS) {
            continue;
        }
        collect(all);
        if (all->conn->is_closing || all->conn->is_ended) {
            /* A closing connection may have been waiting only for these acknowledgements. */
            conn_mark_dirty(all->conn);
        }
    }
}

void server_collect_receipts(struct server *server)
{
    collect_all(server, /* is_periodic= */ true);
}

void server_collect_fresh_receipts(struct server *server)
{
    collect_all(server, /* is_periodic= */ false);
}

uint64_t server_look_at_claims(struct server *server, uint64_t look)
{
    uint64_t ages = 0;
    for (struct conn *conn = NULL;
         server_owes_answers(server) && (conn = server_next_conn(server, conn)) != NULL;) {
        if (!conn_may_await_claim(conn)) {
            continue;
        }
        if (!conn_awaits(conn, conn->owed_tickets)) {
            conn->owed_tickets = conn_tickets(conn);
            conn->owed_look = look;
        }
        ages |= UINT64_C(1) << min_u64(look - conn->owed_look, 63);
    }
    return ages;
}

/* ── for the connection ──────────────────────────────────────────────────────────────────────── */

void receipts_answer(struct conn *conn, uint64_t ticket, const struct reply *reply, bool is_silent)
{
    struct conn_receipts *all = conn->receipts;
    for (struct list *at = all->owed.next, *next = NULL;
         at != &all->owed && receipt_at(at)->ticket <= ticket; at = next) {
        struct receipt *receipt = receipt_at(at);
        next = at->next;
        if (receipt->ticket < ticket) {
            continue;
        }
        if (!receipt->calls->is_wanted(receipt, reply) || is_silent || conn->socket == NULL) {
            receipt_cancel(receipt);
            continue;
        }
        receipt->is_answered = true;
        all->looks = 0;
        receipt_move(receipt, &all->answered);
        if (list_is_empty(&all->in_server)) {
            list_push(&conn->server->receipts, &all->in_server);
        }
    }
}

/* Records where each reply whose delivery is tracked ends in the output.  It does nothing while a
 * long value being streamed makes the positions unknown, or after a TCP reset, which discards the
 * output. */
void receipts_place(struct conn *conn)
{
    struct conn_receipts *all = conn->receipts;
    if (conn->gaps != NULL || conn->info.is_reset) {
        return;
    }
    for (struct list *at = all->answered.next, *next = NULL; at != &all->answered; at = next) {
        struct receipt *receipt = receipt_at(at);
        next = at->next;
        if (receipt->ticket < conn->slots_head) {
            receipt->end = conn->info.bytes_out + conn->output.size - conn->output_sent;
            receipt_move(receipt, &all->placed);
        }
    }
}

bool receipts_are_in(struct conn *conn)
{
    collect(conn->receipts);
    return list_is_empty(&conn->receipts->in_server) || conn->receipts->is_silent;
}

void receipts_close(struct conn *conn)
{
    conn->receipts->is_closing = true;
    collect(conn->receipts);
    give_up(&conn->receipts->answered);
    give_up(&conn->receipts->placed);
    list_remove(&conn->receipts->in_server);
}

void receipts_free(struct conn *conn)
{
    give_up(&conn->receipts->owed);
    give_up(&conn->receipts->answered);
    give_up(&conn->receipts->placed);
    list_remove(&conn->receipts->in_server);
    mem_free(conn->receipts);
}
