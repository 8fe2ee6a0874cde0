/*
 * iso_io.c — an io in front of the simulated machine, which charges its allocations to nobody.
 *
 * The machine keeps files and socket buffers on the heap, and fills them during a node's turn.  On
 * a real machine they are the kernel's memory.  This io also gives the node its cgroup.
 */
#include "base/mem.h"
#include "io/io_backend.h"
#include "isolation/iso.h"

struct front {
    struct io io;
    const struct iso_account *account;
};

#define PASS_ON(type, name, parameters, ...)                                                       \
    static type front_##name parameters                                                            \
    {                                                                                              \
        struct iso_account *account = iso_charge(NULL);                                            \
        io = io->inner;                                                                            \
        type result = io->backend->name(__VA_ARGS__);                                              \
        (void)iso_charge(account);                                                                 \
        return result;                                                                             \
    }
#define PASS_ON_VOID(name, parameters, ...)                                                        \
    static void front_##name parameters                                                            \
    {                                                                                              \
        struct iso_account *account = iso_charge(NULL);                                            \
        io = io->inner;                                                                            \
        io->backend->name(__VA_ARGS__);                                                            \
        (void)iso_charge(account);                                                                 \
    }
#define OPENING                                                                                    \
    (struct io * io, const char *host, uint16_t port, void *owner, struct io_socket **out)
#define OF_SOCKET (struct io * io, struct io_socket * socket)

/* clang-format off */
PASS_ON(uint64_t, clock_ns, (struct io *io), io)
PASS_ON(uint64_t, wall_us, (struct io *io), io)
PASS_ON(uint64_t, random, (struct io *io), io)
PASS_ON(bool, is_virtual, (struct io *io), io)
PASS_ON(int, notify, (struct io *io, const char *state), io, state)
PASS_ON(bool, next, (struct io *io, struct io_event *out), io, out)
PASS_ON(int, listen, OPENING, io, host, port, owner, out)
PASS_ON(int, connect, OPENING, io, host, port, owner, out)
PASS_ON(int, datagram_open, OPENING, io, host, port, owner, out)
PASS_ON(int64_t, send, (struct io *io, struct io_socket *socket, struct slice data),
        io, socket, data)
PASS_ON(int, datagram_send, (struct io *io, struct io_socket *socket, const char *host,
                             uint16_t port, struct slice data), io, socket, host, port, data)
PASS_ON(uint16_t, socket_port, OF_SOCKET, io, socket)
PASS_ON(int, socket_descriptor, OF_SOCKET, io, socket)
PASS_ON(uint32_t, connections_limit, (struct io *io, uint32_t wanted), io, wanted)
PASS_ON(int64_t, file_run, (struct io *io, struct io_file_op *op), io, op)
PASS_ON_VOID(file_submit, (struct io *io, struct io_file_op *op), io, op)
PASS_ON_VOID(machine_boot, (struct io *io, char *out), io, out)
PASS_ON_VOID(wait, (struct io *io, uint64_t deadline_ns), io, deadline_ns)
PASS_ON_VOID(wake, (struct io *io), io)
PASS_ON_VOID(socket_own, (struct io *io, struct io_socket *socket, void *owner), io, socket, owner)
PASS_ON_VOID(recv_pause, OF_SOCKET, io, socket)
PASS_ON_VOID(recv_resume, OF_SOCKET, io, socket)
PASS_ON_VOID(close, OF_SOCKET, io, socket)
PASS_ON_VOID(datagram_from, (struct io *io, struct io_socket *socket, char *out, size_t size),
             io, socket, out, size)
PASS_ON_VOID(socket_name, (struct io *io, struct io_socket *socket, bool remote, char *out,
                           size_t size), io, socket, remote, out, size)

static struct io_quota front_quota(struct io *io)
{
    return (struct io_quota){ .memory_bytes = ((struct front *)io)->account->container_bytes };
}

static void front_free(struct io *io)
{
    io_free(io->inner);
    mem_free(io);
}

#define OWN(name) .name = front_##name
static const struct io_backend front_backend = {
    OWN(clock_ns), OWN(wall_us), OWN(random), OWN(machine_boot), OWN(is_virtual), OWN(quota),
    OWN(notify), OWN(wait), OWN(next), OWN(wake), OWN(listen), OWN(connect),
    OWN(socket_own), OWN(recv_pause), OWN(recv_resume), OWN(send), OWN(datagram_open),
    OWN(datagram_send), OWN(datagram_from), OWN(close), OWN(socket_name), OWN(socket_port),
    OWN(socket_descriptor), OWN(connections_limit), OWN(file_run), OWN(file_submit), OWN(free),
};
/* clang-format on */

struct io *iso_io_new(struct io *inner, const struct iso_account *account)
{
    struct front *front = mem_alloc(sizeof(*front));
    *front = (struct front){ { .backend = &front_backend, .inner = inner }, account };
    return &front->io;
}
