/*
 * config_unix_socket.h — interprets the options of the Unix socket.
 *
 * A socket that cannot be made stops a node only if it has neither `port` nor `tls-port`.  So the
 * options are kept as they were written, and a wrong value is otherwise a warning.
 */
#pragma once

#include "config/config.h"
#include "io/io.h"

/* Returns true if the socket takes the place of both `port` and `tls-port`. */
bool config_needs_unix_socket(const struct config *config);
/* Returns true if the node listens for clients on any TCP port. */
bool config_has_tcp_clients(const struct config *config);
/* Fills *out, which borrows from the config.  Returns why the options can make no socket, or
 * NULL. */
[[nodiscard]] const char *config_unix_socket(const struct config *config,
                                             struct io_unix_options *out);
/* Checks that a node which needs its socket can have one.  Otherwise appends why to `error`. */
[[nodiscard]] bool config_unix_socket_ok(const struct config *config, struct buffer *error);
/* Writes unixsocketperm without leading zeros, as Redis shows it.  Warns of wrong options for a
 * socket that the node can do without, and turns off those that need a port which it lacks. */
void config_unix_socket_settle(struct config *config);
