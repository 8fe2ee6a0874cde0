/*
 * io_threads.c — see io_threads.h.  The sections cover moving connections to threads, the threads'
 * messages, events, sockets, and creation and teardown.
 *
 * Each socket of this backend wraps and owns a socket of the inner backend.  After a connection has
 * moved to an I/O thread, the inner backend keeps only what identifies it.  Such a socket is freed
 * when its thread has sent LETTER_CLOSED.
 */
#include "io/threads/io_threads.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "io/io_wrapper_passthrough.h"
#include "io/threads/io_socket_thread.h"
#include "io/tls/io_tls.h"

enum {
    /* I/O threads are worth their extra latency once this many connections have input in one loop
     * iteration. */
    BUSY_CONNECTIONS = 8,
    /* I/O threads are recommended from this many processors on.  With fewer, the kernel's network
     * processing needs the spare ones. */
    SUITED_PROCESSORS = 4,
    /* More threads than this would only wait for the event loop. */
    SUITED_THREADS_MAX = 8,
    THREAD_DESCRIPTORS = 2,
};

struct helper {
    /* The I/O thread, owned by this struct, or NULL if it has not been started yet. */
    struct io_socket_thread *thread;
    uint32_t connections;
};

struct io_socket {
    /* The wrapped socket of the inner backend, or NULL once the connection is closed. */
    struct io_socket *inner;
    void *owner;
    /* The I/O thread that serves this connection, or NULL if the event loop's thread does. */
    struct helper *helper;
    /* The total bytes that io_send has accepted, and that the kernel has accepted.  Both counters
     * wrap around. */
    uint32_t posted, sent;
    /* The value of `sent` at the last time when no output was waiting to be sent. */
    uint32_t drained;
    /* The -errno of a failed send in the I/O thread, or 0. */
    int32_t error;
    bool is_client, is_paused;
    /* True if the socket's owner must get IO_EVENT_SEND_READY once the I/O thread reports its
     * output as drained. */
    bool awaits_drained;
    /* True if IO_EVENT_SEND_READY is due to be delivered to the socket's owner. */
    bool is_ready;
    /* True if `stash` holds a receive event that could not be delivered when it arrived. */
    bool has_stash;
    /* The result (0 or -errno) with which the connection ended, if the undelivered receive event in
     * `stash` has no bytes. */
    int32_t stash_error;
    struct buffer stash;
    /* `in_all` links the socket into the list of all sockets.  `in_turn` links it into the list of
     * those with input (`heard`) before it has moved to an I/O thread, and of those with a pending
     * event (`due`) afterwards. */
    struct list in_all, in_turn;
    alignas(CACHE_LINE_BYTES) struct io_served served;
};

struct io_threads {
    struct io io;
    struct log *log;
    /* The array of I/O threads, owned by this struct. */
    struct helper *helpers;
    uint32_t helpers_count;
    /* The index of the I/O thread whose messages io_next reads, in round-robin order. */
    uint32_t reading;
    /* The approximate number of client sockets in `heard`: those that had input in this loop
     * iteration and have no I/O thread yet. */
    uint32_t heard_count;
    uint32_t heard_busy;
    /* True if io_poll was called in this loop iteration.  A long command is then running, so the
     * next io_wait may be far off. */
    bool is_polled;
    /* The list of all sockets of this backend. */
    struct list all;
    /* The client sockets that had input in this loop iteration and have not moved to an I/O thread
     * yet. */
    struct list heard;
    /* The sockets with a pending event whose message from the I/O thread has already been read. */
    struct list due;
    /* The held-back input that was delivered last.  It is kept here because its receive event
     * points into it. */
    struct buffer lent;
};

static const struct io_backend threads_backend;

static struct io_threads *threads_of(struct io *io)
{
    return (struct io_threads *)io;
}

static void order(struct io_socket *socket, enum io_letter_kind kind, struct slice bytes)
{
    struct io_letter letter = { .about = &socket->served,
                                .size = (uint32_t)bytes.size,
                                .kind = kind };
    io_mail_write(&socket->helper->thread->orders, &letter, bytes.data);
}

static struct io_socket *socket_new(struct io_threads *threads, void *owner)
{
    struct io_socket *socket = mem_zalloc_aligned(CACHE_LINE_BYTES, sizeof(*socket));
    socket->owner = owner;
    list_push(&threads->all, &socket->in_all);
    list_init(&socket->in_turn);
    return socket;
}

