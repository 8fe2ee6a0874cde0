/*
 * server.c — the listeners, the connections together, and the events about them.
 *
 * Read next: server.h, conn.h.
 */
#include "network/server/conn.h"

#include "base/assert.h"
#include "base/mem.h"

#include <errno.h>

enum {
    TICKS_PER_ROUND = 10, /* housekeeping visits every connection once in so many ticks */
};

static struct conn *life_next(const struct conn *conn)
{
    return conn->links[CONN_LIST_LIFE].next;
}

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

struct server *server_new(struct io *io, const struct server_options *options)
{
    struct server *server = mem_zalloc(sizeof(*server));
    server->io = io;
    list_init(&server->receipts);
    server->options = *options;
    server->now_ms = options->now_ms;
    server_limit_databases(server, DATABASES_MIN);
    server_limit_arguments(server, STRING_BYTES_MAX, REQUEST_BYTES_MAX);
    server_share_update(server);
    server_turn_end(server);
    return server;
}

void server_limit_arguments(struct server *server, uint64_t bytes, uint64_t request_bytes)
{
    server->limits = (struct parse_limits){
        .args_max = REQUEST_ARGS_MAX,
        .bytes_max =
            request_bytes < REQUEST_BYTES_MAX ? (uint32_t)request_bytes : REQUEST_BYTES_MAX,
        .arg_bytes_max = bytes < STRING_BYTES_MAX ? (uint32_t)bytes : STRING_BYTES_MAX,
        .may_skip = true,
        .databases = server->limits.databases,
    };
}

void server_limit_databases(struct server *server, uint32_t databases)
{
    server->limits.databases = databases;
}

int server_listen(struct server *server, enum port_kind kind, const char *host, uint16_t port)
{
    if (server->listeners_count == SERVER_LISTENERS_MAX) {
        return -ENOSPC;
    }
    struct io_socket *listener = NULL;
    int status = io_listen(server->io, host, port, &server->ports[kind], &listener);
    if (status < 0) {
        return status;
    }
    io_socket_role(server->io, listener, kind == PORT_TLS ? IO_ROLE_CLIENT_TLS : IO_ROLE_CLIENT);
    server->ports[kind] = io_socket_port(server->io, listener);
    if (server->first_port == 0 && (kind == PORT_PLAIN || kind == PORT_TLS)) {
        server->first_port = server->ports[kind];
    }
    server->listeners[server->listeners_count++] = listener;
    return 0;
}

int server_listen_unix(struct server *server, const struct io_unix_options *options)
{
    if (server->listeners_count == SERVER_LISTENERS_MAX) {
        return -ENOSPC;
    }
    struct io_socket *listener = NULL;
    int status = io_listen_unix(server->io, options, &server->ports[PORT_UNIX], &listener);
    if (status == 0) {
        io_socket_role(server->io, listener, IO_ROLE_CLIENT_UNIX);
        server->listeners[server->listeners_count++] = listener;
    }
    return status;
}

uint16_t server_port(const struct server *server)
{
    return server->first_port;
}

uint16_t server_slot_port(const struct server *server)
{
    return server->ports[PORT_SLOTS];
}

void server_close_listeners(struct server *server)
{
    for (uint32_t i = 0; i < server->listeners_count; i++) {
        io_close(server->io, server->listeners[i]);
    }
    server->listeners_count = 0;
}

void server_stop_accepting(struct server *server)
{
    server_close_listeners(server);
    server->first_port = 0;
    memset(server->ports, 0, sizeof(server->ports));
    server->is_stopping = true;
}

void server_free(struct server *server)
{
    if (server == NULL) {
        return;
    }
    ASSERT(server->passes == 0);
    ASSERT(server->reply_conn == NULL);
    server_stop_accepting(server);
    while (server->open.first != NULL) {
        conn_kill(server->open.first);
    }
    while (server->detached.first != NULL) {
        struct conn *conn = server->detached.first;
        conn_list_remove(&server->detached, CONN_LIST_LIFE, conn);
        conn_free(conn);
    }
    for (uint32_t i = 0; i < server->spares_count; i++) {
        buffer_free(&server->spares[i]);
    }
    buffer_free(&server->scratch);
    arena_free(&server->arena);
    conn_table_free(server);
    mem_free(server);
}

