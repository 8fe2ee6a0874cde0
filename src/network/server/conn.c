/*
 * conn.c — a connection's life, and the requests it sends.
 *
 * Read next: conn.h (the picture), conn_reply.c (the answers).
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/shared_buffer.h"
#include "io/log.h"
#include "network/server/transaction.h"

enum {
    COPIED_BYTES_MAX = 1 << 10,    /* less input than this is copied: it costs nothing */
    TOP_UP_FIRST_BYTES = 256,      /* completes most requests that were cut in two */
    INPUT_SHRINK_BYTES = 64 << 10, /* a larger input buffer that is mostly empty is given back */
    /* Programs that copy a file to a socket send multiples of this. */
    STREAM_BLOCK_BYTES = 1 << 10,
};

static const struct parse_limits limits_noauth = {
    .databases = DATABASES_MAX,
    .args_max = REQUEST_NOAUTH_ARGS_MAX,
    .bytes_max = REQUEST_NOAUTH_BYTES_MAX,
    .arg_bytes_max = REQUEST_NOAUTH_BYTES_MAX,
};

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

void conn_open(struct server *server, struct io_socket *socket, enum port_kind kind)
{
    struct conn *conn = mem_zalloc(sizeof(*conn));
    conn->server = server;
    conn->socket = socket;
    conn->info.id = ++server->next_id;
    conn->doubts_seen = server->doubts;
    conn->info.login.authenticated = !server->options.auth_required;
    conn->info.login.is_checked = server->options.is_default_checked;
    conn->info.port_kind = kind;
    conn->info.created_ms = server->now_ms;
    conn->info.active_ms = server->now_ms;
    conn->info.descriptor = io_socket_descriptor(server->io, socket);
    conn->output_room = CONN_OUTPUT_PAUSE_BYTES;
    conn->dropped_from = UINT64_MAX;
    conn->probe_depth = WINDOW_FIRST_DEPTH;
    io_socket_name(server->io, socket, /* remote= */ true, conn->info.address,
                   sizeof(conn->info.address));
    io_socket_name(server->io, socket, /* remote= */ false, conn->info.local_address,
                   sizeof(conn->info.local_address));
    conn_table_add(server, conn);
    conn_list_push(&server->open, CONN_LIST_LIFE, conn);
    server->stats.clients += 1;
    server->stats.connections_total += 1;
    io_socket_own(server->io, socket, conn);
    reserve_enter(conn);
}

bool conn_is_encrypted(const struct conn *conn)
{
    return conn->socket != NULL &&
           io_socket_security(conn->server->io, conn->socket, NULL).is_encrypted;
}

struct spool *conn_spool(struct conn *conn)
{
    ASSERT(conn->is_in_pass && conn->input_at > 0);
    if (conn->spool == NULL) {
        struct buffer same = conn->input;
        conn->spool = spool_new(&same);
    }
    return conn->spool;
}

/* If somebody has kept the spool, what was not parsed gets memory of its own. */
COLD static void input_take_back(struct conn *conn)
{
    if (conn->spool->refs == 1) {
        conn->spool->bytes = (struct buffer){ 0 };
    } else {
        struct buffer rest = { 0 };
        buffer_append(&rest, conn->input.data + conn->input_at, conn->input.size - conn->input_at);
        conn->input = rest;
        conn->input_at = 0;
    }
    spool_drop(conn->spool);
    conn->spool = NULL;
}

static void input_free(struct conn *conn)
{
    if (conn->spool != NULL) {
        input_take_back(conn);
    }
    buffer_free(&conn->input);
    conn->input_at = 0;
    conn->input_copied = 0;
    if (!conn->is_json) {
        resp_parser_deinit(&conn->resp);
    }
}

void conn_free(struct conn *conn)
{
    input_free(conn);
    if (conn->is_json) {
        json_parser_deinit(&conn->json);
    }
    conn_reply_free(conn);
    if (UNLIKELY(conn->receipts != NULL)) {
        receipts_free(conn);
    }
    transaction_free(&conn->info);
    conn_count(conn);
    buffer_free(&conn->info.settings.name);
    buffer_free(&conn->info.settings.lib_name);
    buffer_free(&conn->info.settings.lib_version);
    mem_free(conn->info.rate);
    mem_free(conn->info.seen);
    mem_free(conn);
}

