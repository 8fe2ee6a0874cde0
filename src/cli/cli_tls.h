/*
 * cli_tls.h — the TLS options of minidb-cli, which have the same names as in redis-cli.
 *
 * There are two sets of options: one for the server, and one with the prefix --source- for the
 * source of an import.
 *
 * A new connection uses the certificate files as they were at most a second ago, so renewed
 * certificates need no restart.  While the files are invalid, the previous certificates are used
 * and a warning is printed.
 */
#pragma once

#include "client/client_tls.h"
#include "tls/tls_context.h"

struct cli_tls_options {
    /* Whether to use TLS.  Every TLS option turns it on, so that no option is silently ignored. */
    bool is_on;
    bool is_insecure;
    /* The server name for SNI.  Like the strings in `settings`, it is not owned by this struct. */
    const char *server_name;
    struct tls_settings settings;
};

/* Loads the certificates into a new *out_tls, which the caller frees and which is NULL if TLS is
 * off.  On an error it prints a message and returns false. */
[[nodiscard]] bool cli_tls_open(const struct cli_tls_options *options, struct client_tls **out_tls);
/* Returns when the client certificate or its authority expires, whichever is first, in seconds
 * since 1970, or 0 if there is no certificate.  `tls` must come from cli_tls_open. */
int64_t cli_tls_expiry_s(const struct client_tls *tls);
