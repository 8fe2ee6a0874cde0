/*
 * io_names.h — names of machines to addresses, without ever waiting for a name server.
 *
 * getaddrinfo may take many seconds, so it runs on a thread of its own, for which nobody waits, not
 * even the end of the io.  An answer is good for a second; then the next question looks it up
 * again: machines get other addresses.  While no newer answer comes, the last one counts.
 *
 * Private to src/io.  Read next: io_address.h.
 */
#pragma once

#include "io/io_address.h"

struct io_names;

struct io_names *io_names_new(void);
/* Threads that still wait for a name server free it when they end. */
void io_names_free(struct io_names *names);

/* One address of the name; another one each time, where there are several.  -EAGAIN: it is being
 * looked up, ask again in a moment; -ENXIO: nobody knows it; -EINVAL: it cannot be a name. */
MUST_USE int io_names_find(struct io_names *names, const char *host, uint16_t port,
                           struct io_address *out_address);
/* The first address of a name that means this machine.  Waits, but only the first time. */
MUST_USE int io_names_own(struct io_names *names, const char *host, uint16_t port,
                          struct io_address *out_address);
