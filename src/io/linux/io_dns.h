/*
 * io_dns.h — a non-blocking DNS resolver with a small cache.
 *
 * getaddrinfo may take many seconds, so it runs on a detached thread that nothing waits for, not
 * even io_free.  An answer is cached for one second, and the next query then looks it up again,
 * because hosts change their addresses.  While no newer answer arrives, the last one is used.
 *
 * Private to src/io.  Read next: io_address.h.
 */
#pragma once

#include "io/io_address.h"

struct io_names;

struct io_names *io_names_new(void);
/* Releases the resolver.  If lookup threads are still waiting for a name server, the last of them
 * frees it. */
void io_names_free(struct io_names *names);

/* Resolves `host` without blocking, and rotates through its addresses if it has several.  Returns
 * -EAGAIN while the lookup runs (ask again shortly), -ENXIO for an unknown name and -EINVAL for an
 * invalid one. */
[[nodiscard]] int io_names_find(struct io_names *names, const char *host, uint16_t port,
                                struct io_address *out_address);
/* Resolves a name of this machine to its first address.  Blocks until the name has been resolved
 * once, and uses that answer from then on. */
[[nodiscard]] int io_names_own(struct io_names *names, const char *host, uint16_t port,
                               struct io_address *out_address);
