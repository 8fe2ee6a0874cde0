/*
 * client_tls.h — TLS for a client_link.
 *
 * The link reaches it through a table of functions only.  So a program that is linked with
 * libminidb.a and does not call minidb_open_tls needs no OpenSSL.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "client/client_link.h"

struct tls_context;
struct tls_settings;

/* Whom to trust and who to be; any number of links may share it. */
struct client_tls {
    struct tls_context *context;
    struct buffer server_name; /* with its NUL; empty: the host that is dialed */

    /* As the client_link_ functions of these names, over a socket that is connected. */
    enum client_link_state (*connected)(struct client_link *link);
    int64_t (*send)(struct client_link *link, struct slice bytes);
    int64_t (*receive)(struct client_link *link);
    bool (*has_output)(const struct client_link *link);
    void (*close)(struct client_link *link);
    void (*free)(struct client_tls *tls);
};

/* `server_name` may be NULL.  NULL: one line that says what is wrong is appended to `error`. */
MUST_USE struct client_tls *client_tls_new(const struct tls_settings *settings,
                                           const char *server_name, struct buffer *error);

/* NULL is allowed. */
static inline void client_tls_free(struct client_tls *tls)
{
    if (tls != NULL) {
        tls->free(tls);
    }
}
