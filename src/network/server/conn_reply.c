/*
 * conn_reply.c — a connection's answers: in request order, whatever is answered first.
 *
 * With nothing owed an answer is encoded straight into the output.  The oldest missing answer, too:
 * so writes that end in order cost no copy.  Everything else waits as the picture in conn.h shows.
 *
 * Read next: conn.h, reply.h.
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/prefetch.h"

enum {
    DROP_BYTES = 64 << 10, /* sent bytes at the front of a buffer are worth dropping */
    SILENT_TICKS = 2,      /* so often it was looked at and had taken nothing: it sends first */
};

/* ── buffers ─────────────────────────────────────────────────────────────────────────────────── */

/* Gives an empty buffer its first memory, if possible some that was used before.  When very many
 * connections answer at once each begins small. */
static void buffer_equip(struct server *server, struct buffer *buffer)
{
    if (LIKELY(buffer->capacity > 0)) {
        return;
    }
    if (server->spares_count > 0) {
        *buffer = server->spares[--server->spares_count];
    } else {
        bool is_crowded = server->buffers_in_use >= SERVER_SPARES_MAX;
        (void)buffer_reserve(buffer, is_crowded ? CROWDED_BYTES : SPARE_BYTES);
    }
    server->buffers_in_use += 1;
}

/* Empties a buffer and keeps its memory for others, unless there is enough of that. */
static void buffer_retire(struct server *server, struct buffer *buffer)
{
    ASSERT(server->buffers_in_use > 0);
    server->buffers_in_use -= 1;
    bool is_useful = buffer->capacity >= SPARE_BYTES && buffer->capacity <= SPARE_BYTES_MAX;
    if (is_useful && server->spares_count < SERVER_SPARES_MAX) {
        buffer->size = 0;
        server->spares[server->spares_count++] = *buffer;
        *buffer = (struct buffer){ 0 };
    } else {
        buffer_free(buffer);
    }
}

static void buffer_abandon(struct server *server, struct buffer *buffer)
{
    if (buffer->capacity > 0) {
        buffer_retire(server, buffer);
    }
}

/* Drops the first *used bytes once they are most of the buffer, so that each byte moves at most
 * once on average. */
static void buffer_drop(struct server *server, struct buffer *buffer, size_t *used)
{
    if (*used == buffer->size) {
        buffer_retire(server, buffer);
        *used = 0;
    } else if (*used >= DROP_BYTES && *used > buffer->size / 2) {
        buffer_consume(buffer, *used);
        *used = 0;
    }
}

/* ── answering ───────────────────────────────────────────────────────────────────────────────── */

static struct slot *slot_at(const struct conn *conn, uint64_t ticket)
{
    return &conn->slots[ticket & (conn->slots_capacity - 1)];
}

/* The slots that a pipeline needs next: other connections have had the cache meanwhile. */
static void slots_fetch(const struct conn *conn, uint64_t ticket)
{
    const struct slot *ahead = slot_at(conn, ticket + 2);
    prefetch_line(ahead);
    prefetch_line(&ahead->is_answered);
}

static struct reply *answer_begin(struct conn *conn, struct buffer *out, enum protocol protocol,
                                  struct slice id)
{
    struct server *server = conn->server;
    ASSERT(server->reply_conn == NULL);
    if (out != &server->scratch) {
        buffer_equip(server, out);
    }
    server->reply_conn = conn;
    reply_begin(&server->reply, protocol, out, id);
    server->reply.gaps_left = REPLY_GAPS_MAX;
    return &server->reply;
}

/* Ends it; returns its size, or 0 after taking it back when nobody is to see it. */
static size_t answer_end(struct conn *conn, bool is_silent)
{
    struct server *server = conn->server;
    struct reply *reply = &server->reply;
    ASSERT(server->reply_conn == conn);
    reply_end(reply);
    server->reply_conn = NULL;
    if (UNLIKELY(is_silent || conn->socket == NULL || reply->out == &server->scratch)) {
        reply->out->size = reply->start;
        gaps_release(reply->gaps);
        reply->gaps = NULL;
    } else if (UNLIKELY(server->options.closes_on_timeout)) {
        conn_hang_up_at_timeout(conn, reply);
    }
    return reply->out->size - reply->start;
}

