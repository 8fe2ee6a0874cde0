/*
 * node_unix_socket.h — opens the node's Unix socket for clients, if the options ask for one.
 *
 * A failure is only logged while clients have `port` or `tls-port` instead.  Otherwise these
 * functions return -errno, and explain it in `error`.
 */
#pragma once

#include <stddef.h>

struct node;

[[nodiscard]] int node_unix_socket_listen(struct node *node, char *error, size_t error_size);
/* Tries the socket of a newcomer, which should not become a member if it cannot serve. */
[[nodiscard]] int node_unix_socket_probe(struct node *node, char *error, size_t error_size);