void conn_release(struct conn *conn)
{
    struct server *server = conn->server;
    bool is_kept = conn->socket != NULL || conn->is_in_pass || conn->info.owed > 0 ||
                   server->reply_conn == conn || conn->info.is_pinned;
    if (LIKELY(is_kept)) {
        return;
    }
    if (UNLIKELY(conn->info.subscriber != NULL)) { /* by a request that ran after conn_kill */
        server->options.on_subscriber_gone(conn->info.subscriber);
    }
    conn_list_remove(&server->detached, CONN_LIST_LIFE, conn);
    conn_free(conn);
}

static void leave_lists(struct conn *conn)
{
    struct server *server = conn->server;
    if (server->ticked == conn) {
        server->ticked = conn->links[CONN_LIST_LIFE].next;
    }
    conn_table_remove(server, conn);
    conn_list_remove(&server->open, CONN_LIST_LIFE, conn);
    if (conn->is_dirty) {
        conn_list_remove(&server->dirty, CONN_LIST_DIRTY, conn);
        conn->is_dirty = false;
    }
    if (conn->is_resumable) {
        conn_list_remove(&server->resumable, CONN_LIST_RESUMABLE, conn);
        conn->is_resumable = false;
    }
    if (conn->is_clogged) {
        conn_list_remove(&server->clogged, CONN_LIST_CLOGGED, conn);
        conn->is_clogged = false;
    }
    if (conn->is_suspended) {
        conn_list_remove(&server->suspended, CONN_LIST_SUSPENDED, conn);
        conn->is_suspended = false;
    }
    if (conn->has_yielded) {
        conn_list_remove(&server->yielded, CONN_LIST_RESUMABLE, conn);
        conn->has_yielded = false;
    }
    if (conn->is_filling) {
        conn_list_remove(&server->filling, CONN_LIST_FILLING, conn);
        conn->is_filling = false;
    }
    conn_leave_turns(conn);
    budget_line_leave(conn);
    server->stats.paused -= conn->is_blocked ? 1 : 0;
    conn->is_blocked = false;
    reserve_leave(conn);
    server->stats.clients -= 1;
}

void conn_tell_waiter(const struct conn *conn)
{
    if (UNLIKELY(conn->info.waiter != NULL)) {
        (void)conn->info.waiter->interrupt(conn->info.waiter, CONN_GONE);
    }
}

void conn_kill(struct conn *conn)
{
    if (conn->socket == NULL) {
        return;
    }
    struct server *server = conn->server;
    if (UNLIKELY(conn->receipts != NULL)) {
        receipts_close(conn);
    }
    conn_report_activity(conn);
    io_close(server->io, conn->socket);
    conn->socket = NULL;
    conn_tell_waiter(conn);
    leave_lists(conn);
    conn_list_push(&server->detached, CONN_LIST_LIFE, conn);
    if (conn->info.subscriber != NULL) {
        server->options.on_subscriber_gone(conn->info.subscriber);
    }
    if (conn->info.login.user != NULL) { /* which may go before its requests are answered */
        conn->info.login.user = NULL;
        conn->info.login.authenticated = false;
    }
    if (!conn->is_in_pass) {
        input_free(conn); /* in a pass its arguments are still in use */
    }
    if (server->reply_conn != conn) {
        conn_reply_forget(conn);
    }
    conn_count(conn);
    conn_release(conn);
}

bool conn_close_after_reply(struct conn *conn)
{
    bool was_open = conn->socket != NULL && !conn->is_closing;
    if (conn->socket != NULL) {
        conn->is_closing = true; /* what still arrives is read and dropped */
        conn_mark_dirty(conn);
    }
    return was_open;
}

/* ── holding back ────────────────────────────────────────────────────────────────────────────── */

static bool has_listening_gap(const struct conn *conn)
{
    return conn->gaps != NULL && conn->gaps->hear != NULL;
}

void conn_steer(struct conn *conn)
{
    struct server *server = conn->server;
    /* A client that only waits for its requests to be carried out cannot deadlock. */
    bool may_deadlock = conn->sends_first && conn_queued_weight(conn) >= conn->output_room / 2;
    /* Only reading shows that the client has given up meanwhile. */
    bool waits = conn->info.order.stopped_ms != 0 ||
                 (conn->info.waiter == NULL && conn->rest_until_ms == 0 &&
                  conn_awaits(conn, conn->answers_first));
    bool is_read = !conn->is_blocked || (may_deadlock && !server->is_held) ||
                   has_listening_gap(conn) || conn->is_closing ||
                   (conn->info.waiter != NULL && conn_input_bytes(conn) < COMMAND_BYTES_MAX) ||
                   (waits && conn_input_bytes(conn) < server->owed_room);
    bool is_paused = conn->is_ended || conn->awaits_turn || !is_read;
    if (is_paused == conn->is_paused) {
        return;
    }
    conn->is_paused = is_paused;
    if (is_paused) {
        io_recv_pause(server->io, conn->socket);
    } else {
        io_recv_resume(server->io, conn->socket);
    }
}