/* The gaps of the answer that has just ended go where its bytes are: to the output or a slot. */
static void answer_place_gaps(struct conn *conn, uint64_t ticket)
{
    const struct reply *reply = &conn->server->reply;
    if (reply->out == &conn->output) {
        conn_gaps_queue(conn, conn_gaps_adopt(conn, reply->gaps, 0, /* is_after= */ false),
                        reply->start, 0);
        return;
    }
    struct slot *slot = slot_at(conn, ticket);
    if (reply->out == &conn->later) {
        *gaps_end(&slot->gaps) =
            conn_gaps_adopt(conn, reply->gaps, slot->after, /* is_after= */ true);
    } else {
        struct gap *own = conn_gaps_adopt(conn, reply->gaps, 0, /* is_after= */ false);
        *gaps_end(&own) = slot->gaps;
        slot->gaps = own;
    }
}

/* The last step of an answer: the connection may be gone behind it. */
static void answer_settle(struct conn *conn)
{
    bool is_within = (conn->is_in_pass || !conn->sends_first) && conn->gaps_count == 0 &&
                     conn_queued_bytes(conn) <= conn->server->options.output_limit_bytes;
    if (LIKELY(is_within) || conn_check_output(conn)) {
        conn_release(conn);
    }
}

static void tag_report(const struct server *server, uint32_t *tag)
{
    if (UNLIKELY(*tag != 0)) {
        server->options.on_tagged_reply(server->options.owner, *tag, &server->reply);
        *tag = 0;
    }
}

static enum protocol conn_protocol(const struct conn *conn)
{
    ASSERT(conn->info.protocol != PROTOCOL_UNKNOWN);
    return UNLIKELY(conn->is_json) ? PROTOCOL_JSON : conn->info.protocol;
}

struct reply *conn_reply_begin(struct conn *conn, struct slice id)
{
    ASSERT(conn->in_hand > 0);
    conn->in_hand -= 1;
    if (UNLIKELY(conn->info.reply_mode == CONN_REPLY_SKIP_NEXT)) {
        conn->info.reply_mode = CONN_REPLY_SKIP;
    }
    struct buffer *out = &conn->output;
    if (conn->slots_head != conn->slots_tail) {
        out = &conn->later;
    }
    if (UNLIKELY(conn->socket == NULL)) {
        out = &conn->server->scratch;
    }
    return answer_begin(conn, out, conn_protocol(conn), id);
}

void conn_reply_end(struct conn *conn)
{
    /* The mode of the end decides: CLIENT REPLY ON is answered, OFF and SKIP are not. */
    bool is_silent = conn->info.reply_mode != CONN_REPLY_ON;
    if (conn->info.reply_mode == CONN_REPLY_SKIP) {
        conn->info.reply_mode = CONN_REPLY_ON;
    }
    const struct buffer *out = conn->server->reply.out;
    tag_report(conn->server, &conn->info.reply_tag);
    size_t size = answer_end(conn, is_silent);
    if (UNLIKELY(conn->server->reply.gaps != NULL)) {
        answer_place_gaps(conn, conn->slots_tail - 1);
    }
    if (out == &conn->later) {
        slot_at(conn, conn->slots_tail - 1)->after += size;
    } else {
        conn_mark_dirty(conn);
    }
    answer_settle(conn);
}

/* ── deferring ───────────────────────────────────────────────────────────────────────────────── */

static void slots_grow(struct conn *conn)
{
    uint32_t capacity = conn->slots_capacity == 0 ? SLOTS_FIRST : conn->slots_capacity * 2;
    ASSERT(capacity <= 2 * CONN_SLOTS_MAX);
    struct slot *slots = mem_alloc(capacity * sizeof(slots[0]));
    for (uint64_t ticket = conn->slots_head; ticket != conn->slots_tail; ticket++) {
        slots[ticket & (capacity - 1)] = *slot_at(conn, ticket);
    }
    mem_free(conn->slots);
    conn->slots = slots;
    conn->slots_capacity = capacity;
}

