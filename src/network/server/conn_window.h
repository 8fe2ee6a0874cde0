/*
 * conn_window.h — the shortcuts of conn_window.c for connections whose replies are short.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct conn;

/* Asked before a request that is not known to have a long reply.  True: it needs no conn_reserve,
 * because the connection has had short replies for long, and only a sample of them is looked at. */
MUST_USE bool conn_skips_reserve(struct conn *conn);

/* Whether conn_reserve would stop the connection at the request that it has deferred last, because
 * no pipeline of this depth has been answered yet. */
bool conn_is_probing(const struct conn *conn);
/* As conn_reserve, for a reply that is known not to exceed `bytes` by much.  It passes a probe. */
void conn_reserve_bounded(struct conn *conn, uint64_t bytes);
