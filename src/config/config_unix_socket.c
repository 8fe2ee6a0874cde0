/*
 * config_unix_socket.c — see config_unix_socket.h.
 */
#include "config/config_unix_socket.h"

#include "base/limits.h"

#include <stdlib.h>
#include <string.h>

enum { MODE_MAX = 0777 };

bool config_needs_unix_socket(const struct config *config)
{
    return config->unixsocket[0] != '\0' && config->port == 0 && config->tls_port == 0;
}

bool config_has_tcp_clients(const struct config *config)
{
    return !config_needs_unix_socket(config) || config->slot_port != 0 || config->replica_port != 0;
}

const char *config_unix_socket(const struct config *config, struct io_unix_options *out)
{
    const char *digits = config->unixsocketperm;
    unsigned long mode = strtoul(digits, NULL, 8);
    *out = (struct io_unix_options){ .path = config->unixsocket,
                                     .group = config->unixsocketgroup,
                                     .mode = (uint32_t)mode };
    if (digits[strspn(digits, "01234567")] != '\0' || mode > MODE_MAX) {
        return "unixsocketperm: must be an octal number up to 777";
    }
    static_assert(UNIX_SOCKET_PATH_BYTES_MAX == 107, "the message names it");
    return strlen(out->path) > UNIX_SOCKET_PATH_BYTES_MAX
               ? "unixsocket: the path must have at most 107 bytes"
               : NULL;
}

bool config_unix_socket_ok(const struct config *config, struct buffer *error)
{
    if (!config_needs_unix_socket(config)) {
        return true;
    }
    struct io_unix_options options;
    const char *trouble = config_unix_socket(config, &options);
    buffer_append_text(error, trouble != NULL ? trouble : "");
    return trouble == NULL;
}

/* Turns off the options that would name a client port, for a node that has none. */
static void port_options_drop(struct config *config)
{
    if (config->sentinel_port != 0) {
        buffer_append_text(&config->warnings,
                           "sentinel-port stays closed, since a Sentinel cannot name a socket; "
                           "set port or tls-port\n");
        config->sentinel_port = 0;
        config->announce_sentinel_port = 0;
    }
    if (config->announce_port != 0) {
        buffer_append_text(&config->warnings, "announce-port has no effect without a port\n");
        config->announce_port = 0;
    }
}

void config_unix_socket_settle(struct config *config)
{
    if (config_needs_unix_socket(config)) {
        port_options_drop(config);
    }
    char *digits = config->unixsocketperm;
    size_t zeros = strspn(digits, "0");
    zeros -= zeros > 0 && digits[zeros] == '\0';
    memmove(digits, digits + zeros, strlen(digits + zeros) + 1);
    struct io_unix_options options;
    const char *trouble = config_unix_socket(config, &options);
    if (trouble != NULL && options.path[0] != '\0' && !config_needs_unix_socket(config)) {
        buffer_printf(&config->warnings, "%s; the node starts without its Unix socket\n", trouble);
    }
}