static void socket_free(struct io_socket *socket)
{
    list_remove(&socket->in_all);
    buffer_free(&socket->stash);
    mem_free(socket);
}

/* ── moving ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the I/O thread with the fewest connections, and starts it if necessary.  Returns NULL if
 * it cannot be started now. */
static struct helper *helper_pick(struct io_threads *threads)
{
    struct helper *helper = &threads->helpers[0];
    for (uint32_t i = 1; i < threads->helpers_count; i++) {
        helper =
            threads->helpers[i].connections < helper->connections ? &threads->helpers[i] : helper;
    }
    struct io *io = helper->thread == NULL ? io_epoll_new() : NULL;
    if (io != NULL) {
        bool has_tls = io_tls_find(threads->io.inner) != NULL;
        helper->thread = io_socket_thread_start(
            has_tls ? io_tls_io(io_tls_new(io, threads->log)) : io, threads->io.inner);
    }
    return helper->thread != NULL ? helper : NULL;
}

static void move_heard(struct io_threads *threads)
{
    bool moves = threads->heard_count >= threads->heard_busy;
    threads->heard_count = 0;
    while (!list_is_empty(&threads->heard)) {
        struct io_socket *socket = OWNER_OF(threads->heard.next, struct io_socket, in_turn);
        struct helper *helper = moves ? helper_pick(threads) : NULL;
        struct io_wire wire = { 0 };
        list_remove(&socket->in_turn);
        moves = helper != NULL;
        if (moves && !socket->is_paused &&
            io_socket_detach(threads->io.inner, socket->inner, &wire)) {
            socket->helper = helper;
            helper->connections++;
            order(socket, LETTER_ATTACH, slice_make((const char *)&wire, sizeof(wire)));
        }
    }
}

/* ── messages between threads ────────────────────────────────────────────────────────────────── */

static void socket_steer(struct io_threads *threads, struct io_socket *socket)
{
    list_remove(&socket->in_turn);
    if (socket->is_ready || (socket->has_stash && !socket->is_paused)) {
        list_push(&threads->due, &socket->in_turn);
    }
}

static void hand_out(struct io_socket *socket, struct slice bytes, int32_t error,
                     struct io_event *out)
{
    *out = (struct io_event){ .kind = IO_EVENT_RECV,
                              .result = bytes.size > 0 ? (int64_t)bytes.size : error,
                              .owner = socket->owner,
                              .socket = socket,
                              .data = bytes.data };
    if (bytes.size > 0) {
        order(socket, LETTER_RESUME, slice_make(NULL, 0));
    }
}

/* Delivers input that could not be delivered when it arrived (socket->stash) as a receive event.
 * The bytes are moved into `room`, and the event points there. */
static void hand_out_stash(struct io_socket *socket, struct buffer *room, struct io_event *out)
{
    buffer_free(room);
    *room = socket->stash;
    socket->stash = (struct buffer){ 0 };
    socket->has_stash = false;
    hand_out(socket, buffer_slice(room), socket->stash_error, out);
}

/* Reads an I/O thread's messages until one yields a receive event, which it stores in `out`;
 * returns true then.  If `out` is NULL, all input is buffered in its sockets for later delivery. */
static bool news_read(struct io_threads *threads, struct io_socket_thread *thread,
                      struct io_event *out)
{
    struct io_letter letter;
    struct slice bytes;
    while (io_mail_read(&thread->news, &letter, &bytes)) {
        struct io_socket *socket = OWNER_OF(letter.about, struct io_socket, served);
        if (UNLIKELY(socket->inner == NULL)) {
            if (letter.kind == LETTER_CLOSED) {
                socket_free(socket);
            }
            continue;
        }
        socket->sent = letter.sent;
        if (letter.sent == socket->posted || letter.kind == LETTER_DRAINED) {
            socket->drained = letter.sent;
        }
        if (LIKELY(letter.kind == LETTER_RECV && !socket->is_paused && out != NULL)) {
            hand_out(socket, bytes, letter.error, out);
            return true;
        }
        if (letter.kind == LETTER_RECV) {
            socket->has_stash = true;
            socket->stash_error = letter.error;
            buffer_append_slice(&socket->stash, bytes);
        } else {
            socket->error = letter.error;
            socket->is_ready |= socket->awaits_drained;
            socket->awaits_drained = false;
        }
        socket_steer(threads, socket);
    }
    return false;
}

/* Posts the pending messages to all I/O threads, and fetches theirs.  Returns true if there are
 * messages to read. */
