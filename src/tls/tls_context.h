/*
 * tls_context.h — a TLS context: the certificates, keys and settings for the client or server side
 * of connections, loaded from files.
 *
 * A context is immutable.  To replace a certificate, create a new context for new connections; each
 * stream keeps the context that it began with.  Sessions are resumed only within the context that
 * created them, so resumption cannot bypass a replaced certificate authority.
 *
 * A context belongs to one thread.  A stream may move to another thread after its handshake.
 *
 * Read next: tls_stream.h.
 */
#pragma once

#include "base/buffer.h"

#include <openssl/types.h>
#include <stdatomic.h>
#include <stdint.h>

enum tls_verify {
    /* The peer's certificate is not verified. */
    TLS_VERIFY_NO,
    /* A client need not present a certificate, but one that it presents must be valid. */
    TLS_VERIFY_OPTIONAL,
    TLS_VERIFY_YES,
};

/* The extended key usage that a server requires of a client's certificate. */
enum tls_usage {
    /* The certificate must allow clientAuth.  A certificate without any extended key usage does. */
    TLS_USAGE_CLIENT,
    /* The certificate must allow serverAuth as well as clientAuth. */
    TLS_USAGE_SERVER,
    /* The certificate must list both clientAuth and serverAuth explicitly. */
    TLS_USAGE_NAMES_SERVER,
};

/* The settings for tls_context_new.  The strings need to stay valid only during that call; NULL and
 * "" mean none, or the default. */
struct tls_settings {
    bool is_server;
    const char *cert_file, *key_file, *key_password;
    /* The trusted certificate authorities.  A client that sets neither field trusts the system's
     * authorities. */
    const char *ca_file, *ca_dir;
    enum tls_verify verify;
    enum tls_usage usage;
    /* The allowed TLS versions, such as "TLSv1.2 TLSv1.3". */
    const char *protocols;
    const char *ciphers, *ciphersuites, *dh_params_file;
    bool prefers_server_ciphers;
    bool caches_sessions;
    uint32_t session_cache_size, session_timeout_s;
};

struct tls_context {
    SSL_CTX *ssl;
    /* The OpenSSL BIO methods that the context's streams share, created by the first stream. */
    struct bio_method_st *wire;
    atomic_uint references;
    bool is_server;
    enum tls_usage usage;
    /* The earliest expiry time in the context's own certificate chain, in seconds since 1970, or 0
     * if it has no certificate. */
    int64_t expiry_s;
    /* The expiry time of the root authority that signed the certificate, or else of the first
     * trusted authority to expire.  It is in seconds since 1970, or 0 if unknown. */
    int64_t authority_expiry_s;
    /* A hash of the context's own certificates and of those in ca_file. */
    uint64_t fingerprint;
};

/* Loads a TLS context from the files in `settings`.  On failure, returns NULL and appends a line to
 * `error` that names the file and its problem. */
[[nodiscard]] struct tls_context *tls_context_new(const struct tls_settings *settings,
                                                  struct buffer *error);
/* Drops one reference to the context, and frees it with the last.  NULL is allowed. */
void tls_context_release(struct tls_context *context);
/* Returns true if a peer that trusts the same authorities would accept this context's certificate
 * for its role and for `name` (NULL for any name).  Otherwise appends the reason to `error`. */
[[nodiscard]] bool tls_context_is_trusted(const struct tls_context *context, const char *name,
                                          struct buffer *error);
