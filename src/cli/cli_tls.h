/*
 * cli_tls.h — the options of minidb-cli about TLS, under the names that redis-cli has.
 *
 * There are two sets: for the server, and with --source- in front for the Redis of an import.
 *
 * A new connection uses the files as they were at most a second ago, so renewed certificates need
 * no restart.  While they are wrong the previous ones serve, and standard error says so.
 */
#pragma once

#include "client/client_tls.h"
#include "tls/tls_context.h"

struct cli_tls_options {
    bool is_on; /* any of the options says so, too: none of them is given in vain */
    bool is_insecure;
    const char *server_name; /* borrowed, as the texts of `settings` are */
    struct tls_settings settings;
};

/* `name` is without its dashes.  False: it is no such option. */
bool cli_tls_flag(struct cli_tls_options *options, const char *name);
bool cli_tls_value(struct cli_tls_options *options, const char *name, const char *value);
/* *out_tls is the caller's; NULL without TLS.  False: standard error says what is wrong. */
MUST_USE bool cli_tls_open(const struct cli_tls_options *options, struct client_tls **out_tls);
/* Of a result of that: when the certificate that a new connection would show expires, or its
 * authority does.  In seconds since 1970; 0: there is none. */
int64_t cli_tls_expiry_s(const struct client_tls *tls);