void conn_set_waiter(struct conn *conn, struct conn_waiter *waiter)
{
    conn->server->waiters += waiter != NULL;
    conn->server->waiters -= conn->info.waiter != NULL;
    conn->info.waiter = waiter;
    conn_count(conn);
    if (conn->socket != NULL && waiter != NULL) {
        conn_steer(conn);
    }
}

void conn_block(struct conn *conn)
{
    ASSERT(conn->socket != NULL);
    if (!conn->is_blocked) {
        conn->is_blocked = true;
        conn->server->stats.paused += 1;
    }
    conn_steer(conn);
}

static void make_resumable(struct conn *conn)
{
    if (!conn->is_resumable) {
        conn->is_resumable = true;
        conn_list_push(&conn->server->resumable, CONN_LIST_RESUMABLE, conn);
    }
}

/* To be called when the input or the share may have changed, outside a pass. */
static void output_room_refresh(struct conn *conn)
{
    size_t room = conn->sends_first ? conn_input_bytes(conn) / 4 : 0;
    uint64_t share = conn->server->share_bytes;
    size_t least = share < CONN_OUTPUT_PAUSE_BYTES ? share : CONN_OUTPUT_PAUSE_BYTES;
    room = room > least ? room : least;
    if (UNLIKELY(room < conn->output_room) && conn->is_send_blocked) {
        conn_mark_dirty(conn); /* it may count as clogged now */
    }
    conn->output_room = room;
}

/* True when the answers owed or unsent exceed the bounds divided by `part`. */
static ALWAYS_INLINE bool is_over(const struct conn *conn, uint32_t part)
{
    return conn->slots_tail - conn->slots_head + conn->in_hand >= conn->server->slots_room / part ||
           conn->owed_bytes >= conn->server->owed_room / part ||
           conn_awaits(conn, conn->answers_first) || conn->is_suspended || conn->has_yielded ||
           conn->yields_for > 0 ||
           conn_queued_weight(conn) + conn->reserved_bytes >= conn->output_room / part;
}

void conn_unblock(struct conn *conn)
{
    if (conn->is_blocked && !conn->is_in_pass && !is_over(conn, 2)) {
        make_resumable(conn);
    }
}

static void pass_begin(struct conn *conn)
{
    ASSERT(!conn->is_in_pass);
    if (UNLIKELY(conn->server->share_bytes < conn->output_room)) {
        output_room_refresh(conn);
    }
    conn->server->passes += 1;
    conn->is_in_pass = true;
    conn->server->pass_taken = 0;
}

void conn_resume(struct conn *conn)
{
    ASSERT(conn->is_resumable);
    struct server *server = conn->server;
    conn_list_remove(&server->resumable, CONN_LIST_RESUMABLE, conn);
    conn->is_resumable = false;
    conn->is_blocked = false;
    server->stats.paused -= 1;
    conn_steer(conn);
    conn->fresh = (struct slice){ 0 };
    conn->fresh_uncopied = NULL;
    conn->is_borrowing = false;
    pass_begin(conn);
}

void conn_overrun(struct conn *conn, const char *limit)
{
    const char *command = conn->info.last_command;
    log_event(conn->server->options.log, LOG_WARN, "client_overrun", LOG_STR("limit", limit),
              LOG_U64("id", conn->info.id), LOG_STR("address", conn->info.address),
              LOG_U64("unread_reply_bytes", conn_queued_bytes(conn) + conn->gaps_bytes),
              LOG_U64("request_bytes", conn->input.size - conn->input_at),
              LOG_U64("waiting_bytes", conn_waiting_bytes(conn)),
              LOG_STR("command", command == NULL ? "" : command));
    conn_kill(conn);
}

uint64_t conn_output_limit(const struct conn *conn)
{
    const struct server_options *options = &conn->server->options;
    return UNLIKELY(conn->info.has_channels) && options->pubsub_limit_bytes != 0
               ? options->pubsub_limit_bytes
               : options->output_limit_bytes;
}