uint64_t conn_defer(struct conn *conn, struct slice id)
{
    ASSERT(conn->in_hand > 0);
    conn->in_hand -= 1;
    if (UNLIKELY(conn->slots_tail - conn->slots_head == conn->slots_capacity)) {
        slots_grow(conn);
    }
    uint64_t ticket = conn->slots_tail++;
    struct slot *slot = slot_at(conn, ticket);
    *slot = (struct slot){ .protocol = conn_protocol(conn), .tag = conn->info.reply_tag };
    conn->info.reply_tag = 0;
    slots_fetch(conn, ticket);
    if (UNLIKELY(id.size > 0)) {
        slot->id = mem_alloc(id.size);
        slot->id_size = (uint32_t)id.size;
        memcpy(slot->id, id.data, id.size);
    }
    if (UNLIKELY(conn->info.reply_mode != CONN_REPLY_ON)) {
        slot->is_silent = true;
        if (conn->info.reply_mode != CONN_REPLY_OFF) {
            conn->info.reply_mode = CONN_REPLY_ON;
        }
    }
    conn->info.owed += 1;
    conn->server->owed += 1;
    conn->server->deep_count += conn->info.owed == PIPELINE_DEEP;
    return ticket;
}

void conn_weigh(struct conn *conn, uint64_t ticket, size_t request_bytes)
{
    conn->owed_bytes += request_bytes;
    slot_at(conn, ticket)->request_bytes += request_bytes;
}

struct reply *conn_deferred_begin(struct conn *conn, uint64_t ticket)
{
    ASSERT(ticket - conn->slots_head < conn->slots_tail - conn->slots_head);
    struct slot *slot = slot_at(conn, ticket);
    ASSERT(!slot->is_answered);
    slots_fetch(conn, ticket);
    struct buffer *out = &conn->output;
    if (UNLIKELY(slot->is_silent || conn->socket == NULL)) {
        out = &conn->server->scratch;
    } else if (ticket != conn->slots_head) {
        out = &slot->bytes;
        (void)buffer_reserve(out, 1); /* small: it is not worth a spare */
    }
    return answer_begin(conn, out, slot->protocol, (struct slice){ slot->id, slot->id_size });
}

/* Moves what has become sendable to the output. */
static void slots_advance(struct conn *conn)
{
    while (conn->slots_head != conn->slots_tail) {
        struct slot *slot = slot_at(conn, conn->slots_head);
        if (!slot->is_answered) {
            break;
        }
        if (UNLIKELY(slot->gaps != NULL)) {
            conn_gaps_queue(conn, slot->gaps, conn->output.size,
                            conn->output.size + slot->bytes.size);
        }
        if (slot->bytes.capacity > 0) {
            conn->early_bytes -= slot->bytes.size;
            conn->early_capacity -= slot->bytes.capacity;
            buffer_equip(conn->server, &conn->output);
            buffer_append_slice(&conn->output, buffer_slice(&slot->bytes));
            buffer_free(&slot->bytes);
        }
        if (UNLIKELY(slot->id != NULL)) {
            mem_free(slot->id);
        }
        if (slot->after > 0) {
            buffer_equip(conn->server, &conn->output);
            buffer_append(&conn->output, conn->later.data + conn->later_at, slot->after);
            conn->later_at += slot->after;
        }
        conn->slots_head += 1;
    }
    if (conn->later.capacity > 0) {
        buffer_drop(conn->server, &conn->later, &conn->later_at);
    }
}

