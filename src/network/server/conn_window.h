/*
 * conn_window.h — the shortcut of conn_window.c for connections whose replies are short.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>

struct conn;

/* Asked before a request that is not known to have a long reply.  True: it needs no conn_reserve,
 * because the connection has had short replies for long, and only a sample of them is looked at. */
MUST_USE bool conn_skips_reserve(struct conn *conn);
