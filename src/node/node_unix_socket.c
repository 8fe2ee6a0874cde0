/*
 * node_unix_socket.c — see node_unix_socket.h.
 */
#include "node/node_unix_socket.h"

#include "config/config_unix_socket.h"
#include "io/log.h"
#include "node/node.h"

#include <errno.h>
#include <stdio.h>

static const char *reason_of(int status)
{
    switch (-status) {
    case EADDRINUSE:
        return "another process listens there";
    case ENOTSOCK:
        return "a file that is no socket is in the way";
    case ENOENT:
        return "its directory does not exist";
    case ESRCH:
        return "unixsocketgroup names no group";
    case EPERM:
        return "this user may not replace the file, or is not in unixsocketgroup";
    default:
        return strerror(-status);
    }
}

static int refuse(const struct config *config, int status, char *error, size_t error_size)
{
    (void)snprintf(error, error_size, "cannot listen on the Unix socket %s: %s", config->unixsocket,
                   reason_of(status));
    return status;
}

int node_unix_socket_listen(struct node *node, char *error, size_t error_size)
{
    const struct config *config = node->config;
    if (config->unixsocket[0] == '\0') {
        return 0;
    }
    struct io_unix_options options;
    const char *trouble = config_unix_socket(config, &options);
    int status = trouble != NULL ? -EINVAL : server_listen_unix(node->server, &options);
    if (status == 0) {
        log_event(node->log, LOG_INFO, "listening_unix", LOG_STR("path", options.path));
    } else if (config_needs_unix_socket(config)) {
        return refuse(config, status, error, error_size);
    } else {
        log_event(node->log, LOG_WARN, "unix_socket_failed", LOG_STR("path", options.path),
                  LOG_STR("reason", trouble != NULL ? trouble : reason_of(status)));
    }
    return 0;
}

int node_unix_socket_probe(struct node *node, char *error, size_t error_size)
{
    if (!config_needs_unix_socket(node->config)) {
        return 0;
    }
    struct io_unix_options options;
    struct io_socket *socket = NULL;
    int status = config_unix_socket(node->config, &options) != NULL
                     ? -EINVAL
                     : io_listen_unix(node->io, &options, NULL, &socket);
    if (status < 0) {
        return refuse(node->config, status, error, error_size);
    }
    io_close(node->io, socket);
    return 0;
}