void conn_deferred_end(struct conn *conn, uint64_t ticket)
{
    struct slot *slot = slot_at(conn, ticket);
    ASSERT(conn->info.owed > 0);
    ASSERT(!slot->is_answered);
    const struct buffer *out = conn->server->reply.out;
    if (slot->reserved_bytes > 0) {
        conn_window_release(conn, slot, &conn->server->reply);
    }
    tag_report(conn->server, &slot->tag);
    if (UNLIKELY(conn->receipts != NULL)) {
        receipts_answer(conn, ticket, &conn->server->reply, out == &conn->server->scratch);
    }
    size_t size = answer_end(conn, /* is_silent= */ false);
    if (UNLIKELY(conn->server->reply.gaps != NULL)) {
        answer_place_gaps(conn, ticket);
    }
    if (out == &slot->bytes) {
        conn->early_bytes += size;
        conn->early_capacity += out->capacity;
    }
    slot->is_answered = true;
    conn->server->deep_count -= conn->info.owed == PIPELINE_DEEP;
    if (UNLIKELY(conn->yields_for > 0)) {
        conn->yields_for--;
    }
    conn->info.owed -= 1;
    conn->server->owed -= 1;
    conn->owed_bytes -= slot->request_bytes;
    if (ticket == conn->slots_head) {
        slots_advance(conn);
        conn_mark_dirty(conn);
    } else if (size > CROWDED_BYTES) {
        conn_count(conn); /* no flush is going to */
    }
    if (UNLIKELY(conn->socket == NULL)) {
        conn_count(conn);
    }
    if (UNLIKELY(conn->is_blocked)) {
        conn_unblock(conn);
    }
    answer_settle(conn);
}

void conn_deferred_cancel(struct conn *conn, uint64_t ticket)
{
    (void)answer_end(conn, /* is_silent= */ true);
    buffer_free(&slot_at(conn, ticket)->bytes);
}

void conn_close_instead(struct conn *conn, uint64_t ticket)
{
    slot_at(conn, ticket)->is_silent = true;
    conn_close_after_reply(conn);
}

bool conn_is_next(const struct conn *conn, uint64_t ticket)
{
    return conn->slots_head == ticket;
}

uint64_t conn_tickets(const struct conn *conn)
{
    return conn->slots_tail;
}

bool conn_is_silent(const struct conn *conn, uint64_t ticket)
{
    if (ticket == conn->slots_tail) {
        return conn->info.reply_mode != CONN_REPLY_ON;
    }
    return ticket >= conn->slots_head && ticket < conn->slots_tail &&
           slot_at(conn, ticket)->is_silent;
}

bool conn_awaits(const struct conn *conn, uint64_t tickets)
{
    return conn->slots_head < tickets;
}

bool conn_awaits_between(const struct conn *conn, uint64_t first, uint64_t end)
{
    ASSERT(end <= conn->slots_tail);
    while (end > first && end > conn->slots_head) {
        if (!slot_at(conn, --end)->is_answered) {
            return true;
        }
    }
    return false;
}

void conn_note_write(struct conn *conn)
{
    conn->info.writing = conn->slots_tail;
}

static bool list_has_writes(const struct conn_list *list)
{
    for (const struct conn *at = list->first; at != NULL; at = at->links[CONN_LIST_LIFE].next) {
        const struct conn_waiter *waiter = at->info.waiter;
        if (conn_awaits(at, at->info.writing) && (waiter == NULL || waiter->is_trying)) {
            return true;
        }
    }
    return false;
}

bool server_owes_answers(const struct server *server)
{
    return server->owed > server->waiters;
}

bool server_has_writes(const struct server *server)
{
    return list_has_writes(&server->open) || list_has_writes(&server->detached);
}

/* ── pushing ─────────────────────────────────────────────────────────────────────────────────── */

bool conn_drop(struct conn *conn)
{
    conn->is_dropped = true;
    return conn_close_after_reply(conn);
}

/* The limit that so much more would exceed, or NULL.  All connections together are brought within
 * theirs by server_flush; but one message may go to thousands of them before that. */
static const char *limit_in_the_way(struct conn *conn, size_t size, uint64_t of_all)
{
    struct server *server = conn->server;
    const struct server_options *options = &server->options;
    size_t queued = conn_queued_bytes(conn) + conn->pushed_gaps_bytes + size;
    if (LIKELY(queued < SPARE_BYTES)) {
        return NULL;
    }
    uint64_t limit = conn_output_limit(conn);
    if (limit > 0 && queued > limit) {
        server->stats.output_closed += 1;
        return "client-output-buffer-limit";
    }
    conn_count(conn);
    uint64_t all = server->stats.output_buffer_bytes + of_all;
    if (options->buffers_limit_bytes > 0 && all / 2 > options->buffers_limit_bytes) {
        server->stats.evicted += 1;
        return "maxmemory-clients";
    }
    return NULL;
}

