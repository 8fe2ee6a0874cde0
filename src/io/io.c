/*
 * io.c — the waist: each operation goes to the backend's function.  Nothing is decided here.
 *
 * Read next: io_backend.h, then the backend of interest.
 */
#include "io/io.h"

#include "base/assert.h"
#include "io/io_backend.h"

#include <errno.h>
#include <string.h>

uint64_t io_clock_ns(struct io *io)
{
    return io->backend->clock_ns(io);
}

uint64_t io_wall_ms(struct io *io)
{
    return io->backend->wall_us(io) / 1000;
}

uint64_t io_wall_us(struct io *io)
{
    return io->backend->wall_us(io);
}

uint64_t io_random(struct io *io)
{
    return io->backend->random(io);
}

void io_machine_boot(struct io *io, char out[IO_MACHINE_BOOT_BYTES])
{
    memset(out, 0, IO_MACHINE_BOOT_BYTES);
    io->backend->machine_boot(io, out);
    ASSERT(out[IO_MACHINE_BOOT_BYTES - 1] == '\0');
}

bool io_is_virtual(struct io *io)
{
    return io->backend->is_virtual(io);
}

uint32_t io_processors(struct io *io)
{
    return io->backend->processors == NULL ? 0 : io->backend->processors(io);
}

struct io_quota io_quota(struct io *io)
{
    return io->backend->quota == NULL ? (struct io_quota){ 0 } : io->backend->quota(io);
}

int io_notify(struct io *io, const char *state)
{
    return io->backend->notify(io, state);
}

static struct io *keeper_of_notes(struct io *io)
{
    while (io->backend->note_open == NULL && io->inner != NULL) {
        io = io->inner;
    }
    return io;
}

int io_note_open(struct io *io, const char *name, struct io_note **out_note)
{
    ASSERT(strlen(name) < IO_NOTE_NAME_BYTES);
    io = keeper_of_notes(io);
    return io->backend->note_open != NULL ? io->backend->note_open(io, name, out_note) : -ENOSYS;
}

void io_note_close(struct io *io, struct io_note *note, bool is_kept)
{
    io = keeper_of_notes(io);
    io->backend->note_close(io, note, is_kept);
}

void io_wait(struct io *io, uint64_t deadline_ns)
{
    io->backend->wait(io, deadline_ns);
}

bool io_next(struct io *io, struct io_event *out_event)
{
    return io->backend->next(io, out_event);
}

bool io_poll(struct io *io, struct io_socket *socket, struct buffer *room,
             struct io_event *out_event)
{
    return io->backend->poll != NULL && io->backend->poll(io, socket, room, out_event);
}

void io_wake(struct io *io)
{
    io->backend->wake(io);
}

int io_listen(struct io *io, const char *host, uint16_t port, void *owner,
              struct io_socket **out_socket)
{
    return io->backend->listen(io, host, port, owner, out_socket);
}

int io_listen_unix(struct io *io, const struct io_unix_options *options, void *owner,
                   struct io_socket **out_socket)
{
    return io->backend->listen_unix != NULL
               ? io->backend->listen_unix(io, options, owner, out_socket)
               : -EAFNOSUPPORT;
}

int io_connect(struct io *io, const char *host, uint16_t port, void *owner,
               struct io_socket **out_socket)
{
    return io->backend->connect(io, host, port, owner, out_socket);
}

void io_socket_own(struct io *io, struct io_socket *socket, void *owner)
{
    io->backend->socket_own(io, socket, owner);
}

void io_socket_role(struct io *io, struct io_socket *socket, enum io_role role)
{
    if (io->backend->socket_role != NULL) {
        io->backend->socket_role(io, socket, role);
    }
}

struct io_security io_socket_security(struct io *io, struct io_socket *socket,
                                      struct buffer *out_name)
{
    return io->backend->socket_security != NULL ? io->backend->socket_security(io, socket, out_name)
                                                : (struct io_security){ .is_encrypted = false };
}

bool io_socket_is_drained(struct io *io, struct io_socket *socket)
{
    return io->backend->socket_is_drained == NULL || io->backend->socket_is_drained(io, socket);
}

bool io_socket_detach(struct io *io, struct io_socket *socket, struct io_wire *out)
{
    return io->backend->socket_detach(io, socket, out);
}

