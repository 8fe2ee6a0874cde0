/*
 * io_make.h — the kernel's sockets, with their options.  Each returns a descriptor that does not
 * block, or -errno.
 */
#pragma once

#include "io/io_address.h"

/* TCP, for the family of `address`; not connected yet. */
int io_make_stream(const struct io_address *address);
int io_make_listener(const struct io_address *address);
/* Those two begin with the default.  0: no probes. */
enum { IO_KEEPALIVE_DEFAULT_S = 300 };
void io_make_keepalive(int fd, uint32_t idle_s);
/* UDP, bound to `address`. */
int io_make_datagram(const struct io_address *address);
