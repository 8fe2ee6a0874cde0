/*
 * tls_context.h — certificates, keys and rules for one side of TLS connections, read from files.
 *
 * A context never changes.  To replace a certificate, make a new context for new connections: each
 * stream keeps the one that it began with.  Sessions are resumed only within the context that made
 * them, so a replaced authority lets nobody back in.
 *
 * A context belongs to one thread.  A stream whose handshake is over may move to another one.
 *
 * Read next: tls_stream.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <openssl/types.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum tls_verify {
    TLS_VERIFY_NO,       /* the other side's certificate is not looked at */
    TLS_VERIFY_OPTIONAL, /* a client may have none; one that it shows must be good */
    TLS_VERIFY_YES,
};

/* What a server demands of the extended key usage of a client's certificate. */
enum tls_usage {
    TLS_USAGE_CLIENT,       /* it allows clientAuth, as one without any usage does */
    TLS_USAGE_SERVER,       /* it allows serverAuth, too */
    TLS_USAGE_NAMES_SERVER, /* it lists both */
};

/* Texts are borrowed for the call; NULL and "" mean none, or the default. */
struct tls_settings {
    bool is_server;
    const char *cert_file, *key_file, *key_password;
    const char *ca_file, *ca_dir; /* a client without either trusts the machine's authorities */
    enum tls_verify verify;
    enum tls_usage usage;
    const char *protocols; /* "TLSv1.2 TLSv1.3" */
    const char *ciphers, *ciphersuites, *dh_params_file;
    bool prefers_server_ciphers;
    bool caches_sessions;
    uint32_t session_cache_size, session_timeout_s;
};

struct tls_context {
    SSL_CTX *ssl;
    struct bio_method_st *wire; /* made by the first stream */
    atomic_uint references;
    bool is_server;
    enum tls_usage usage;
    /* In seconds since 1970; 0: there is none. */
    int64_t expiry_s;           /* of the first to expire in cert_file */
    int64_t authority_expiry_s; /* of the authority that signed it, or else of the first trusted */
    uint64_t fingerprint;       /* of its own certificates and of those in ca_file */
};

/* NULL: one line that names the file, and what is wrong with it, is appended to `error`. */
MUST_USE struct tls_context *tls_context_new(const struct tls_settings *settings,
                                             struct buffer *error);
/* Gives up one reference.  NULL is allowed. */
void tls_context_release(struct tls_context *context);
/* Whether somebody who trusts the same authorities would take this context's certificate, for its
 * side and for `name` (NULL: any).  False: why not is appended to `error`. */
MUST_USE bool tls_context_is_trusted(const struct tls_context *context, const char *name,
                                     struct buffer *error);
