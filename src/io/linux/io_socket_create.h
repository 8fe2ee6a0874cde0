/*
 * io_socket_create.h — creates kernel sockets and sets their options.  Each constructor returns a
 * non-blocking descriptor, or -errno.
 */
#pragma once

#include "io/io_address.h"

/* The kernel caps this accept backlog at net.core.somaxconn. */
enum { IO_LISTEN_BACKLOG = 4096 };

/* Creates an unconnected TCP socket for the address family of `address`. */
int io_make_stream(const struct io_address *address);
int io_make_listener(const struct io_address *address);
/* New TCP sockets and listeners use this idle time before keepalive probes.  Passing 0 to
 * io_make_keepalive turns the probes off. */
enum { IO_KEEPALIVE_DEFAULT_S = 300 };
void io_make_keepalive(int fd, uint32_t idle_s);
/* Limits what the kernel keeps for a TCP client that does not read.  Call it for the listener. */
void io_make_unsent_limit(int fd);
/* Creates a UDP socket that is bound to `address`. */
int io_make_datagram(const struct io_address *address);
