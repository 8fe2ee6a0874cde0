/*
 * io_tls.c — see io_tls.h.  The sections cover lists, handshakes, events and sockets.
 *
 * Each socket of this backend wraps and owns a socket of the inner backend.
 *
 *   accepted:  UNDECIDED ─┬─> HANDSHAKE ──> ENCRYPTED          (first byte of TLS)
 *                         └─> PLAIN, or refused
 *   dialed:    DIALING ───────> HANDSHAKE ─┬─> ENCRYPTED
 *                                          └─> PLAIN           (optional: connects again)
 *
 * A client's handshake takes several steps, and a loop iteration has time for only a few.  When
 * many clients time out and reconnect, serving them in FIFO order would compute each signature just
 * before its client leaves.  So these rules apply:
 *
 * - Handshakes that the node has already answered go first, because their signature is computed.
 * - A client that has left gets no signature.
 * - While the queue of ClientHellos is long, the newest are served, whose clients will wait
 *   longest.
 * - Each iteration still serves a ClientHello, and some of those are the oldest, so none starves.
 *
 * The end of a connection is never reported in the iteration in which it was found, because data
 * may have arrived with it, and a socket gets only one IO_EVENT_RECV per iteration.
 */
#include "io/tls/io_tls.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/compare.h"
#include "base/limits.h"
#include "base/mem.h"
#include "io/io_wrapper_passthrough.h"
#include "io/log.h"
#include "tls/tls_context.h"
#include "tls/tls_stream.h"

#include <errno.h>

enum {
    NS_PER_MS = 1000000,
    COMPLAINT_MS = 1000,
    /* The queue of ClientHellos counts as long once its oldest has waited for this time. */
    BACKLOG_MS = 100,
    /* Even with a long queue, one in this many ClientHellos served is the oldest, so no client
     * starves. */
    OLDEST_EVERY = 4,
};

static const char error_late[] = "no handshake in time";
static const char error_left[] = "the other side has closed the connection during the handshake";

enum state { STATE_PLAIN, STATE_UNDECIDED, STATE_DIALING, STATE_HANDSHAKE, STATE_ENCRYPTED };

enum list {
    LIST_ALL,
    /* The sockets whose handshake is in progress, oldest first. */
    LIST_HANDSHAKES,
    /* The sockets whose handshake is in progress, ordered by how long the peer has kept it waiting
     * (`awaited_ns`). */
    LIST_AWAITED,
    /* The sockets with a ClientHello in `stash`, which wait for a loop iteration with time to
     * process it. */
    LIST_HELLOS,
    /* The sockets with queued handshake input in `stash` to which the node has already sent part of
     * the handshake. */
    LIST_ANSWERED,
    /* The sockets whose connection has ended, and whose owner has yet to be told. */
    LIST_ENDED,
    LISTS,
};

struct io_socket {
    /* The wrapped socket, which is opaque to all but the inner backend. */
    struct io_socket *inner;
    struct io_tls *tls;
    void *owner;
    struct tls_stream *stream;
    enum state state;
    enum io_role role;
    bool is_paused;
    /* True if the last send was short, so the socket's owner still has to get
     * IO_EVENT_SEND_READY. */
    bool wants_ready;
    /* True for an outgoing connection whose owner has not yet got IO_EVENT_CONNECT. */
    bool owes_connect;
    /* True once the TLS layer has sent any bytes to the peer. */
    bool is_answered;
    bool has_ended;
    /* True if the owner has yet to be told that the connection ended with the result `end`.  That
     * happens no earlier than the loop iteration after `end_turn`. */
    bool owes_end;
    int64_t end;
    uint64_t end_turn;
    /* The time at which the TLS handshake began. */
    uint64_t begun_ns;
    /* The time since which the handshake has been waiting for the peer. */
    uint64_t awaited_ns;
    /* The reason why TLS failed, or NULL.  The text is static, or belongs to `stream` or to
     * the policy. */
    const char *failure;
    /* Received handshake bytes that are queued and not yet processed. */
    struct buffer stash;
    /* The NUL-terminated host name of an outgoing connection. */
    struct buffer host;
    /* The common name in the peer's certificate, saved when the connection is detached for an I/O
     * thread. */
    struct buffer name;
    /* True if the connection is detached and `name` holds the common name of the peer's
     * certificate. */
    bool has_name;
    uint16_t port;
    struct {
        struct io_socket *previous, *next;
        bool is_listed;
    } links[LISTS];
};