/* True when a connection has been over its soft limit for longer than it may. */
COLD static bool outstays_soft_limit(struct conn *conn, uint64_t held)
{
    const struct server *server = conn->server;
    uint64_t limit =
        conn->info.has_channels ? server->options.pubsub_soft_bytes : server->options.soft_bytes;
    uint64_t limit_s =
        conn->info.has_channels ? server->options.pubsub_soft_s : server->options.soft_s;
    if (limit == 0 || held < limit) {
        conn->soft_since_ms = 0;
        return false;
    }
    if (conn->soft_since_ms == 0) {
        conn->soft_since_ms = server->now_ms;
    }
    return server->now_ms > conn->soft_since_ms &&
           (server->now_ms - conn->soft_since_ms) / 1000 > limit_s;
}

bool conn_check_output(struct conn *conn)
{
    uint64_t limit = conn_output_limit(conn);
    size_t requests = conn->sends_first && !conn->is_in_pass ? conn_input_bytes(conn) : 0;
    uint64_t held = requests + conn_queued_bytes(conn);
    if (UNLIKELY(conn->gaps_count > 0)) {
        held += conn_gaps_stalled_bytes(conn);
    }
    bool is_over = limit != 0 && held > limit;
    if (UNLIKELY(conn->info.has_channels || conn->soft_since_ms != 0 ||
                 conn->server->options.soft_bytes != 0)) {
        is_over = is_over || outstays_soft_limit(conn, held);
    }
    if (LIKELY(!is_over || conn->socket == NULL)) {
        return true;
    }
    conn->server->stats.output_closed += 1;
    conn_overrun(conn, "client-output-buffer-limit");
    return false;
}

/* Keeps what arrived for a connection that is not parsed now. */
static void receive_for_later(struct conn *conn, struct slice data)
{
    buffer_append_slice(&conn->input, data);
    conn_count(conn);
    if (!conn->is_blocked) {
        conn_block(conn);
        make_resumable(conn);
    } else if (conn_check_output(conn)) {
        conn_pace(conn);
        output_room_refresh(conn);
        conn_steer(conn);
        conn_unblock(conn); /* there may be more room for answers now */
    }
}

/* No server sees whether replies are read.  It only sees a client that seems to wait for them. */
static void usage_note_input(struct conn *conn, size_t size)
{
    struct conn_info *info = &conn->info;
    bool has_paused = !conn->is_streaming && info->owed == 0 && !conn_has_input(conn) &&
                      conn_queued_bytes(conn) == 0;
    if (info->usage == CONN_USAGE_BEGUN && has_paused) {
        info->usage = CONN_USAGE_ANSWERED;
    }
    conn->is_streaming = size >= CONN_RECV_BYTES || info->bytes_in % STREAM_BLOCK_BYTES == 0;
}