static bool mail_exchange(struct io_threads *threads)
{
    bool has_news = false;
    for (uint32_t i = 0; i < threads->helpers_count; i++) {
        struct io_socket_thread *thread = threads->helpers[i].thread;
        if (thread != NULL) {
            io_socket_thread_post(thread);
            has_news |= io_socket_thread_take(thread);
        }
    }
    return has_news;
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

/* Begins a loop iteration, and returns true if events are pending.  The loop must not sleep then,
 * since their wake-up may have been consumed already. */
static bool turn_begin(struct io_threads *threads)
{
    threads->is_polled = false;
    buffer_free(&threads->lent);
    move_heard(threads);
    return mail_exchange(threads) || !list_is_empty(&threads->due);
}

static void threads_wait(struct io *io, uint64_t deadline_ns)
{
    io_wait(io->inner, turn_begin(threads_of(io)) ? 0 : deadline_ns);
    (void)mail_exchange(threads_of(io));
}

/* Rewrites an event of the inner backend so that it refers to this backend's socket and that
 * socket's owner. */
static void translate(struct io_threads *threads, struct io_event *event)
{
    if (event->kind == IO_EVENT_FILE || event->kind == IO_EVENT_WAKE) {
        return;
    }
    struct io_socket *socket = event->owner;
    event->owner = socket->owner;
    if (event->kind != IO_EVENT_ACCEPT) {
        event->socket = socket;
    } else if (event->result >= 0) {
        struct io_socket *accepted = socket_new(threads, NULL);
        accepted->inner = event->socket;
        accepted->is_client = socket->is_client;
        event->socket = accepted;
    }
    if (event->kind == IO_EVENT_RECV && socket->is_client && list_is_empty(&socket->in_turn)) {
        list_push(&threads->heard, &socket->in_turn);
        threads->heard_count++;
    }
}

static bool due_next(struct io_threads *threads, struct io_event *out)
{
    if (LIKELY(list_is_empty(&threads->due)) || threads->is_polled) {
        /* After an io_poll, stashed input waits for the next iteration, because a socket may get
         * only one receive event per iteration. */
        return false;
    }
    struct io_socket *socket = OWNER_OF(threads->due.next, struct io_socket, in_turn);
    if (socket->is_ready) {
        socket->is_ready = false;
        *out = (struct io_event){ .kind = IO_EVENT_SEND_READY,
                                  .owner = socket->owner,
                                  .socket = socket };
    } else {
        hand_out_stash(socket, &threads->lent, out);
    }
    socket_steer(threads, socket);
    return true;
}

static bool threads_next(struct io *io, struct io_event *out_event)
{
    struct io_threads *threads = threads_of(io);
    if (io_next(io->inner, out_event)) {
        translate(threads, out_event);
        return true;
    }
    if (due_next(threads, out_event)) {
        return true;
    }
    for (uint32_t i = 0; i < threads->helpers_count; i++) {
        struct io_socket_thread *thread = threads->helpers[threads->reading].thread;
        if (thread != NULL && news_read(threads, thread, out_event)) {
            return true;
        }
        threads->reading = (threads->reading + 1) % threads->helpers_count;
    }
    return due_next(threads, out_event);
}

/* Moves all pending input from an I/O thread into its sockets' buffers, for later delivery.  The
 * current message buffer is preserved, since a delivered event may still point into it. */
static void news_spill(struct io_threads *threads, struct io_socket_thread *thread)
{
    struct io_mailbox *news = &thread->news;
    (void)news_read(threads, thread, NULL);
    struct buffer lent = news->taken;
    news->taken = (struct buffer){ 0 };
    news->taken_at = 0;
    (void)io_socket_thread_take(thread);
    (void)news_read(threads, thread, NULL);
    buffer_free(&news->taken);
    news->taken = lent;
    news->taken_at = lent.size;
}

static bool threads_poll(struct io *io, struct io_socket *socket, struct buffer *room,
                         struct io_event *out_event)
{
    struct io_threads *threads = threads_of(io);
    if (socket->helper == NULL) {
        bool is_event = io_poll(io->inner, socket->inner, room, out_event);
        if (is_event) {
            translate(threads, out_event);
        }
        return is_event;
    }
    threads->is_polled = true;
    news_spill(threads, socket->helper->thread);
    bool is_event = socket->has_stash && !socket->is_paused;
    if (is_event) {
        hand_out_stash(socket, room, out_event);
        socket_steer(threads, socket);
    }
    io_socket_thread_post(socket->helper->thread);
    return is_event;
}

/* ── sockets ─────────────────────────────────────────────────────────────────────────────────── */

static void ask_drained(struct io_socket *socket)
{
    if (!socket->awaits_drained) {
        socket->awaits_drained = true;
        order(socket, LETTER_DRAIN, slice_make(NULL, 0));
    }
}

static int64_t threads_send(struct io *io, struct io_socket *socket, struct slice data)
{
    if (socket->helper == NULL) {
        return io_send(io->inner, socket->inner, data);
    }
    if (UNLIKELY(socket->error != 0)) {
        return socket->error;
    }
    size_t room = IO_THREAD_WINDOW_BYTES - (socket->posted - socket->sent);
    size_t size = data.size < room ? data.size : room;
    if (LIKELY(size > 0)) {
        socket->posted += (uint32_t)size;
        order(socket, LETTER_SEND, slice_make(data.data, size));
    }
    if (UNLIKELY(size < data.size)) {
        ask_drained(socket);
    }
    /* Output is posted to the I/O thread at once if much has accumulated, or if a long command is
     * running. */
    if (UNLIKELY(threads_of(io)->is_polled ||
                 socket->helper->thread->orders.written.size >= IO_THREAD_WINDOW_BYTES)) {
        io_socket_thread_post(socket->helper->thread);
    }
    return (int64_t)size;
}

static bool threads_socket_is_drained(struct io *io, struct io_socket *socket)
{
    (void)io;
    bool is_drained = socket->posted == socket->sent || socket->error != 0;
    if (!is_drained) {
        ask_drained(socket);
    }
    return is_drained;
}

/* Reports the socket's unacknowledged output.  The result lags by one call, because the I/O thread
 * reports its progress only on request. */
static struct io_unacked threads_socket_unacked(struct io *io, struct io_socket *socket)
{
    struct io_unacked unacked = io_socket_unacked(io->inner, socket->inner);
    (void)threads_socket_is_drained(io, socket);
    if (unacked.bytes == 0 && socket->helper != NULL && socket->drained == socket->sent) {
        /* There is no lag, since the kernel had accepted all output when `sent` was reported. */
        unacked.lag_bytes = 0;
    }
    unacked.bytes += (uint32_t)(socket->posted - socket->sent);
    unacked.is_broken |= socket->error != 0;
    if (unacked.is_broken && socket->helper != NULL) {
        /* On a broken connection `sent` includes discarded bytes, so the unacknowledged amount is
         * unknown. */
        unacked.bytes = IO_UNACKED_ANY;
    }
    return unacked;
}

static void threads_socket_shut_down(struct io *io, struct io_socket *socket)
{
    if (socket->helper != NULL) {
        order(socket, LETTER_SHUT, slice_make(NULL, 0));
    } else {
        io_socket_shut_down(io->inner, socket->inner);
    }
}

static void threads_close(struct io *io, struct io_socket *socket)
{
    io_close(io->inner, socket->inner);
    socket->inner = NULL;
    list_remove(&socket->in_turn);
    if (socket->helper == NULL) {
        socket_free(socket);
        return;
    }
    socket->helper->connections--;
    order(socket, LETTER_CLOSE, slice_make(NULL, 0));
    if (UNLIKELY(threads_of(io)->is_polled)) {
        io_socket_thread_post(socket->helper->thread);
    }
}

static void set_paused(struct io *io, struct io_socket *socket, bool is_paused)
{
    socket->is_paused = is_paused;
    if (socket->helper != NULL) {
        socket_steer(threads_of(io), socket);
    } else {
        (is_paused ? io_recv_pause : io_recv_resume)(io->inner, socket->inner);
    }
}

static void threads_recv_pause(struct io *io, struct io_socket *socket)
{
    set_paused(io, socket, true);
}

static void threads_recv_resume(struct io *io, struct io_socket *socket)
{
    set_paused(io, socket, false);
}

/* Finishes opening a socket, given the inner backend's `status`: stores the socket in `out_socket`
 * on success, and frees it on failure. */
static int socket_opened(struct io_socket *socket, int status, struct io_socket **out_socket)
{
    if (status < 0) {
        socket_free(socket);
    } else {
        *out_socket = socket;
    }
    return status;
}

static int threads_listen(struct io *io, const char *host, uint16_t port, void *owner,
                          struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(threads_of(io), owner);
    int status = io_listen(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int threads_listen_unix(struct io *io, const struct io_unix_options *options, void *owner,
                               struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(threads_of(io), owner);
    int status = io_listen_unix(io->inner, options, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int threads_connect(struct io *io, const char *host, uint16_t port, void *owner,
                           struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(threads_of(io), owner);
    int status = io_connect(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static int threads_datagram_open(struct io *io, const char *host, uint16_t port, void *owner,
                                 struct io_socket **out_socket)
{
    struct io_socket *socket = socket_new(threads_of(io), owner);
    int status = io_datagram_open(io->inner, host, port, socket, &socket->inner);
    return socket_opened(socket, status, out_socket);
}

static void threads_socket_own(struct io *io, struct io_socket *socket, void *owner)
{
    socket->owner = owner;
    if (socket->helper == NULL) {
        io_socket_own(io->inner, socket->inner, socket);
    }
    set_paused(io, socket, false);
}

static void threads_socket_role(struct io *io, struct io_socket *socket, enum io_role role)
{
    socket->is_client =
        role == IO_ROLE_CLIENT || role == IO_ROLE_CLIENT_TLS || role == IO_ROLE_CLIENT_UNIX;
    io_socket_role(io->inner, socket->inner, role);
}

static uint32_t threads_connections_limit(struct io *io, uint32_t wanted)
{
    uint32_t own = THREAD_DESCRIPTORS * threads_of(io)->helpers_count;
    uint32_t limit = io_connections_limit(io->inner, wanted + own);
    return limit > own ? limit - own : 0;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

static void threads_free(struct io *io)
{
    struct io_threads *threads = threads_of(io);
    for (struct list *at = threads->all.next; at != &threads->all;) {
        struct io_socket *socket = OWNER_OF(at, struct io_socket, in_all);
        at = at->next;
        if (socket->inner != NULL) {
            threads_close(io, socket);
        }
    }
    for (uint32_t i = 0; i < threads->helpers_count; i++) {
        struct io_socket_thread *thread = threads->helpers[i].thread;
        if (thread != NULL) {
            io_socket_thread_stop(thread);
            news_spill(threads, thread);
            io_socket_thread_free(thread);
        }
    }
    ASSERT(list_is_empty(&threads->all));
    io_free(io->inner);
    buffer_free(&threads->lent);
    mem_free(threads->helpers);
    mem_free(threads);
}

static_assert(offsetof(struct io_socket, inner) == 0, "io_wrapper_passthrough.h finds it there");

static const struct io_backend threads_backend = {
    IO_PASSTHROUGH_MACHINE,
    IO_PASSTHROUGH_SOCKETS,
    .wait = threads_wait,
    .next = threads_next,
    .poll = threads_poll,
    .listen = threads_listen,
    .listen_unix = threads_listen_unix,
    .connect = threads_connect,
    .socket_own = threads_socket_own,
    .socket_role = threads_socket_role,
    .socket_security = io_passthrough_socket_security,
    .socket_shut_down = threads_socket_shut_down,
    .socket_is_drained = threads_socket_is_drained,
    .socket_unacked = threads_socket_unacked,
    .recv_pause = threads_recv_pause,
    .recv_resume = threads_recv_resume,
    .send = threads_send,
    .datagram_open = threads_datagram_open,
    .close = threads_close,
    .connections_limit = threads_connections_limit,
    .free = threads_free,
};

uint32_t io_threads_suited(uint32_t processors)
{
    uint32_t count = processors < SUITED_PROCESSORS ? 1 : processors / 2 + 1;
    return count < SUITED_THREADS_MAX ? count : SUITED_THREADS_MAX;
}

struct io *io_threads_new(struct io *inner, uint32_t others, bool is_eager, struct log *log)
{
    ASSERT(others > 0);
    struct io_threads *threads = mem_zalloc(sizeof(*threads));
    threads->io = (struct io){ .backend = &threads_backend, .inner = inner };
    threads->log = log;
    threads->helpers = mem_zalloc(others * sizeof(*threads->helpers));
    threads->helpers_count = others;
    threads->heard_busy = is_eager ? 1 : BUSY_CONNECTIONS;
    list_init(&threads->all);
    list_init(&threads->heard);
    list_init(&threads->due);
    return &threads->io;
}

struct io_threads_stats io_threads_stats(struct io *io)
{
    struct io_threads_stats stats = { 0 };
    const struct io_threads *threads = threads_of(io_find(io, &threads_backend));
    for (uint32_t i = 0; threads != NULL && i < threads->helpers_count; i++) {
        stats.threads += threads->helpers[i].thread != NULL;
        stats.connections += threads->helpers[i].connections;
    }
    return stats;
}