struct io_tls {
    struct io io;
    struct log *log;
    struct io_tls_policy policy;
    struct io_tls_stats stats;
    struct {
        struct io_socket *first, *last;
        uint32_t count;
    } lists[LISTS];
    /* The decrypted bytes of the IO_EVENT_RECV that was delivered last. */
    struct buffer plain;
    uint64_t turn;
    /* The number of client handshake steps that may still run in this loop iteration. */
    uint32_t steps_left;
    uint32_t hellos_served;
    uint64_t complaint_ns, complaints_left_out;
};

static struct io_tls *tls_of(struct io *io)
{
    return (struct io_tls *)io;
}

static const struct io_tls_rule *rule_of(const struct io_socket *socket)
{
    return &socket->tls->policy.rules[socket->role];
}

/* ── lists ───────────────────────────────────────────────────────────────────────────────────── */

static void list_add(struct io_socket *socket, enum list list)
{
    struct io_tls *tls = socket->tls;
    struct io_socket *last = tls->lists[list].last;
    if (socket->links[list].is_listed) {
        return;
    }
    socket->links[list].is_listed = true;
    socket->links[list].previous = last;
    socket->links[list].next = NULL;
    *(last != NULL ? &last->links[list].next : &tls->lists[list].first) = socket;
    tls->lists[list].last = socket;
    tls->lists[list].count++;
}

static void list_remove(struct io_socket *socket, enum list list)
{
    struct io_tls *tls = socket->tls;
    struct io_socket *previous = socket->links[list].previous;
    struct io_socket *next = socket->links[list].next;
    if (!socket->links[list].is_listed) {
        return;
    }
    socket->links[list].is_listed = false;
    *(previous != NULL ? &previous->links[list].next : &tls->lists[list].first) = next;
    *(next != NULL ? &next->links[list].previous : &tls->lists[list].last) = previous;
    tls->lists[list].count--;
}

/* Pauses or resumes the inner socket, and updates the socket's membership in the work lists, to
 * match its current state. */
static void socket_steer(struct io_socket *socket)
{
    bool has_stash = socket->stash.size > 0;
    if (socket->is_paused || socket->has_ended || has_stash) {
        io_recv_pause(socket->tls->io.inner, socket->inner);
    } else {
        io_recv_resume(socket->tls->io.inner, socket->inner);
    }
    bool is_queued = has_stash && !socket->is_paused;
    (is_queued && !socket->is_answered ? list_add : list_remove)(socket, LIST_HELLOS);
    (is_queued && socket->is_answered ? list_add : list_remove)(socket, LIST_ANSWERED);
    bool is_due = socket->owes_end && (!socket->is_paused || socket->owes_connect);
    (is_due ? list_add : list_remove)(socket, LIST_ENDED);
}

/* ── handshakes ──────────────────────────────────────────────────────────────────────────────── */

static void handshake_await(struct io_socket *socket, uint64_t now_ns)
{
    socket->awaited_ns = now_ns;
    list_remove(socket, LIST_AWAITED);
    list_add(socket, LIST_AWAITED);
}

static void handshake_time(struct io_socket *socket)
{
    if (!socket->links[LIST_HANDSHAKES].is_listed) {
        socket->begun_ns = io_clock_ns(socket->tls->io.inner);
        list_add(socket, LIST_HANDSHAKES);
        handshake_await(socket, socket->begun_ns);
    }
}

static void handshake_end(struct io_socket *socket)
{
    list_remove(socket, LIST_HANDSHAKES);
    list_remove(socket, LIST_AWAITED);
}

/* Logs the socket's TLS failure.  At most one line per second is logged, because any remote host
 * can cause a failure. */