int io_socket_attach(struct io *io, const struct io_wire *wire, void *owner,
                     struct io_socket **out_socket)
{
    return io->backend->socket_attach(io, wire, owner, out_socket);
}

void io_recv_pause(struct io *io, struct io_socket *socket)
{
    io->backend->recv_pause(io, socket);
}

void io_recv_resume(struct io *io, struct io_socket *socket)
{
    io->backend->recv_resume(io, socket);
}

int64_t io_send(struct io *io, struct io_socket *socket, struct slice data)
{
    return io->backend->send(io, socket, data);
}

int io_datagram_open(struct io *io, const char *host, uint16_t port, void *owner,
                     struct io_socket **out_socket)
{
    return io->backend->datagram_open(io, host, port, owner, out_socket);
}

int io_datagram_send(struct io *io, struct io_socket *socket, const char *host, uint16_t port,
                     struct slice data)
{
    return io->backend->datagram_send(io, socket, host, port, data);
}

void io_datagram_from(struct io *io, struct io_socket *socket, char *out, size_t size)
{
    ASSERT(size > 0);
    io->backend->datagram_from(io, socket, out, size);
}

void io_close(struct io *io, struct io_socket *socket)
{
    io->backend->close(io, socket);
}

void io_socket_name(struct io *io, struct io_socket *socket, bool remote, char *out, size_t size)
{
    ASSERT(size > 0);
    io->backend->socket_name(io, socket, remote, out, size);
}

uint16_t io_socket_port(struct io *io, struct io_socket *socket)
{
    return io->backend->socket_port(io, socket);
}

int io_socket_descriptor(struct io *io, struct io_socket *socket)
{
    return io->backend->socket_descriptor(io, socket);
}

struct io_unacked io_socket_unacked(struct io *io, struct io_socket *socket)
{
    return io->backend->socket_unacked != NULL ? io->backend->socket_unacked(io, socket)
                                               : (struct io_unacked){ 0 };
}

void io_socket_shut_down(struct io *io, struct io_socket *socket)
{
    if (io->backend->socket_shut_down != NULL) {
        io->backend->socket_shut_down(io, socket);
    }
}

uint32_t io_socket_silent_ms(struct io *io, struct io_socket *socket)
{
    return io->backend->socket_silent_ms == NULL ? 0 : io->backend->socket_silent_ms(io, socket);
}

void io_keepalive_set(struct io *io, uint32_t idle_s)
{
    for (; io != NULL; io = io->inner) {
        if (io->backend->keepalive_set != NULL) {
            io->backend->keepalive_set(io, idle_s);
        }
    }
}

uint32_t io_connections_limit(struct io *io, uint32_t wanted)
{
    return io->backend->connections_limit(io, wanted);
}

void io_bar_paths(struct io *io, bool is_on)
{
    while (io->inner != NULL) {
        io = io->inner;
    }
    io->bars_paths = is_on;
}

static bool is_barred(const struct io *io, const struct io_file_op *op)
{
    enum io_file_kind kind = op->kind;
    return io->bars_paths && (op->flags & IO_FILE_UNBARRED) == 0 &&
           (kind == IO_FILE_OPEN || kind == IO_FILE_RENAME || kind == IO_FILE_UNLINK ||
            kind == IO_FILE_MKDIR || kind == IO_FILE_SYNC_DIR || kind == IO_FILE_LIST ||
            kind == IO_FILE_FREE_SPACE);
}

int64_t io_file_run(struct io *io, struct io_file_op *op)
{
    op->is_barred = is_barred(io, op);
    return io->backend->file_run(io, op);
}

void io_file_submit(struct io *io, struct io_file_op *op)
{
    op->is_barred = is_barred(io, op);
    io->backend->file_submit(io, op);
}

void io_free(struct io *io)
{
    if (io != NULL) {
        io->backend->free(io);
    }
}

const char *io_backend_name(const struct io *io)
{
    return io->backend->name != NULL ? io->backend->name : io->inner->backend->name;
}

struct io *io_find(struct io *io, const struct io_backend *backend)
{
    while (io != NULL && io->backend != backend) {
        io = io->inner;
    }
    return io;
}
