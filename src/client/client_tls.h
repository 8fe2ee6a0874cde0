/*
 * client_tls.h — TLS for the client library's socket (client_link.h).
 *
 * The link calls this module only through function pointers.  So a program that links libminidb.a
 * and never calls minidb_open_tls needs no OpenSSL.
 */
#pragma once

#include "base/buffer.h"
#include "client/client_link.h"

struct tls_context;
struct tls_settings;

/* A client's TLS settings: its trusted authorities and its own certificate.  Any number of links
 * may share them. */
struct client_tls {
    struct tls_context *context;
    /* The NUL-terminated name that the server's certificate must match, or empty to use the dialled
     * host. */
    struct buffer server_name;

    /* The TLS versions of the client_link_ functions with these names.  They need a connected
     * socket. */
    enum client_link_state (*connected)(struct client_link *link);
    int64_t (*send)(struct client_link *link, struct slice bytes);
    int64_t (*receive)(struct client_link *link);
    bool (*has_output)(const struct client_link *link);
    void (*close)(struct client_link *link);
    void (*free)(struct client_tls *tls);
};

/* Loads a client's TLS settings; `server_name` may be NULL.  On failure, returns NULL and appends a
 * one-line reason to `error`. */
[[nodiscard]] struct client_tls *client_tls_new(const struct tls_settings *settings,
                                                const char *server_name, struct buffer *error);

/* Frees the TLS settings.  NULL is allowed. */
static inline void client_tls_free(struct client_tls *tls)
{
    if (tls != NULL) {
        tls->free(tls);
    }
}