static void complain(struct io_socket *socket)
{
    struct io_tls *tls = socket->tls;
    uint64_t now_ns = io_clock_ns(tls->io.inner);
    if (now_ns < tls->complaint_ns) {
        tls->complaints_left_out++;
        return;
    }
    char address[64];
    io_socket_name(tls->io.inner, socket->inner, /* remote= */ true, address, sizeof(address));
    log_event(
        tls->log, LOG_WARN, "tls_failed", LOG_STR(socket->host.size > 0 ? "to" : "from", address),
        LOG_STR("reason", socket->failure),
        tls->complaints_left_out > 0 ? LOG_U64("others", tls->complaints_left_out) : LOG_SKIP);
    tls->complaint_ns = now_ns + (uint64_t)COMPLAINT_MS * NS_PER_MS;
    tls->complaints_left_out = 0;
}

static void socket_end(struct io_socket *socket, int64_t result)
{
    socket->has_ended = socket->owes_end = true;
    socket->end = result;
    socket->end_turn = socket->tls->turn;
    buffer_free(&socket->stash);
    handshake_end(socket);
    socket_steer(socket);
}

static void socket_fail(struct io_socket *socket, const char *why)
{
    socket->tls->stats.handshakes_failed += socket->state != STATE_ENCRYPTED;
    socket->failure = why;
    complain(socket);
    socket_end(socket, -EPROTO);
}

static int64_t wire_send(void *owner, struct slice bytes)
{
    struct io_socket *socket = owner;
    struct io *inner = socket->tls->io.inner;
    if (UNLIKELY(!socket->is_answered) && socket->links[LIST_AWAITED].is_listed) {
        /* The peer's waiting time restarts now, since the time in the node's queue was not its
         * fault. */
        handshake_await(socket, io_clock_ns(inner));
    }
    socket->is_answered = true;
    return io_send(inner, socket->inner, bytes);
}

/* While too many handshakes are in progress, fails those whose peer has been silent beyond a
 * shorter timeout.  Returns the time of the next check. */
static uint64_t crowd_expire(struct io_tls *tls, uint64_t now_ns)
{
    while (tls->lists[LIST_AWAITED].count > TLS_HANDSHAKES_MANY) {
        struct io_socket *oldest = tls->lists[LIST_AWAITED].first;
        uint64_t due_ns = oldest->awaited_ns + (uint64_t)TLS_HANDSHAKE_CROWDED_MS * NS_PER_MS;
        if (now_ns < due_ns) {
            return due_ns;
        }
        if (oldest->stash.size > 0) {
            handshake_await(oldest, now_ns);
        } else {
            socket_fail(oldest, error_late);
        }
    }
    return UINT64_MAX;
}

/* Fails the handshakes that have timed out, and returns the time at which the next one will. */
static uint64_t handshakes_expire(struct io_tls *tls)
{
    uint64_t now_ns = io_clock_ns(tls->io.inner);
    struct io_socket *oldest = NULL;
    while ((oldest = tls->lists[LIST_HANDSHAKES].first) != NULL) {
        uint64_t due_ns = oldest->begun_ns + (uint64_t)TLS_HANDSHAKE_MS * NS_PER_MS;
        if (now_ns < due_ns) {
            return min_u64(due_ns, crowd_expire(tls, now_ns));
        }
        socket_fail(oldest, error_late);
    }
    return UINT64_MAX;
}

/* Reconnects without TLS, after the peer has turned out not to speak TLS and the policy makes it
 * optional. */
static void dial_plain(struct io_socket *socket)
{
    struct io *inner = socket->tls->io.inner;
    struct io_socket *again = NULL;
    int status = io_connect(inner, socket->host.data, socket->port, socket, &again);
    if (status < 0) {
        socket_end(socket, status);
        return;
    }
    tls_stream_free(socket->stream);
    io_close(inner, socket->inner);
    socket->stream = NULL;
    socket->inner = again;
    socket->state = STATE_PLAIN;
    handshake_end(socket);
    socket_steer(socket);
}

/* Decides from the first byte of an accepted connection whether to use TLS, use plaintext or refuse
 * the connection. */
