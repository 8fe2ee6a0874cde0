/*
 * io_socket_create.c — see io_socket_create.h.
 */
#include "io/linux/io_socket_create.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

enum { PROBES = 3, UNSENT_BYTES_MAX = 1 << 20 };

static void option_set(int fd, int level, int option, int value)
{
    /* A failure is ignored, because the socket works without any of these options. */
    (void)setsockopt(fd, level, option, &value, sizeof(value));
}

/* Sets up TCP keepalive so that a dead peer is detected after twice the idle time, as in Redis. */
void io_make_keepalive(int fd, uint32_t idle_s)
{
    option_set(fd, SOL_SOCKET, SO_KEEPALIVE, idle_s > 0);
    if (idle_s > 0) {
        option_set(fd, IPPROTO_TCP, TCP_KEEPIDLE, (int)idle_s);
        option_set(fd, IPPROTO_TCP, TCP_KEEPINTVL, idle_s >= PROBES ? (int)idle_s / PROBES : 1);
        option_set(fd, IPPROTO_TCP, TCP_KEEPCNT, PROBES);
    }
}

/* Linux lets a send buffer grow to 4 MiB.  A few hundred of them exhaust the memory that the
 * machine allows for TCP, which the links between nodes need too.  This limit leaves out the bytes
 * in flight, so a distant client is as fast as without it. */
void io_make_unsent_limit(int fd)
{
    option_set(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX);
}

/* Accepted connections inherit these options from their listener, so an accept needs no further
 * system calls. */
int io_make_stream(const struct io_address *address)
{
    int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    option_set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    io_make_keepalive(fd, IO_KEEPALIVE_DEFAULT_S);
    return fd;
}

int io_make_listener(const struct io_address *address)
{
    int fd = io_make_stream(address);
    if (fd < 0) {
        return fd;
    }
    /* SO_REUSEADDR lets a restarted server bind without waiting for TIME_WAIT to pass. */
    option_set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (address->storage.ss_family == AF_INET6) {
        /* IPV6_V6ONLY lets listeners on "::" and "0.0.0.0" share a port. */
        option_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    }
    if (bind(fd, (const struct sockaddr *)&address->storage, address->size) != 0 ||
        listen(fd, IO_LISTEN_BACKLOG) != 0) {
        int error = errno;
        (void)close(fd);
        return -error;
    }
    return fd;
}

int io_make_datagram(const struct io_address *address)
{
    int fd = socket(address->storage.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    if (address->storage.ss_family == AF_INET6) {
        option_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    }
    if (bind(fd, (const struct sockaddr *)&address->storage, address->size) != 0) {
        int error = errno;
        (void)close(fd);
        return -error;
    }
    return fd;
}