bool conn_may_keep(struct conn *conn, size_t size, uint64_t all)
{
    const char *limit = conn->is_closing ? NULL : limit_in_the_way(conn, size, all);
    if (UNLIKELY(limit != NULL)) {
        conn->overrun_of = limit;
        (void)conn_drop(conn);
    }
    return !conn->is_closing;
}

void conn_push_with_gap(struct conn *conn, struct slice bytes, struct gap *gap)
{
    ASSERT(conn->server->reply_conn != conn);
    size_t size = bytes.size + (UNLIKELY(gap != NULL) ? gap->bytes : 0);
    if (UNLIKELY(conn->socket == NULL || !conn_may_keep(conn, size, size))) {
        gaps_release(gap);
        return;
    }
    if (UNLIKELY(gap != NULL)) {
        gap->is_pushed = true;
    }
    struct buffer *out = &conn->output;
    if (conn->slots_head != conn->slots_tail &&
        (conn_awaits(conn, conn->info.pushes_behind) || conn_awaits(conn, conn->pushed_behind))) {
        struct slot *last = slot_at(conn, conn->slots_tail - 1);
        out = &conn->later;
        *gaps_end(&last->gaps) = conn_gaps_adopt(conn, gap, last->after, /* is_after= */ true);
        last->after += bytes.size;
        conn->pushed_behind = conn->slots_tail;
    } else if (UNLIKELY(gap != NULL)) {
        conn_gaps_queue(conn, conn_gaps_adopt(conn, gap, 0, /* is_after= */ false), out->size, 0);
    }
    buffer_equip(conn->server, out);
    buffer_append_slice(out, bytes);
    conn->pushed_bytes += size;
    conn_mark_dirty(conn);
    if (UNLIKELY(size >= SPARE_BYTES)) {
        conn_count(conn);
    }
}

void conn_push(struct conn *conn, struct slice bytes)
{
    conn_push_with_gap(conn, bytes, NULL);
}

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

void conn_mark_dirty(struct conn *conn)
{
    if (!conn->is_dirty && conn->socket != NULL) {
        conn->is_dirty = true;
        conn_list_push(&conn->server->dirty, CONN_LIST_DIRTY, conn);
    }
}

bool conn_send(struct conn *conn, const char *data, size_t end, size_t *sent)
{
    size_t unsent = end - *sent;
    if (unsent == 0 || conn->is_send_blocked) {
        return true;
    }
    struct server *server = conn->server;
    int64_t taken = io_send(server->io, conn->socket, slice_make(data + *sent, unsent));
    if (taken < 0) {
        (void)conn_survives(conn, taken);
        return false;
    }
    ASSERT((size_t)taken <= unsent);
    *sent += (size_t)taken;
    conn->info.bytes_out += (uint64_t)taken;
    server->stats.bytes_out += (uint64_t)taken;
    conn->is_send_blocked = (size_t)taken < unsent;
    if (taken > 0) {
        conn->sends_first = false;
        conn->silent_ticks = 0;
    }
    return true;
}

/* Sends; false when the connection broke. */
static bool output_send(struct conn *conn)
{
    if (UNLIKELY(conn->gaps != NULL) && !conn_gaps_send(conn)) {
        return false;
    }
    return conn->gaps != NULL ||
           conn_send(conn, conn->output.data, conn->output.size, &conn->output_sent);
}

/* Once a turn, as if the client read everything: so its requests still give way to others.  False:
 * the connection is over. */
COLD static bool output_discard(struct conn *conn)
{
    if (!conn->info.is_reset || conn->info.stream_command != NULL) {
        return false;
    }
    conn_gaps_discard(conn);
    conn->output_sent = conn->output.size;
    return true;
}

