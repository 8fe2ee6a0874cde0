/*
 * founding_guard.h — keeps a first node that has lost its disk from founding a second cluster.
 *
 * Without data and without a seed, such a node looks like one that has never run.  But the other
 * members keep dialing its address.  So before it takes an identity, it listens on its cluster port
 * for longer than they pause, and does not start if one of them greets it.  It does not join them
 * either, because anybody can send a greeting.
 *
 * The refusal is noted in the data directory.  Otherwise a service manager would repeat the start
 * until the members happen to be silent.
 *
 * A node without `cluster-port` is mostly a standalone node, which should not wait for long.  It
 * can be joined only on loopback, unless it is `insecure`, and members there dial ten times as
 * often.  So it listens only briefly.
 *
 * A greeting that comes after the founding only raises an alert (control/membership/identity.h).
 */
#pragma once

#include "config/config.h"

#include <signal.h>

struct io;

/* Decides whether a node with a new data directory may start.  It runs before node_start, and gives
 * up when `*stops` is no longer 0.  Returns 1 if the node may start, 0 if it has given up, and
 * otherwise a negative errno, with the reason in `error`. */
[[nodiscard]] int founding_guard(const struct config *config, struct io *io, struct log *log,
                                 const volatile sig_atomic_t *stops, struct buffer *error);
