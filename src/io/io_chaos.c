/*
 * io_chaos.c — see io_chaos.h.  The sections are connections, packets, files, the event loop and
 * pass-through operations.
 *
 * Events that this module has held back (a delayed file operation, a delayed connect) are delivered
 * before those of the inner backend.  All lists are short: they hold only links between nodes, and
 * delayed items.
 */
#include "io/io_chaos.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/compare.h"
#include "base/mem.h"
#include "chaos/faults.h"
#include "io/io_backend.h"
#include "io/io_wrapper_passthrough.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* The bytes of one send call, held back until `due_ns` to simulate network delay. */
struct late_bytes {
    struct late_bytes *next;
    uint64_t due_ns;
    size_t sent, size;
    char data[] COUNTED_BY(size);
};

/* The fault-injection state of a connection to or from another node. */
struct toward {
    struct toward *next;
    struct io_socket *socket;
    void *owner;
    uint64_t node;
    /* The queue of delayed outgoing bytes, in sending order, owned by this struct. */
    struct late_bytes *first, *last;
    /* The number of delayed bytes that are queued for this connection. */
    size_t held;
    /* The time at which the last queued bytes are due.  Later bytes are never sent earlier. */
    uint64_t due_ns;
    /* The -errno of a failed delayed send, or 0.  The owner's next send returns this error. */
    int64_t error;
    /* True while receiving is paused in the inner backend, for whatever reason. */
    bool is_deaf;
    /* True while the connection's owner has paused receiving. */
    bool is_paused;
    /* True if the inner backend accepted only part of the last send, and has not reported free
     * space yet. */
    bool is_full;
    /* True if the owner's last send was short, so the owner still has to get
     * IO_EVENT_SEND_READY. */
    bool wants_ready;
    /* True while an injected network partition holds back the connection's IO_EVENT_CONNECT. */
    bool is_connecting;
    /* The result of the IO_EVENT_CONNECT that is being held back. */
    int64_t connected;
};

struct late_packet {
    struct late_packet *next;
    struct io_socket *socket;
    uint64_t due_ns;
    char host[64];
    uint16_t port;
    size_t size;
    char data[] COUNTED_BY(size);
};

struct late_file {
    struct late_file *next;
    /* The time at which the file operation really completed; the injected delay counts from then.
     * It is 0 for an operation that is reported without delay. */
    uint64_t ended_ns;
    struct io_file_op *op;
};

struct chaos_io {
    struct io io;
    struct faults faults;
    struct toward *links;
    /* The total number of delayed bytes that are queued on all connections. */
    size_t held;
    struct late_packet *packets;
    uint32_t packets_count;
    struct late_file *files;
    /* The node to which the next UDP packet is sent, as set by io_toward. */
    uint64_t packet_node;
    /* True if the event loop has slept since the last chaos_step, so delayed items may be due. */
    bool has_waited;
};

static const struct io_backend chaos_backend;

static struct chaos_io *chaos_of(struct io *io)
{
    return (struct chaos_io *)io;
}

struct faults *io_faults(struct io *io)
{
    return io->backend == &chaos_backend ? &chaos_of(io)->faults : NULL;
}