static void decide(struct io_socket *socket, char first)
{
    const struct io_tls_rule *rule = rule_of(socket);
    if (first == TLS_FIRST_BYTE && rule->mode != IO_TLS_NO && rule->accepting != NULL) {
        const char *name = rule->name[0] != '\0' ? rule->name : NULL;
        socket->stream = tls_stream_new(rule->accepting, name, wire_send, socket);
        socket->state = STATE_HANDSHAKE;
        handshake_time(socket);
    } else if (rule->mode == IO_TLS_YES) {
        (void)wire_send(socket, slice_from(rule->refusal));
        socket_fail(socket,
                    rule->accepting != NULL ? "the other side does not speak TLS" : rule->flaw);
    } else {
        socket->state = STATE_PLAIN;
        handshake_end(socket);
    }
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

static bool hand_out(struct io_socket *socket, enum io_event_kind kind, int64_t result,
                     struct io_event *out)
{
    *out = (struct io_event){ .kind = kind,
                              .result = result,
                              .owner = socket->owner,
                              .socket = socket,
                              .data = socket->tls->plain.data };
    return true;
}

/* Feeds received bytes to the socket's TLS stream.  Returns true if it has stored an event for the
 * socket's owner in `out`. */
static bool decrypt(struct io_socket *socket, struct slice bytes, struct io_event *out)
{
    struct io_tls *tls = socket->tls;
    tls->plain.size = 0;
    enum tls_result result = tls_stream_receive(socket->stream, bytes, &tls->plain);
    if (UNLIKELY(socket->state == STATE_HANDSHAKE) && tls_stream_is_established(socket->stream)) {
        socket->state = STATE_ENCRYPTED;
        handshake_end(socket);
        tls->stats.handshakes++;
        tls->stats.connections++;
    }
    if (result == TLS_CLOSED) {
        socket_end(socket, 0);
    } else if (result == TLS_NOT_SPOKEN && rule_of(socket)->mode != IO_TLS_YES) {
        dial_plain(socket);
    } else if (result == TLS_NOT_SPOKEN && rule_of(socket)->unspoken != NULL) {
        socket_fail(socket, rule_of(socket)->unspoken);
    } else if (result != TLS_OPEN) {
        socket_fail(socket, tls_stream_failure(socket->stream));
    }
    if (UNLIKELY(socket->owes_connect) && socket->state == STATE_ENCRYPTED) {
        if (tls->plain.size > 0) {
            /* Data right after the handshake is an error, since the accepting side never speaks
             * first in minidb's protocols. */
            socket_fail(socket, "the other side has spoken out of turn");
            return false;
        }
        socket->owes_connect = false;
        socket_steer(socket);
        return hand_out(socket, IO_EVENT_CONNECT, 0, out);
    }
    return tls->plain.size > 0 && hand_out(socket, IO_EVENT_RECV, (int64_t)tls->plain.size, out);
}

static bool has_queued(const struct io_tls *tls)
{
    return tls->lists[LIST_HELLOS].count + tls->lists[LIST_ANSWERED].count > 0;
}

/* Runs one step of a client's handshake, unless the kernel says that the client left while its
 * ClientHello was queued.  Later steps skip that check, as a client may send requests and then
 * close. */
static bool handshake_step(struct io_socket *socket, struct slice bytes, struct io_event *out)
{
    struct io_tls *tls = socket->tls;
    if (!socket->is_answered) {
        struct io_unacked state = io_socket_unacked(tls->io.inner, socket->inner);
        if (state.is_ended || state.is_broken) {
            socket_fail(socket, error_left);
            return false;
        }
        tls->hellos_served++;
    }
    tls->steps_left--;
    return decrypt(socket, bytes, out);
}

/* Handles a receive event of the inner socket.  Like the handlers below, it returns true if `event`
 * should be delivered to the socket's owner. */
static bool on_recv(struct io_socket *socket, struct io_event *event)
{
    if (UNLIKELY(event->result <= 0)) {
        if (socket->state == STATE_HANDSHAKE) {
            socket_fail(socket, error_left);
            return false;
        }
        socket->has_ended = true;
        handshake_end(socket);
        return true;
    }
    struct slice bytes = slice_make(event->data, (size_t)event->result);
    if (UNLIKELY(socket->state == STATE_UNDECIDED)) {
        decide(socket, bytes.data[0]);
    }
    if (socket->stream == NULL) {
        return socket->state == STATE_PLAIN;
    }
    /* Handshakes between nodes are few, so they never queue behind those of clients. */
    if (LIKELY(socket->state != STATE_HANDSHAKE) || socket->role == IO_ROLE_NODE) {
        return decrypt(socket, bytes, event);
    }
    if (socket->tls->steps_left > 0 && !has_queued(socket->tls)) {
        return handshake_step(socket, bytes, event);
    }
    buffer_append_slice(&socket->stash, bytes);
    socket_steer(socket);
    return false;
}

static bool on_connect(struct io_socket *socket, struct io_event *event)
{
    const struct io_tls_rule *rule = rule_of(socket);
    if (event->result < 0 || socket->state == STATE_PLAIN || rule->mode == IO_TLS_NO) {
        socket->state = event->result < 0 ? socket->state : STATE_PLAIN;
        socket->owes_connect = false;
        return true;
    }
    if (rule->dialing == NULL) {
        socket_fail(socket, rule->flaw);
        return false;
    }
    const char *name = rule->name[0] != '\0' ? rule->name : socket->host.data;
    socket->stream = tls_stream_new(rule->dialing, name, wire_send, socket);
    socket->state = STATE_HANDSHAKE;
    handshake_time(socket);
    return decrypt(socket, slice_make(NULL, 0), event);
}

static bool on_send_ready(struct io_socket *socket)
{
    if (socket->stream == NULL) {
        return socket->state == STATE_PLAIN;
    }
    if (!tls_stream_flush(socket->stream) || !socket->wants_ready) {
        return false;
    }
    socket->wants_ready = false;
    return true;
}

static struct io_socket *socket_new(struct io_tls *tls, enum state state, void *owner)
{
    struct io_socket *socket = mem_alloc(sizeof(*socket));
    *socket = (struct io_socket){ .tls = tls, .state = state, .owner = owner };
    list_add(socket, LIST_ALL);
    return socket;
}

static struct io_socket *socket_accept(const struct io_socket *listener, struct io_socket *inner)
{
    enum io_tls_mode mode = rule_of(listener)->mode;
    struct io_socket *socket =
        socket_new(listener->tls, mode == IO_TLS_NO ? STATE_PLAIN : STATE_UNDECIDED, NULL);
    socket->inner = inner;
    socket->role = listener->role;
    if (mode == IO_TLS_YES) {
        handshake_time(socket);
    }
    return socket;
}

static bool on_event(struct io_event *event)
{
    if (event->kind == IO_EVENT_FILE || event->kind == IO_EVENT_WAKE) {
        return true;
    }
    struct io_socket *socket = event->owner;
    event->owner = socket->owner;
    if (event->kind == IO_EVENT_ACCEPT) {
        event->socket = event->result < 0 ? NULL : socket_accept(socket, event->socket);
        return true;
    }
    event->socket = socket;
    return event->kind == IO_EVENT_RECV         ? on_recv(socket, event)
           : event->kind == IO_EVENT_CONNECT    ? on_connect(socket, event)
           : event->kind == IO_EVENT_SEND_READY ? on_send_ready(socket)
                                                : true;
}

static bool ended_next(struct io_tls *tls, struct io_event *out)
{
    struct io_socket *socket = tls->lists[LIST_ENDED].first;
    if (LIKELY(socket == NULL) || socket->end_turn == tls->turn) {
        return false;
    }
    enum io_event_kind kind = socket->owes_connect ? IO_EVENT_CONNECT : IO_EVENT_RECV;
    socket->owes_end = socket->owes_connect = false;
    list_remove(socket, LIST_ENDED);
    return hand_out(socket, kind, socket->end, out);
}

/* Returns the queued socket whose handshake should run next, or NULL if none is queued. */
static struct io_socket *queued_choose(const struct io_tls *tls)
{
    struct io_socket *answered = tls->lists[LIST_ANSWERED].first;
    struct io_socket *oldest = tls->lists[LIST_HELLOS].first;
    if (LIKELY(oldest == NULL) || (answered != NULL && tls->steps_left > 1)) {
        return answered;
    }
    bool is_long =
        io_clock_ns(tls->io.inner) >= oldest->begun_ns + (uint64_t)BACKLOG_MS * NS_PER_MS;
    return is_long && tls->hellos_served % OLDEST_EVERY != 0 ? tls->lists[LIST_HELLOS].last
                                                             : oldest;
}

/* Runs queued handshake steps until one yields an event.  It is called after the inner backend's
 * events, so no socket is read twice in one loop iteration. */
static bool queued_next(struct io_tls *tls, struct io_event *out)
{
    struct io_socket *socket = NULL;
    while (tls->steps_left > 0 && (socket = queued_choose(tls)) != NULL) {
        struct buffer stash = socket->stash;
        socket->stash = (struct buffer){ 0 };
        socket_steer(socket);
        bool is_event = handshake_step(socket, buffer_slice(&stash), out);
        buffer_free(&stash);
        if (is_event) {
            return true;
        }
    }
    return false;
}

static bool tls_next(struct io *io, struct io_event *out_event)
{
    struct io_tls *tls = tls_of(io);
    if (ended_next(tls, out_event)) {
        return true;
    }
    while (io_next(tls->io.inner, out_event)) {
        if (on_event(out_event)) {
            return true;
        }
    }
    return queued_next(tls, out_event);
}

/* Polls one socket, and decrypts into `room` instead of the shared buffer, because the last
 * delivered event still points into that buffer. */
static bool tls_poll(struct io *io, struct io_socket *socket, struct buffer *room,
                     struct io_event *out_event)
{
    struct io_tls *tls = tls_of(io);
    struct buffer lent = tls->plain;
    struct buffer received = { 0 };
    tls->plain = *room;
    bool is_event = io_poll(tls->io.inner, socket->inner, &received, out_event);
    tls->steps_left = TLS_HANDSHAKE_STEPS_PER_TURN;
    is_event = is_event && on_event(out_event);
    bool is_plain = is_event && out_event->data == received.data;
    *room = is_plain ? received : tls->plain;
    buffer_free(is_plain ? &tls->plain : &received);
    tls->plain = lent;
    return is_event;
}

/* Begins a loop iteration and expires slow handshakes.  Returns the time until which the event loop
 * may sleep. */
static uint64_t turn_begin(struct io_tls *tls)
{
    uint64_t deadline_ns =
        tls->lists[LIST_HANDSHAKES].count > 0 ? handshakes_expire(tls) : UINT64_MAX;
    tls->turn++;
    tls->steps_left = TLS_HANDSHAKE_STEPS_PER_TURN;
    return tls->lists[LIST_ENDED].count > 0 || has_queued(tls) ? 0 : deadline_ns;
}

static void tls_wait(struct io *io, uint64_t deadline_ns)
{
    uint64_t own_ns = turn_begin(tls_of(io));
    io_wait(io->inner, own_ns < deadline_ns ? own_ns : deadline_ns);
}

/* ── sockets ─────────────────────────────────────────────────────────────────────────────────── */

static void tls_socket_shut_down(struct io *io, struct io_socket *socket)
{
    if (socket->stream != NULL) {
        tls_stream_shut_down(socket->stream);
    }
    io_socket_shut_down(io->inner, socket->inner);
}

static void tls_close(struct io *io, struct io_socket *socket)
{
    struct io_tls *tls = tls_of(io);
    tls->stats.connections -= socket->state == STATE_ENCRYPTED;
    tls_stream_free(socket->stream);
    if (socket->inner != NULL) {
        io_close(tls->io.inner, socket->inner);
    }
    for (unsigned list = 0; list < LISTS; list++) {
        list_remove(socket, (enum list)list);
    }
    buffer_free(&socket->stash);
    buffer_free(&socket->host);
    buffer_free(&socket->name);
    mem_free(socket);
}

/* Finishes opening a socket, given the inner backend's `status`: stores the socket in `out_socket`
 * on success, and frees it on failure. */
static int socket_opened(struct io_socket *socket, int status, struct io_socket **out_socket)
{
    if (status < 0) {
        socket->inner = NULL;
        tls_close(&socket->tls->io, socket);
    } else {
        *out_socket = socket;
    }
    return status;
}

static int tls_listen(struct io *io, const char *host, uint16_t port, void *owner,
                      struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(tls_of(io), STATE_PLAIN, owner);
    int status = io_listen(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int tls_listen_unix(struct io *io, const struct io_unix_options *options, void *owner,
                           struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(tls_of(io), STATE_PLAIN, owner);
    int status = io_listen_unix(io->inner, options, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int tls_connect(struct io *io, const char *host, uint16_t port, void *owner,
                       struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(tls_of(io), STATE_DIALING, owner);
    buffer_append(&socket->host, host, strlen(host) + 1);
    socket->port = port;
    socket->owes_connect = true;
    int status = io_connect(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int tls_datagram_open(struct io *io, const char *host, uint16_t port, void *owner,
                             struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(tls_of(io), STATE_PLAIN, owner);
    int status = io_datagram_open(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static void tls_socket_own(struct io *io, struct io_socket *socket, void *owner)
{
    socket->owner = owner;
    io_socket_own(io->inner, socket->inner, socket);
}

static void tls_socket_role(struct io *io, struct io_socket *socket, enum io_role role)
{
    socket->role = role;
    io_socket_role(io->inner, socket->inner, role);
}

static struct io_security tls_socket_security(struct io *io, struct io_socket *socket,
                                              struct buffer *out_name)
{
    (void)io;
    bool is_encrypted = socket->state == STATE_ENCRYPTED;
    bool has_name = socket->has_name && out_name != NULL;
    if (has_name) {
        buffer_append_slice(out_name, buffer_slice(&socket->name));
    } else if (is_encrypted && out_name != NULL && socket->stream != NULL) {
        has_name = tls_stream_common_name(socket->stream, out_name);
    }
    return (struct io_security){ is_encrypted, has_name, socket->failure };
}

static struct io_unacked tls_socket_unacked(struct io *io, struct io_socket *socket)
{
    struct io_unacked unacked = io_socket_unacked(io->inner, socket->inner);
    if (socket->state != STATE_PLAIN) {
        /* A TLS stream may hold bytes that it has accepted but not sent, and a broken stream
         * discards them. */
        unacked.lag_bytes += TLS_LAG_BYTES;
        unacked.bytes = unacked.is_broken ? IO_UNACKED_ANY : unacked.bytes;
    }
    return unacked;
}

static bool tls_socket_detach(struct io *io, struct io_socket *socket, struct io_wire *out)
{
    bool is_quiet = socket->state == STATE_PLAIN ||
                    (socket->state == STATE_ENCRYPTED && !tls_stream_has_output(socket->stream));
    if (!is_quiet || socket->has_ended || socket->wants_ready || socket->stash.size > 0 ||
        !io_socket_detach(io->inner, socket->inner, out)) {
        return false;
    }
    socket->has_name =
        socket->stream != NULL && tls_stream_common_name(socket->stream, &socket->name);
    out->stream = socket->stream;
    socket->stream = NULL;
    return true;
}

static int64_t wire_gone(void *owner, struct slice bytes)
{
    (void)owner;
    (void)bytes;
    return -EPIPE;
}

static int tls_socket_attach(struct io *io, const struct io_wire *wire, void *owner,
                             struct io_socket **out_socket)
{
    struct io_tls *tls = tls_of(io);
    bool is_encrypted = wire->stream != NULL;
    struct io_socket *socket = socket_new(tls, is_encrypted ? STATE_ENCRYPTED : STATE_PLAIN, owner);
    int status = io_socket_attach(io->inner, wire, socket, &socket->inner);
    socket->stream = wire->stream;
    if (is_encrypted) {
        tls_stream_rewire(socket->stream, status == 0 ? wire_send : wire_gone, socket);
        tls->stats.connections++;
    }
    return socket_opened(socket, status, out_socket);
}

static void tls_recv_pause(struct io *io, struct io_socket *socket)
{
    (void)io;
    socket->is_paused = true;
    socket_steer(socket);
}

static void tls_recv_resume(struct io *io, struct io_socket *socket)
{
    (void)io;
    socket->is_paused = false;
    socket_steer(socket);
}

/* Sends data, encrypted if the connection uses TLS.  A send before the peer's first byte can only
 * be a rejection, and is sent in plaintext if the policy allows that. */
static int64_t tls_send(struct io *io, struct io_socket *socket, struct slice data)
{
    if (LIKELY(socket->state == STATE_ENCRYPTED)) {
        int64_t taken = tls_stream_send(socket->stream, data);
        socket->wants_ready |= taken >= 0 && (size_t)taken < data.size;
        return taken;
    }
    if (socket->state == STATE_UNDECIDED && rule_of(socket)->mode != IO_TLS_YES) {
        socket->state = STATE_PLAIN;
    }
    return socket->state == STATE_PLAIN ? io_send(io->inner, socket->inner, data) : -ENOTCONN;
}

static void tls_free(struct io *io)
{
    struct io_tls *tls = tls_of(io);
    for (struct io_socket *socket = tls->lists[LIST_ALL].first, *next = NULL; socket != NULL;
         socket = next) {
        next = socket->links[LIST_ALL].next;
        tls_close(io, socket);
    }
    io_free(tls->io.inner);
    io_tls_policy_release(&tls->policy);
    buffer_free(&tls->plain);
    mem_free(tls);
}

static uint32_t tls_connections_limit(struct io *io, uint32_t wanted)
{
    return io_connections_limit(io->inner, wanted);
}

static_assert(offsetof(struct io_socket, inner) == 0, "io_wrapper_passthrough.h finds it there");

static const struct io_backend tls_backend = {
    .name = "tls",
    IO_PASSTHROUGH_MACHINE,
    IO_PASSTHROUGH_SOCKETS,
    .wait = tls_wait,
    .next = tls_next,
    .poll = tls_poll,
    .listen = tls_listen,
    .listen_unix = tls_listen_unix,
    .connect = tls_connect,
    .socket_own = tls_socket_own,
    .socket_role = tls_socket_role,
    .socket_security = tls_socket_security,
    .socket_shut_down = tls_socket_shut_down,
    .socket_unacked = tls_socket_unacked,
    .socket_detach = tls_socket_detach,
    .socket_attach = tls_socket_attach,
    .recv_pause = tls_recv_pause,
    .recv_resume = tls_recv_resume,
    .send = tls_send,
    .datagram_open = tls_datagram_open,
    .close = tls_close,
    .connections_limit = tls_connections_limit,
    .free = tls_free,
};

struct io_tls *io_tls_new(struct io *inner, struct log *log)
{
    struct io_tls *tls = mem_zalloc(sizeof(*tls));
    tls->io.backend = &tls_backend;
    tls->io.inner = inner;
    tls->log = log;
    return tls;
}

struct io *io_tls_io(struct io_tls *tls)
{
    return &tls->io;
}

struct io_tls *io_tls_find(struct io *io)
{
    return tls_of(io_find(io, &tls_backend));
}

void io_tls_policy_release(struct io_tls_policy *policy)
{
    for (unsigned role = 0; role < IO_ROLES; role++) {
        tls_context_release(policy->rules[role].accepting);
        tls_context_release(policy->rules[role].dialing);
    }
    memset(policy, 0, sizeof(*policy));
}

void io_tls_set_policy(struct io_tls *tls, const struct io_tls_policy *policy)
{
    ASSERT(policy->rules[IO_ROLE_NONE].mode == IO_TLS_NO);
    io_tls_policy_release(&tls->policy);
    tls->policy = *policy;
}

void io_tls_set_mode(struct io_tls *tls, enum io_role role, enum io_tls_mode mode)
{
    ASSERT(role != IO_ROLE_NONE);
    tls->policy.rules[role].mode = mode;
}

const struct io_tls_policy *io_tls_policy(const struct io_tls *tls)
{
    return &tls->policy;
}

const struct io_tls_stats *io_tls_stats(const struct io_tls *tls)
{
    return &tls->stats;
}