struct server_options *server_options(struct server *server)
{
    return &server->options;
}

const struct server_stats *server_stats(const struct server *server)
{
    return &server->stats;
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

/* The owner of a listener is its element of server->ports. */
static bool is_listener(const struct server *server, const void *owner)
{
    return (uintptr_t)owner - (uintptr_t)server->ports < sizeof(server->ports);
}

static void server_accept(struct server *server, const struct io_event *event)
{
    if (event->result < 0) {
        server->stats.accept_errors += 1; /* the io rests before it tries again */
        return;
    }
    const uint16_t *port = event->owner;
    conn_open(server, event->socket, (enum port_kind)(port - server->ports));
}

bool server_owns(const struct server *server, const struct io_event *event)
{
    return is_listener(server, event->owner) || conn_table_has(server, event->owner);
}

bool server_is_reading(const struct server *server, const struct io_event *event)
{
    return !is_listener(server, event->owner) && ((const struct conn *)event->owner)->is_in_pass;
}

struct conn *server_on_event(struct server *server, const struct io_event *event)
{
    if (is_listener(server, event->owner)) {
        ASSERT(event->kind == IO_EVENT_ACCEPT);
        server_accept(server, event);
        return NULL;
    }
    struct conn *conn = event->owner;
    if (event->kind == IO_EVENT_SEND_READY) {
        conn->is_send_blocked = false;
        conn_mark_dirty(conn);
        return NULL;
    }
    ASSERT(event->kind == IO_EVENT_RECV);
    if (LIKELY(event->result > 0)) {
        struct slice data = { event->data, (size_t)event->result };
        return conn_receive(conn, data) ? conn : NULL;
    }
    if (event->result < 0 && !conn_survives(conn, event->result)) {
        conn_kill(conn);
    } else {
        conn_end(conn);
    }
    return NULL;
}

struct conn *server_next_resumable(struct server *server)
{
    if (server->is_held || server->is_stopping) {
        return NULL;
    }
    budget_line_move(server);
    struct conn *conn = server->resumable.first;
    if (conn != NULL) {
        conn_resume(conn);
    }
    return conn;
}

void server_hold(struct server *server, bool hold)
{
    server->is_held = hold;
}

void server_wake_all(struct server *server)
{
    while (server->suspended.first != NULL) {
        conn_wake(server->suspended.first);
    }
}

void server_wake_if(struct server *server, bool (*is_due)(struct conn *conn, void *context),
                    void *context)
{
    for (struct conn *conn = server->suspended.first, *next = NULL; conn != NULL; conn = next) {
        next = conn->links[CONN_LIST_SUSPENDED].next;
        if (is_due(conn, context)) {
            conn_wake(conn);
        }
    }
}

void server_flush(struct server *server)
{
    ASSERT(server->passes == 0);
    for (uint32_t i = 0; i < GAP_SLICES_PER_TURN && server->filling.first != NULL; i++) {
        conn_gap_fill(server->filling.first);
    }
    struct conn *conn = NULL;
    while ((conn = server->dirty.first) != NULL) {
        conn_list_remove(&server->dirty, CONN_LIST_DIRTY, conn);
        conn->is_dirty = false;
        conn_flush(conn);
    }
    server_memory_enforce(server);
    budget_turn_end(server);
    server_turn_end(server);
}

bool server_has_work(const struct server *server)
{
    bool may_resume = !server->is_held && !server->is_stopping;
    return server->dirty.first != NULL || server->filling.first != NULL ||
           (may_resume && (server->resumable.first != NULL || budget_line_may_move(server)));
}

bool server_has_gaps(const struct server *server)
{
    return server->gaps_count > 0;
}

void server_end_gaps(struct server *server)
{
    for (struct conn *conn = server->open.first, *next = NULL; conn != NULL; conn = next) {
        next = life_next(conn);
        if (conn->gaps_count > 0) {
            conn_kill(conn);
        }
    }
}

/* ── housekeeping ────────────────────────────────────────────────────────────────────────────── */

static void conn_tick(struct conn *conn)
{
    const struct server *server = conn->server;
    uint64_t timeout_ms = server->options.idle_timeout_s * 1000;
    uint64_t idle_ms = server->now_ms - conn->info.active_ms;
    conn_reply_trim(conn);
    conn_report_activity(conn);
    if (conn->info.order.has_met_pause && conn_is_gone(conn)) {
        conn_wake(conn); /* its write is dropped now, or clients that retry would fill the node */
    }
    if (conn->info.has_channels && conn->is_send_blocked) {
        conn_mark_dirty(conn); /* the soft limit's time passes without further messages too */
    }
    if (timeout_ms > 0 && server->now_ms > conn->info.active_ms && idle_ms > timeout_ms &&
        conn->info.owed == 0 && !conn->is_in_pass && !conn->is_suspended && !conn->awaits_turn &&
        !conn->info.is_subscribed) {
        conn_kill(conn);
    }
}

static void wake_rested(struct server *server)
{
    server->has_resting = false;
    for (struct conn *conn = server->open.first; conn != NULL; conn = life_next(conn)) {
        if (conn->rest_until_ms > server->now_ms) {
            server->has_resting = true;
        } else if (conn->rest_until_ms != 0) {
            conn->rest_until_ms = 0;
            conn_await_answers(conn);
            conn->info.has_rested = true;
            conn_unblock(conn);
        }
    }
}

static void peaks_raise(struct buffer_peaks *peaks, struct conn_bytes bytes)
{
    peaks->input = bytes.input > peaks->input ? bytes.input : peaks->input;
    peaks->output = bytes.output > peaks->output ? bytes.output : peaks->output;
}

void server_tick(struct server *server, uint64_t now_ms)
{
    server->now_ms = now_ms;
    if (UNLIKELY(server->has_resting)) {
        wake_rested(server);
    }
    for (struct conn *conn = server->clogged.first; conn != NULL;
         conn = conn->links[CONN_LIST_CLOGGED].next) {
        conn_listen(conn);
    }
    budget_tick(server);
    server_memory_tick(server);
    reserve_tick(server);
    if (++server->ticks % TICKS_PER_ROUND == 0) {
        server->stats.recent_max = server->peaks;
        server->peaks = (struct buffer_peaks){ 0 };
    }
    uint32_t visits = server->stats.clients / TICKS_PER_ROUND + 1;
    for (; visits > 0 && server->open.first != NULL; visits--) {
        struct conn *conn = server->ticked != NULL ? server->ticked : server->open.first;
        server->ticked = life_next(conn);
        peaks_raise(&server->peaks, conn_bytes(conn));
        peaks_raise(&server->stats.recent_max, conn_bytes(conn));
        if (server->options.soft_bytes == 0 || conn_check_output(conn)) {
            conn_tick(conn);
        }
    }
}

void server_clock_stepped(struct server *server, int64_t step_ms)
{
    server->now_ms += (uint64_t)step_ms;
    server->grower_since_ms += (uint64_t)step_ms;
    server->pass_ms = 0;
    for (struct conn *conn = server->open.first; conn != NULL; conn = life_next(conn)) {
        conn->info.created_ms += (uint64_t)step_ms;
        conn->info.active_ms += (uint64_t)step_ms;
        conn->moved_ms += conn->moved_ms != 0 ? (uint64_t)step_ms : 0;
        conn->soft_since_ms += conn->soft_since_ms != 0 ? (uint64_t)step_ms : 0;
        conn->rest_until_ms += conn->rest_until_ms != 0 ? (uint64_t)step_ms : 0;
    }
}

/* ── the connections ─────────────────────────────────────────────────────────────────────────── */

struct conn *server_next_conn(struct server *server, struct conn *after)
{
    return after == NULL ? server->open.first : life_next(after);
}

void server_number_from(struct server *server, uint64_t id)
{
    server->next_id = id > server->next_id ? id : server->next_id;
}

struct conn *server_find_conn(struct server *server, uint64_t id)
{
    struct conn *conn = server->open.first;
    while (conn != NULL && conn->info.id != id) {
        conn = life_next(conn);
    }
    return conn;
}