bool conn_receive(struct conn *conn, struct slice data)
{
    struct server *server = conn->server;
    ASSERT(!conn->is_in_pass);
    server->stats.bytes_in += data.size;
    conn->info.bytes_in += data.size;
    if (UNLIKELY(conn->is_closing)) {
        conn->info.active_ms = conn->is_shut_down ? conn->info.active_ms : server->now_ms;
        return false;
    }
    conn->info.active_ms = server->now_ms;
    if (UNLIKELY(conn->info.usage != CONN_USAGE_ANSWERED)) {
        usage_note_input(conn, data.size);
    }
    if (UNLIKELY(has_listening_gap(conn))) {
        conn->gaps->hear(conn->gaps, data);
        return false;
    }
    if (UNLIKELY(conn->is_blocked || server->is_held || server->is_stopping)) {
        receive_for_later(conn, data);
        return false;
    }
    conn->is_borrowing = data.size > COPIED_BYTES_MAX;
    if (!conn->is_borrowing) {
        char *copy = arena_alloc(&server->arena, data.size);
        memcpy(copy, data.data, data.size);
        data.data = copy;
    }
    conn->fresh = data;
    conn->fresh_uncopied = data.data;
    pass_begin(conn);
    return true;
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static bool may_parse(struct conn *conn);
static struct slice unparsed(const struct conn *conn);
static enum parse_result parse_next(struct conn *conn, struct slice input,
                                    struct parsed_request *out_request, size_t *out_consumed);
static void consume(struct conn *conn, size_t count);
static bool top_up(struct conn *conn);
static void note_taken(const struct conn *conn, const char *begin);
static void answer_malformed(struct conn *conn);

bool conn_next_request(struct conn *conn, struct parsed_request *out_request)
{
    ASSERT(conn->is_in_pass);
    conn->may_have_more = false;
    while (LIKELY(may_parse(conn))) {
        size_t consumed = 0;
        struct slice input = unparsed(conn);
        switch (parse_next(conn, input, out_request, &consumed)) {
        case PARSE_REQUEST:
            note_taken(conn, input.data);
            consume(conn, consumed);
            conn->in_hand += 1;
            conn->info.commands += 1;
            conn->may_have_more = true;
            return true;
        case PARSE_SKIP:
            consume(conn, consumed);
            break;
        case PARSE_MORE:
            if (!top_up(conn)) {
                return false;
            }
            break;
        case PARSE_ERROR:
            consume(conn, consumed);
            conn->malformed = MALFORMED_LINE;
            conn->malformed_id = out_request->id;
            break;
        case PARSE_FATAL:
            conn->malformed = MALFORMED_STREAM;
            conn->malformed_id = (struct slice){ 0 };
            break;
        }
    }
    return false;
}

static bool may_parse(struct conn *conn)
{
    if (UNLIKELY(conn->socket == NULL || conn->is_closing)) {
        return false;
    }
    if (UNLIKELY(conn->server->pass_taken >= conn->server->pass_share) && conn_has_input(conn)) {
        conn_yield_turn(conn);
    }
    if (UNLIKELY(conn->server->is_held || is_over(conn, 1))) {
        if (conn->info.waiter != NULL && unparsed(conn).size == 0) {
            return false; /* it has sent nothing that would be held back */
        }
        conn_block(conn); /* until conn_unblock finds it drained, perhaps at the end of this pass */
        return false;
    }
    if (LIKELY(conn->malformed == MALFORMED_NOT)) {
        return true;
    }
    if (conn->in_hand > 0) {
        return false; /* their answers come first */
    }
    answer_malformed(conn);
    return !conn->is_closing;
}

static struct slice unparsed(const struct conn *conn)
{
    if (UNLIKELY(conn->input.size > conn->input_at)) {
        return slice_make(conn->input.data + conn->input_at, conn->input.size - conn->input_at);
    }
    return conn->fresh;
}

COLD static void tell_name(struct conn *conn)
{
    struct server *server = conn->server;
    struct buffer name = { 0 };
    if (server->options.on_named != NULL && conn->socket != NULL &&
        io_socket_security(server->io, conn->socket, &name).has_name) {
        server->options.on_named(server->options.owner, conn, buffer_slice(&name));
    }
    buffer_free(&name);
}

/* Finds out what a new connection speaks: its first byte tells, behind a byte order mark and empty
 * lines, which are used up.  PARSE_REQUEST: it is known. */
static enum parse_result recognise(struct conn *conn, struct slice input, size_t *out_consumed)
{
    static const char mark[] = { '\xef', '\xbb', '\xbf' };
    size_t size = input.size < sizeof(mark) ? input.size : sizeof(mark);
    if (memcmp(input.data, mark, size) == 0) {
        *out_consumed = size;
        return size < sizeof(mark) ? PARSE_MORE : PARSE_SKIP;
    }
    if (strchr("\r\n\t ", input.data[0]) != NULL && input.data[0] != '\0') {
        *out_consumed = 1;
        return PARSE_SKIP;
    }
    conn->is_json = input.data[0] == '{';
    conn->info.protocol = conn->is_json ? PROTOCOL_JSON : PROTOCOL_RESP2;
    tell_name(conn);
    return PARSE_REQUEST;
}

static enum parse_result parse_next(struct conn *conn, struct slice input,
                                    struct parsed_request *out_request, size_t *out_consumed)
{
    if (input.size == 0) {
        return PARSE_MORE;
    }
    if (UNLIKELY(conn->info.protocol == PROTOCOL_UNKNOWN)) {
        enum parse_result result = recognise(conn, input, out_consumed);
        if (result != PARSE_REQUEST) {
            return result;
        }
    }
    const struct parse_limits *limits =
        LIKELY(conn->info.login.authenticated) ? &conn->server->limits : &limits_noauth;
    struct arena *arena = &conn->server->arena;
    if (UNLIKELY(conn->is_json)) {
        conn->json.translator = &conn->server->options.translator;
        return json_parse(&conn->json, input, limits, arena, out_request, out_consumed);
    }
    enum parse_result result =
        resp_parse(&conn->resp, input, limits, arena, out_request, out_consumed);
    if (LIKELY(result == PARSE_REQUEST)) {
        names_translate(&conn->server->options.translator, &conn->server->arena, out_request);
    }
    return result;
}

static void consume(struct conn *conn, size_t count)
{
    if (LIKELY(conn->input.size == conn->input_at)) {
        conn->fresh.data += count;
        conn->fresh.size -= count;
        return;
    }
    conn->input_at += count;
    size_t left = conn->input.size - conn->input_at;
    if (left > 0 && left <= conn->input_copied) {
        /* All that is left was copied from `fresh`: go on there. */
        conn->fresh.data -= left;
        conn->fresh.size += left;
        conn->fresh_uncopied -= left;
        conn->input.size -= left;
    }
}

/* Copies some of `fresh` behind the beginning of a request in `input`; false when the request
 * cannot go on in this pass. */
static bool top_up(struct conn *conn)
{
    if (conn->input.size == conn->input_at || conn->fresh.size == 0) {
        return false;
    }
    ASSERT(conn->input_at == 0);
    size_t piece = conn->input.size < TOP_UP_FIRST_BYTES ? TOP_UP_FIRST_BYTES : conn->input.size;
    piece = piece < conn->fresh.size ? piece : conn->fresh.size;
    buffer_append(&conn->input, conn->fresh.data, piece);
    conn->input_copied += piece;
    conn->fresh.data += piece;
    conn->fresh.size -= piece;
    conn->fresh_uncopied += piece;
    return true;
}

/* ── giving requests back ────────────────────────────────────────────────────────────────────── */

static void note_taken(const struct conn *conn, const char *begin)
{
    struct server *server = conn->server;
    server->taken[server->taken_count++ % PIPELINE_BATCH] = (struct taken){ conn, begin };
    server->long_passes += ++server->pass_taken == PASS_LONG;
}

/* Forgets the connection's last requests, `count` of them; returns where they begin. */
static const char *taken_forget(const struct conn *conn, uint32_t count)
{
    struct server *server = conn->server;
    for (uint32_t i = 1; i <= PIPELINE_BATCH; i++) {
        struct taken *taken = &server->taken[(server->taken_count - i) % PIPELINE_BATCH];
        if (taken->conn == conn) {
            taken->conn = NULL;
            count--;
        }
        if (count == 0) {
            return taken->begin;
        }
    }
    UNREACHABLE();
}

bool conn_has_input(const struct conn *conn)
{
    return conn->fresh.size > 0 || conn->input.size != conn->input_at;
}

uint32_t conn_arguments_so_far(const struct conn *conn)
{
    return conn->is_json ? 0 : conn->resp.argc;
}

bool conn_may_wait(const struct conn *conn)
{
    return !conn_has_input(conn) && !conn->is_borrowing && conn->malformed == MALFORMED_NOT &&
           conn->socket != NULL && !conn->is_closing;
}

bool conn_is_full(const struct conn *conn)
{
    return conn_queued_weight(conn) + conn->reserved_bytes >= conn->output_room ||
           conn->owed_bytes >= conn->server->owed_room;
}

void conn_rest(struct conn *conn, uint32_t ms)
{
    conn->answers_first = UINT64_MAX;
    conn->rest_until_ms = conn->server->now_ms + ms;
    conn->server->has_resting = true;
}

void conn_await_answers(struct conn *conn)
{
    conn->answers_first = conn->rest_until_ms != 0 ? UINT64_MAX : conn_tickets(conn);
}

void conn_suspend(struct conn *conn)
{
    if (!conn->is_suspended && conn->socket != NULL) {
        conn->is_suspended = true;
        conn_list_push(&conn->server->suspended, CONN_LIST_SUSPENDED, conn);
    }
}

void conn_wake(struct conn *conn)
{
    if (conn->is_suspended) {
        conn->is_suspended = false;
        conn_list_remove(&conn->server->suspended, CONN_LIST_SUSPENDED, conn);
        conn_unblock(conn);
    }
}

static void fresh_rewind(struct conn *conn, const char *to)
{
    if (conn->fresh.data != to) {
        conn->fresh.size += (size_t)(conn->fresh.data - to);
        conn->fresh.data = to;
    }
}

void conn_untake(struct conn *conn, uint32_t count)
{
    ASSERT(conn->is_in_pass);
    ASSERT(count <= conn->in_hand);
    ASSERT(count <= PIPELINE_BATCH);
    if (count == 0) {
        return;
    }
    conn->in_hand -= count;
    conn->info.commands -= count;
    const char *begin = taken_forget(conn, count);
    size_t offset = (uintptr_t)begin - (uintptr_t)conn->input.data;
    if (conn->input.size > 0 && offset < conn->input.size) {
        conn->input_at = offset;
        fresh_rewind(conn, conn->fresh_uncopied);
    } else {
        fresh_rewind(conn, begin);
    }
    /* What the parser has seen behind them is read again. */
    conn->malformed = MALFORMED_NOT;
    conn->may_have_more = true;
    if (conn->is_json) {
        json_parser_deinit(&conn->json);
    } else {
        resp_parser_deinit(&conn->resp);
    }
}

bool conn_peek(struct conn *conn, size_t *at, struct parsed_request *out_request)
{
    struct slice input = unparsed(conn);
    if (conn->is_json || *at >= input.size) {
        return false;
    }
    size_t size = input.size - *at < GUEST_BYTES_MAX ? input.size - *at : GUEST_BYTES_MAX;
    size_t consumed = 0;
    struct resp_parser parser;
    resp_parser_init(&parser);
    enum parse_result result =
        resp_parse(&parser, slice_make(input.data + *at, size), &conn->server->limits,
                   &conn->server->arena, out_request, &consumed);
    resp_parser_deinit(&parser);
    *at += consumed;
    if (result == PARSE_REQUEST) {
        names_translate(&conn->server->options.translator, &conn->server->arena, out_request);
    }
    return result == PARSE_REQUEST;
}

uint64_t conn_defer_unread(struct conn *conn)
{
    ASSERT(conn->in_hand == 1);
    uint64_t ticket = conn_defer(conn, (struct slice){ 0 });
    conn->in_hand = 1;
    conn_untake(conn, 1);
    conn_await_answers(conn);
    return ticket;
}

void conn_skip(struct conn *conn, uint32_t count, size_t bytes)
{
    if (conn->socket != NULL && !conn->is_closing) { /* else its input is never parsed */
        ASSERT(!conn->is_in_pass && conn->is_blocked && bytes <= conn_input_bytes(conn));
        conn->input_at += bytes;
        conn->info.commands += count;
    }
}

/* ── the end of a pass ───────────────────────────────────────────────────────────────────────── */

static void answer_malformed(struct conn *conn)
{
    bool is_fatal = conn->malformed == MALFORMED_STREAM;
    conn->malformed = MALFORMED_NOT;
    conn->server->stats.protocol_errors += 1;
    if (!is_fatal) {
        transaction_break(&conn->info); /* its other requests must not run without this one */
    }
    conn->in_hand += 1;
    struct reply *reply = conn_reply_begin(conn, conn->malformed_id);
    reply_errorf(reply, "ERR %s", conn->is_json ? conn->json.error : conn->resp.error);
    conn_reply_end(conn);
    if (is_fatal) {
        conn_close_after_reply(conn);
    }
}

/* Gives most of a large buffer back when little of it is used any more. */
static void input_shrink(struct conn *conn)
{
    struct buffer *input = &conn->input;
    if (input->size == 0) {
        buffer_free(input);
    } else if (input->capacity > INPUT_SHRINK_BYTES && input->size < input->capacity / 4) {
        struct buffer smaller = { 0 };
        buffer_append(&smaller, input->data, input->size);
        buffer_free(input);
        *input = smaller;
    }
}

/* A very long argument has begun in earnest: one move now, instead of ever longer ones. */
static void input_make_room(struct conn *conn)
{
    struct buffer *input = &conn->input;
    size_t wanted = conn->input_at + conn->resp.awaited + 2 * (size_t)CONN_RECV_BYTES;
    if (conn->resp.awaited > conn_input_bytes(conn) && wanted > input->capacity) {
        size_t least = input->size + input->size / 2; /* there may be many such arguments */
        input->capacity = wanted > least ? wanted : least;
        input->data = mem_realloc(input->data, input->capacity);
    }
}

/* Whole requests may be left: they are parsed in another pass, not when more arrives. */
static void another_pass(struct conn *conn)
{
    conn->may_have_more = false;
    if (conn->socket == NULL) {
        return;
    }
    conn_block(conn);
    if (conn->malformed != MALFORMED_NOT) {
        answer_malformed(conn);
    }
}

/* Keeps what was not parsed for the next pass.  Of a blocked connection that may be many requests:
 * what was parsed is dropped when it is most of the buffer, so that each byte moves at most once on
 * average. */
static void input_keep(struct conn *conn)
{
    if (UNLIKELY(conn->input.capacity > 0 || conn->fresh.size > 0)) {
        if (conn->spool != NULL) {
            input_take_back(conn);
        }
        if (!conn->is_blocked || conn->input_at >= conn_input_bytes(conn)) {
            buffer_consume(&conn->input, conn->input_at);
            conn->input_at = 0;
        }
        buffer_append_slice(&conn->input, conn->fresh);
        conn->input_copied = 0;
        bool is_long = !conn->is_json && conn->resp.awaited > VALUE_BYTES_MAX &&
                       conn_input_bytes(conn) > VALUE_BYTES_MAX / 2;
        (is_long ? input_make_room : input_shrink)(conn);
        conn_count(conn);
        conn_pace(conn);
    } else if (UNLIKELY(conn->info.transaction != NULL || conn->awaits_turn ||
                        conn == conn->server->grower || conn == conn->server->passer)) {
        conn_count(conn);
        conn_pace(conn);
    } else if (conn->info.owed > 0 || conn->output.size > SPARE_BYTES) {
        conn_count(conn); /* the next pass of this turn gets a smaller share */
    }
    conn->fresh = (struct slice){ 0 };
}

void conn_input_end(struct conn *conn)
{
    struct server *server = conn->server;
    ASSERT(conn->is_in_pass);
    ASSERT(conn->in_hand == 0);
    if (UNLIKELY(conn->may_have_more || conn->malformed != MALFORMED_NOT)) {
        another_pass(conn);
    }
    conn->is_in_pass = false;
    server->passes -= 1;
    if (LIKELY(conn->socket != NULL && !conn->is_closing)) {
        input_keep(conn);
        output_room_refresh(conn);
        if (UNLIKELY(conn->is_ended)) {
            conn_mark_dirty(conn);
        }
        conn_unblock(conn);
    } else {
        conn->fresh = (struct slice){ 0 };
        input_free(conn);
        conn_count(conn);
        conn_release(conn);
    }
    if (server->passes == 0) {
        arena_reset(&server->arena);
    }
}

/* ── state ───────────────────────────────────────────────────────────────────────────────────── */

static uint32_t saturate_u32(size_t value)
{
    return value < UINT32_MAX ? (uint32_t)value : UINT32_MAX;
}

uint32_t conn_input_waited_ms(const struct conn *conn)
{
    return conn->socket != NULL ? io_socket_silent_ms(conn->server->io, conn->socket) : 0;
}

struct conn_bytes conn_bytes(const struct conn *conn)
{
    return (struct conn_bytes){ .input = saturate_u32(conn_input_bytes(conn) + conn->fresh.size),
                                .output = saturate_u32(conn_queued_bytes(conn)),
                                .waiting = saturate_u32(conn->counted_waiting) };
}

uint64_t conn_requests_begun(const struct conn *conn)
{
    bool is_answering = conn->is_in_pass && conn->server->reply_conn == conn;
    return conn->info.commands - min_u64(conn->info.commands, conn->in_hand + is_answering);
}

void conn_report_activity(struct conn *conn)
{
    const struct server_options *options = &conn->server->options;
    const struct conn_info *info = &conn->info;
    struct conn_activity *before = &conn->reported;
    /* Requests that were taken may be given back. */
    struct conn_activity now = { max_u64(conn_requests_begun(conn), before->requests),
                                 info->bytes_in, info->bytes_out, info->run_ns };
    if (options->on_activity != NULL && memcmp(&now, before, sizeof(now)) != 0) {
        struct conn_activity news = { now.requests - before->requests,
                                      now.bytes_in - before->bytes_in,
                                      now.bytes_out - before->bytes_out,
                                      now.run_ns - before->run_ns };
        *before = now;
        options->on_activity(options->owner, conn, &news);
    }
}

struct conn_seen *conn_seen(struct conn *conn, uint32_t partition)
{
    if (UNLIKELY(conn->info.seen == NULL)) {
        conn->info.seen = mem_zalloc(CONN_SEEN * sizeof(*conn->info.seen));
    }
    return &conn->info.seen[partition % CONN_SEEN];
}

const struct conn_seen *conn_seen_of(const struct conn *conn, uint32_t partition)
{
    return conn->info.seen == NULL ? NULL : &conn->info.seen[partition % CONN_SEEN];
}

uint32_t conn_database(const struct conn *conn)
{
    bool is_queueing = UNLIKELY(conn->info.transaction != NULL) && conn->info.transaction->is_open;
    return is_queueing ? conn->info.transaction->database : conn->info.settings.database;
}