bool io_has_faults(struct io *io)
{
    const struct faults *faults = io_faults(io);
    return faults != NULL && faults_active(faults) > 0;
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

static struct toward *toward_find(const struct chaos_io *chaos, const struct io_socket *socket)
{
    struct toward *link = chaos->links;
    while (link != NULL && link->socket != socket) {
        link = link->next;
    }
    return link;
}

static bool is_cut(const struct chaos_io *chaos, const struct toward *link, enum fault_way way)
{
    return faults_cuts(&chaos->faults, link->node, way);
}

/* Returns true if no injected partition blocks either direction, since a TCP handshake needs
 * both. */
static bool may_connect(const struct chaos_io *chaos, const struct toward *link)
{
    return !is_cut(chaos, link, FAULT_IN) && !is_cut(chaos, link, FAULT_OUT);
}

/* Pauses or resumes receiving on the connection, according to the current faults and its owner's
 * wish. */
static void toward_listen(struct chaos_io *chaos, struct toward *link)
{
    bool is_deaf = link->is_paused || link->is_connecting || is_cut(chaos, link, FAULT_IN);
    if (is_deaf != link->is_deaf) {
        link->is_deaf = is_deaf;
        if (is_deaf) {
            io_recv_pause(chaos->io.inner, link->socket);
        } else {
            io_recv_resume(chaos->io.inner, link->socket);
        }
    }
}

bool io_toward(struct io *io, struct io_socket *socket, void *owner, uint64_t node)
{
    if (LIKELY(io->backend != &chaos_backend)) {
        return true;
    }
    struct chaos_io *chaos = chaos_of(io);
    if (owner == NULL) {
        /* Only UDP sockets are passed without an owner. */
        chaos->packet_node = node;
        return true;
    }
    struct toward *link = toward_find(chaos, socket);
    if (link == NULL) {
        link = mem_zalloc(sizeof(*link));
        *link = (struct toward){ .next = chaos->links, .socket = socket, .owner = owner };
        chaos->links = link;
    }
    link->node = node;
    toward_listen(chaos, link);
    return may_connect(chaos, link);
}

/* Returns the time up to which delayed data is due for sending: now, or UINT64_MAX once no fault is
 * active. */
static uint64_t release_ns(const struct chaos_io *chaos, uint64_t now_ns)
{
    return faults_active(&chaos->faults) == 0 ? UINT64_MAX : now_ns;
}

/* Sends the connection's delayed bytes that are due.  It reads the real clock, because the fault
 * plan's time does not advance while the keepalive thread (io/linux/io_keepalive_thread.h) sends
 * during a long command. */
static void toward_flush(struct chaos_io *chaos, struct toward *link)
{
    uint64_t until_ns = release_ns(chaos, io_clock_ns(chaos->io.inner));
    while (link->first != NULL && link->first->due_ns <= until_ns && !link->is_full &&
           link->error == 0 && !is_cut(chaos, link, FAULT_OUT)) {
        struct late_bytes *bytes = link->first;
        int64_t sent = io_send(chaos->io.inner, link->socket,
                               slice_make(bytes->data + bytes->sent, bytes->size - bytes->sent));
        if (sent < 0) {
            link->error = sent;
            break;
        }
        bytes->sent += (size_t)sent;
        link->held -= (size_t)sent;
        chaos->held -= (size_t)sent;
        if (bytes->sent < bytes->size) {
            link->is_full = true;
            break;
        }
        link->first = bytes->next;
        link->last = link->first == NULL ? NULL : link->last;
        mem_free(bytes);
    }
}

static int64_t chaos_send(struct io *io, struct io_socket *socket, struct slice data)
{
    struct chaos_io *chaos = chaos_of(io);
    if (LIKELY(faults_active(&chaos->faults) == 0 && chaos->held == 0)) {
        return io_send(chaos->io.inner, socket, data);
    }
    struct toward *link = toward_find(chaos, socket);
    if (link == NULL) {
        return io_send(chaos->io.inner, socket, data);
    }
    if (link->error != 0) {
        return link->error;
    }
    size_t room = link->held < FAULT_HELD_BYTES_MAX ? FAULT_HELD_BYTES_MAX - link->held : 0;
    size_t taken = data.size < room ? data.size : room;
    link->wants_ready = taken < data.size;
    if (taken == 0) {
        return 0;
    }
    uint64_t due_ns = io_clock_ns(chaos->io.inner) + faults_stream_delay_ns(&chaos->faults);
    struct late_bytes *bytes = mem_alloc(sizeof(*bytes) + taken);
    *bytes = (struct late_bytes){ .due_ns = due_ns > link->due_ns ? due_ns : link->due_ns,
                                  .size = taken };
    memcpy(bytes->data, data.data, taken);
    link->due_ns = bytes->due_ns;
    *(link->last != NULL ? &link->last->next : &link->first) = bytes;
    link->last = bytes;
    link->held += taken;
    chaos->held += taken;
    toward_flush(chaos, link);
    return (int64_t)taken;
}

static void chaos_close(struct io *io, struct io_socket *socket)
{
    struct chaos_io *chaos = chaos_of(io);
    for (struct toward **at = &chaos->links; *at != NULL; at = &(*at)->next) {
        struct toward *link = *at;
        if (link->socket == socket) {
            for (struct late_bytes *bytes = link->first; bytes != NULL; bytes = bytes->next) {
                bytes->due_ns = 0;
            }
            toward_flush(chaos, link);
            *at = link->next;
            chaos->held -= link->held;
            while (link->first != NULL) {
                struct late_bytes *next = link->first->next;
                mem_free(link->first);
                link->first = next;
            }
            mem_free(link);
            break;
        }
    }
    for (struct late_packet *packet = chaos->packets; packet != NULL; packet = packet->next) {
        packet->socket = packet->socket == socket ? NULL : packet->socket;
    }
    io_close(chaos->io.inner, socket);
}

/* Returns true if a held-back IO_EVENT_CONNECT can now be delivered to the connection's owner. */
static bool owes_connect(const struct chaos_io *chaos, const struct toward *link)
{
    return link->is_connecting && may_connect(chaos, link);
}

static bool owes_ready(const struct toward *link)
{
    return link->wants_ready && (link->held < FAULT_HELD_BYTES_MAX / 2 || link->error != 0);
}

static bool toward_next(struct chaos_io *chaos, struct toward *link, struct io_event *out)
{
    *out = (struct io_event){ .owner = link->owner, .socket = link->socket };
    if (owes_connect(chaos, link)) {
        link->is_connecting = false;
        toward_listen(chaos, link);
        out->kind = IO_EVENT_CONNECT;
        out->result = link->connected;
        return true;
    }
    if (owes_ready(link)) {
        link->wants_ready = false;
        out->kind = IO_EVENT_SEND_READY;
        return true;
    }
    return false;
}

/* ── packets ─────────────────────────────────────────────────────────────────────────────────── */

bool io_hears(struct io *io, uint64_t node)
{
    return LIKELY(io->backend != &chaos_backend) ||
           !faults_cuts(&chaos_of(io)->faults, node, FAULT_IN);
}

static int chaos_datagram_send(struct io *io, struct io_socket *socket, const char *host,
                               uint16_t port, struct slice data)
{
    struct chaos_io *chaos = chaos_of(io);
    uint64_t delay_ns = 0;
    bool passes = !faults_cuts(&chaos->faults, chaos->packet_node, FAULT_OUT) &&
                  faults_packet_passes(&chaos->faults, &delay_ns);
    if (!passes || (delay_ns > 0 && chaos->packets_count == FAULT_PACKETS_MAX)) {
        /* The dropped packet is reported as sent, since UDP does not promise delivery. */
        return 0;
    }
    if (delay_ns == 0) {
        return io_datagram_send(chaos->io.inner, socket, host, port, data);
    }
    struct late_packet *packet = mem_alloc(sizeof(*packet) + data.size);
    *packet = (struct late_packet){ .next = chaos->packets,
                                    .socket = socket,
                                    .due_ns = chaos->faults.now_ns + delay_ns,
                                    .port = port,
                                    .size = data.size };
    (void)snprintf(packet->host, sizeof(packet->host), "%s", host);
    memcpy(packet->data, data.data, data.size);
    chaos->packets = packet;
    chaos->packets_count++;
    return 0;
}

static void packets_flush(struct chaos_io *chaos)
{
    for (struct late_packet **at = &chaos->packets; *at != NULL;) {
        struct late_packet *packet = *at;
        if (packet->due_ns > release_ns(chaos, chaos->faults.now_ns)) {
            at = &packet->next;
            continue;
        }
        if (packet->socket != NULL) {
            int sent = io_datagram_send(chaos->io.inner, packet->socket, packet->host, packet->port,
                                        slice_make(packet->data, packet->size));
            /* A failed send is ignored, since UDP packets may be lost anyway. */
            (void)sent;
        }
        *at = packet->next;
        mem_free(packet);
        chaos->packets_count--;
    }
}

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if the operation would fail on a full disk.  Log writes would not, because log
 * segments are filled with zeros before use. */
static bool needs_space(const struct io_file_op *op)
{
    switch (op->kind) {
    case IO_FILE_ZERO:
    case IO_FILE_MKDIR:
        return true;
    case IO_FILE_OPEN:
        return (op->flags & IO_FILE_CREATE) != 0;
    case IO_FILE_WRITE:
        return (op->flags & IO_FILE_BULK) != 0;
    case IO_FILE_CLOSE:
    case IO_FILE_READ:
    case IO_FILE_SYNC:
    case IO_FILE_SIZE:
    case IO_FILE_BIRTH:
    case IO_FILE_TRUNCATE:
    case IO_FILE_RENAME:
    case IO_FILE_UNLINK:
    case IO_FILE_SYNC_DIR:
    case IO_FILE_LIST:
    case IO_FILE_LOCK:
    case IO_FILE_FREE_SPACE:
    case IO_FILE_INSPECT:
    case IO_MEMORY_RELEASE:
    case IO_CALL:
        return false;
    }
    UNREACHABLE();
}

/* Returns true, and sets `op->result`, if an injected disk fault decides the operation's
 * outcome. */
static bool file_ends(const struct chaos_io *chaos, struct io_file_op *op)
{
    struct faults_disk disk = faults_disk(&chaos->faults);
    bool is_about_disk =
        op->kind != IO_MEMORY_RELEASE && op->kind != IO_FILE_CLOSE && op->kind != IO_CALL;
    if (disk.fails && is_about_disk) {
        op->result = -EIO;
    } else if (disk.is_full && op->kind == IO_FILE_FREE_SPACE) {
        op->result = 0;
    } else if (disk.is_full && needs_space(op)) {
        op->result = -ENOSPC;
    } else {
        return false;
    }
    return true;
}

static int64_t chaos_file_run(struct io *io, struct io_file_op *op)
{
    const struct chaos_io *chaos = chaos_of(io);
    return file_ends(chaos, op) ? op->result : io_file_run(chaos->io.inner, op);
}

static void file_hold(struct chaos_io *chaos, struct io_file_op *op, uint64_t ended_ns)
{
    struct late_file **last = &chaos->files;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = mem_alloc(sizeof(**last));
    **last = (struct late_file){ .ended_ns = ended_ns, .op = op };
}

static void chaos_file_submit(struct io *io, struct io_file_op *op)
{
    struct chaos_io *chaos = chaos_of(io);
    if (file_ends(chaos, op)) {
        file_hold(chaos, op, /* ended_ns= */ 0);
    } else {
        io_file_submit(chaos->io.inner, op);
    }
}

static uint64_t file_due_ns(const struct chaos_io *chaos, const struct late_file *file)
{
    return file->ended_ns == 0 ? 0 : file->ended_ns + faults_disk(&chaos->faults).delay_ns;
}

static bool file_next(struct chaos_io *chaos, struct io_event *out)
{
    for (struct late_file **at = &chaos->files; *at != NULL; at = &(*at)->next) {
        struct late_file *file = *at;
        if (file_due_ns(chaos, file) <= chaos->faults.now_ns) {
            *out = (struct io_event){ .kind = IO_EVENT_FILE,
                                      .owner = file->op->owner,
                                      .file_op = file->op,
                                      .result = file->op->result };
            *at = file->next;
            mem_free(file);
            return true;
        }
    }
    return false;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

static void chaos_step(struct chaos_io *chaos)
{
    faults_step(&chaos->faults, io_clock_ns(chaos->io.inner));
    for (struct toward *link = chaos->links; link != NULL; link = link->next) {
        toward_listen(chaos, link);
        toward_flush(chaos, link);
    }
    packets_flush(chaos);
}

/* Returns the earliest time at which the fault plan changes or a delayed item is due.  0 means at
 * once. */
static uint64_t chaos_deadline_ns(const struct chaos_io *chaos)
{
    uint64_t deadline_ns = faults_deadline_ns(&chaos->faults);
    for (const struct toward *link = chaos->links; link != NULL; link = link->next) {
        bool goes = link->first != NULL && !link->is_full && link->error == 0 &&
                    !is_cut(chaos, link, FAULT_OUT);
        deadline_ns = goes ? min_u64(deadline_ns, link->first->due_ns) : deadline_ns;
    }
    for (const struct late_packet *packet = chaos->packets; packet != NULL; packet = packet->next) {
        deadline_ns = min_u64(deadline_ns, packet->due_ns);
    }
    for (const struct late_file *file = chaos->files; file != NULL; file = file->next) {
        deadline_ns = min_u64(deadline_ns, file_due_ns(chaos, file));
    }
    return deadline_ns;
}

static bool own_next(struct chaos_io *chaos, struct io_event *out)
{
    if (file_next(chaos, out)) {
        return true;
    }
    for (struct toward *link = chaos->links; link != NULL; link = link->next) {
        if (toward_next(chaos, link, out)) {
            return true;
        }
    }
    return false;
}

/* Returns true if a held-back connect or send-ready event can be delivered without waiting. */
static bool has_own(const struct chaos_io *chaos)
{
    for (const struct toward *link = chaos->links; link != NULL; link = link->next) {
        if (owes_connect(chaos, link) || owes_ready(link)) {
            return true;
        }
    }
    return false;
}

static void chaos_wait(struct io *io, uint64_t deadline_ns)
{
    struct chaos_io *chaos = chaos_of(io);
    chaos_step(chaos);
    deadline_ns = has_own(chaos) ? 0 : min_u64(deadline_ns, chaos_deadline_ns(chaos));
    io_wait(chaos->io.inner, deadline_ns);
    chaos->has_waited = true;
}

/* Returns true if an event of the inner backend should be delivered now.  Returns false if it is
 * held back, or concerns only this module's own sends. */
static bool event_passes(struct chaos_io *chaos, struct io_event *event)
{
    if (event->kind == IO_EVENT_FILE) {
        bool is_late =
            faults_disk(&chaos->faults).delay_ns > 0 && event->file_op->kind != IO_MEMORY_RELEASE;
        if (is_late) {
            file_hold(chaos, event->file_op, chaos->faults.now_ns);
        }
        return !is_late;
    }
    bool is_link = event->kind == IO_EVENT_CONNECT || event->kind == IO_EVENT_SEND_READY;
    struct toward *link = is_link ? toward_find(chaos, event->socket) : NULL;
    if (link == NULL) {
        return true;
    }
    if (event->kind == IO_EVENT_CONNECT) {
        if (may_connect(chaos, link)) {
            return true;
        }
        link->is_connecting = true;
        link->connected = event->result;
        toward_listen(chaos, link);
        return false;
    }
    bool was_ours = link->is_full;
    link->is_full = false;
    toward_flush(chaos, link);
    return !was_ours;
}

static bool chaos_next(struct io *io, struct io_event *out_event)
{
    struct chaos_io *chaos = chaos_of(io);
    if (chaos->has_waited) {
        chaos->has_waited = false;
        chaos_step(chaos);
    }
    if (own_next(chaos, out_event)) {
        return true;
    }
    while (io_next(chaos->io.inner, out_event)) {
        if (event_passes(chaos, out_event)) {
            return true;
        }
    }
    return false;
}

/* Polls the inner backend directly: only client sockets are polled, and they get no injected
 * faults. */
static bool chaos_poll(struct io *io, struct io_socket *socket, struct buffer *room,
                       struct io_event *out_event)
{
    return io_poll(io->inner, socket, room, out_event);
}

static void chaos_free(struct io *io)
{
    struct chaos_io *chaos = chaos_of(io);
    while (chaos->links != NULL) {
        chaos_close(io, chaos->links->socket);
    }
    while (chaos->packets != NULL) {
        struct late_packet *next = chaos->packets->next;
        mem_free(chaos->packets);
        chaos->packets = next;
    }
    while (chaos->files != NULL) {
        struct late_file *next = chaos->files->next;
        mem_free(chaos->files);
        chaos->files = next;
    }
    io_free(chaos->io.inner);
    mem_free(chaos);
}

/* ── calls that are passed through ───────────────────────────────────────────────────────────── */

static uint64_t chaos_wall_us(struct io *io)
{
    struct chaos_io *chaos = chaos_of(io);
    return io_wall_us(chaos->io.inner) + (uint64_t)(faults_clock_ms(&chaos->faults) * 1000);
}

static int chaos_listen(struct io *io, const char *host, uint16_t port, void *owner,
                        struct io_socket **out_socket)
{
    return io_listen(io->inner, host, port, owner, out_socket);
}

static int chaos_listen_unix(struct io *io, const struct io_unix_options *options, void *owner,
                             struct io_socket **out_socket)
{
    return io_listen_unix(io->inner, options, owner, out_socket);
}

static int chaos_connect(struct io *io, const char *host, uint16_t port, void *owner,
                         struct io_socket **out_socket)
{
    return io_connect(io->inner, host, port, owner, out_socket);
}

static void chaos_socket_own(struct io *io, struct io_socket *socket, void *owner)
{
    struct toward *link = toward_find(chaos_of(io), socket);
    io_socket_own(io->inner, socket, owner);
    if (link != NULL) {
        /* A link between nodes resumes receiving under its new owner, unless a fault prevents
         * it. */
        link->owner = owner;
        link->is_paused = link->is_deaf = false;
        toward_listen(chaos_of(io), link);
    }
}

static void chaos_socket_role(struct io *io, struct io_socket *socket, enum io_role role)
{
    io_socket_role(io->inner, socket, role);
}

static struct io_security chaos_socket_security(struct io *io, struct io_socket *socket,
                                                struct buffer *out_name)
{
    return io_socket_security(io->inner, socket, out_name);
}

static bool chaos_socket_is_drained(struct io *io, struct io_socket *socket)
{
    return io_socket_is_drained(io->inner, socket);
}

/* Records whether the socket's owner has paused receiving.  A link to a node is read only if
 * neither its owner nor an injected network partition has paused it. */
static void recv_set(struct io *io, struct io_socket *socket, bool is_paused)
{
    struct toward *link = toward_find(chaos_of(io), socket);
    if (link != NULL) {
        link->is_paused = is_paused;
        toward_listen(chaos_of(io), link);
    } else if (is_paused) {
        io_recv_pause(io->inner, socket);
    } else {
        io_recv_resume(io->inner, socket);
    }
}

static void chaos_recv_pause(struct io *io, struct io_socket *socket)
{
    recv_set(io, socket, /* is_paused= */ true);
}

static void chaos_recv_resume(struct io *io, struct io_socket *socket)
{
    recv_set(io, socket, /* is_paused= */ false);
}

static int chaos_datagram_open(struct io *io, const char *host, uint16_t port, void *owner,
                               struct io_socket **out_socket)
{
    return io_datagram_open(io->inner, host, port, owner, out_socket);
}

static void chaos_datagram_from(struct io *io, struct io_socket *socket, char *out, size_t size)
{
    io_datagram_from(io->inner, socket, out, size);
}

static void chaos_socket_name(struct io *io, struct io_socket *socket, bool remote, char *out,
                              size_t size)
{
    io_socket_name(io->inner, socket, remote, out, size);
}

static uint16_t chaos_socket_port(struct io *io, struct io_socket *socket)
{
    return io_socket_port(io->inner, socket);
}

static int chaos_socket_descriptor(struct io *io, struct io_socket *socket)
{
    return io_socket_descriptor(io->inner, socket);
}

static struct io_unacked chaos_socket_unacked(struct io *io, struct io_socket *socket)
{
    return io_socket_unacked(io->inner, socket);
}

static void chaos_socket_shut_down(struct io *io, struct io_socket *socket)
{
    io_socket_shut_down(io->inner, socket);
}

static uint32_t chaos_socket_silent_ms(struct io *io, struct io_socket *socket)
{
    return io_socket_silent_ms(io->inner, socket);
}

static uint32_t chaos_connections_limit(struct io *io, uint32_t wanted)
{
    return io_connections_limit(io->inner, wanted);
}

static const struct io_backend chaos_backend = {
    .name = "chaos",
    .clock_ns = io_passthrough_clock_ns,
    .wall_us = chaos_wall_us,
    .random = io_passthrough_random,
    .machine_boot = io_passthrough_machine_boot,
    .is_virtual = io_passthrough_is_virtual,
    .processors = io_passthrough_processors,
    .quota = io_passthrough_quota,
    .notify = io_passthrough_notify,
    .wait = chaos_wait,
    .next = chaos_next,
    .poll = chaos_poll,
    .wake = io_passthrough_wake,
    .listen = chaos_listen,
    .listen_unix = chaos_listen_unix,
    .connect = chaos_connect,
    .socket_own = chaos_socket_own,
    .socket_role = chaos_socket_role,
    .socket_is_drained = chaos_socket_is_drained,
    .socket_security = chaos_socket_security,
    .recv_pause = chaos_recv_pause,
    .recv_resume = chaos_recv_resume,
    .send = chaos_send,
    .datagram_open = chaos_datagram_open,
    .datagram_send = chaos_datagram_send,
    .datagram_from = chaos_datagram_from,
    .close = chaos_close,
    .socket_name = chaos_socket_name,
    .socket_port = chaos_socket_port,
    .socket_descriptor = chaos_socket_descriptor,
    .socket_silent_ms = chaos_socket_silent_ms,
    .socket_unacked = chaos_socket_unacked,
    .socket_shut_down = chaos_socket_shut_down,
    .connections_limit = chaos_connections_limit,
    .file_run = chaos_file_run,
    .file_submit = chaos_file_submit,
    .free = chaos_free,
};

struct io *io_chaos_new(struct io *inner)
{
    struct chaos_io *chaos = mem_zalloc(sizeof(*chaos));
    chaos->io = (struct io){ .backend = &chaos_backend, .inner = inner };
    faults_init(&chaos->faults, io_random(inner));
    faults_step(&chaos->faults, io_clock_ns(inner));
    return &chaos->io;
}