/* Notes whether more output waits than is good. */
static void note_clogged(struct conn *conn, bool is_clogged)
{
    if (LIKELY(conn->is_clogged == is_clogged)) {
        return;
    }
    conn->is_clogged = is_clogged;
    conn->silent_ticks = 0;
    conn->pushed_bytes = 0;
    if (is_clogged) {
        conn_list_push(&conn->server->clogged, CONN_LIST_CLOGGED, conn);
    } else {
        conn_list_remove(&conn->server->clogged, CONN_LIST_CLOGGED, conn);
    }
}

void conn_listen(struct conn *conn)
{
    ASSERT(conn->is_clogged);
    if (!conn->is_send_blocked) {
        return;
    }
    if (conn->silent_ticks < SILENT_TICKS) {
        conn->silent_ticks++;
    }
    conn->sends_first = conn->silent_ticks == SILENT_TICKS;
    conn_steer(conn);
    if (conn_gaps_stalled_bytes(conn) > 0) {
        conn_mark_dirty(conn); /* the limits are looked at */
    }
}

void conn_flush(struct conn *conn)
{
    struct server *server = conn->server;
    if (UNLIKELY(conn->overrun_of != NULL)) {
        conn_overrun(conn, conn->overrun_of);
        return;
    }
    if (UNLIKELY(conn->hangs_up)) {
        (void)conn_send(conn, conn->output.data, conn->last_output, &conn->output_sent);
        conn_kill(conn);
        return;
    }
    bool has_sent = LIKELY(!conn->info.is_reset) && output_send(conn);
    if (UNLIKELY(conn->receipts != NULL)) {
        receipts_place(conn);
    }
    if ((!has_sent && !output_discard(conn)) || UNLIKELY(conn->is_dropped)) {
        conn_kill(conn);
        return;
    }
    size_t queued = conn_queued_weight(conn);
    if (UNLIKELY(!conn_check_output(conn))) {
        return;
    }
    bool is_over = conn->is_closing || (conn->is_ended && !conn->is_blocked);
    if (UNLIKELY(is_over && conn->info.owed == 0 && queued == 0) && conn_may_close(conn)) {
        conn_kill(conn);
        return;
    }
    if (conn->output.capacity > 0) {
        size_t sent = conn->output_sent;
        buffer_drop(server, &conn->output, &conn->output_sent);
        for (struct gap *gap = conn->gaps; gap != NULL && sent != conn->output_sent;
             gap = gap->next) {
            gap->at -= sent;
        }
    }
    /* A blocked connection stays so until half of its room is free. */
    note_clogged(conn, queued >= CONN_OUTPUT_PAUSE_BYTES / 2 || queued >= conn->output_room / 2);
    if (UNLIKELY(queued >= conn->output_room)) {
        conn_block(conn);
    } else if (UNLIKELY(conn->sends_first)) {
        conn_steer(conn);
    }
    conn_count(conn);
    conn_unblock(conn);
}

/* ── memory ──────────────────────────────────────────────────────────────────────────────────── */

void conn_reply_trim(struct conn *conn)
{
    if (conn->slots_capacity > 0 && conn->slots_head == conn->slots_tail) {
        mem_free(conn->slots);
        conn->slots = NULL;
        conn->slots_capacity = 0;
    }
}

void conn_reply_forget(struct conn *conn)
{
    for (uint64_t ticket = conn->slots_head; ticket != conn->slots_tail; ticket++) {
        struct slot *slot = slot_at(conn, ticket);
        buffer_free(&slot->bytes);
        slot->after = 0;
        conn_gaps_release(conn, &slot->gaps);
    }
    conn_gaps_release(conn, &conn->gaps);
    buffer_free(&conn->slice);
    buffer_abandon(conn->server, &conn->output);
    buffer_abandon(conn->server, &conn->later);
    conn->output_sent = 0;
    conn->later_at = 0;
    conn->early_bytes = 0;
    conn->early_capacity = 0;
}

void conn_reply_free(struct conn *conn)
{
    conn_reply_forget(conn);
    for (uint64_t ticket = conn->slots_head; ticket != conn->slots_tail; ticket++) {
        mem_free(slot_at(conn, ticket)->id);
    }
    mem_free(conn->slots);
    conn->slots = NULL;
    conn->slots_capacity = 0;
    conn->slots_head = conn->slots_tail;
}
