/*
 * tls_context.c — see tls_context.h.
 */
#include "tls/tls_context.h"

#include "base/mem.h"
#include "base/trim_bom_and_newlines.h"
#include "tls/tls_certificate.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

/* The maximum size of the certificate chain that a peer may present. */
enum { CHAIN_BYTES_MAX = 32 << 10 };

static bool is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static bool fail(struct buffer *error, const char *what, const char *why)
{
    buffer_printf(error, "%s: %s", what, why);
    ERR_clear_error();
    return false;
}

/* Appends "what: why" and OpenSSL's own reason in parentheses to `error`, and returns false. */
static bool fail_in_library(struct buffer *error, const char *what, const char *why)
{
    buffer_printf(error, "%s: %s (", what, why);
    tls_library_error(error);
    buffer_append_byte(error, ')');
    return false;
}

/* Checks that `path` is a readable regular file or directory.  Pipes and devices are refused, since
 * reading them could block for ever. */
static bool is_readable(const char *path, bool is_directory, struct buffer *error)
{
    struct stat about;
    if (stat(path, &about) != 0 || access(path, R_OK) != 0) {
        return fail(error, path, strerror(errno));
    }
    if (is_directory) {
        return S_ISDIR(about.st_mode) || fail(error, path, "not a directory");
    }
    return S_ISREG(about.st_mode) || fail(error, path, "not a regular file");
}

static int64_t earlier(int64_t expiry_s, const X509 *certificate)
{
    int64_t other_s = tls_certificate_expiry_s(certificate);
    return expiry_s == 0 || other_s < expiry_s ? other_s : expiry_s;
}

/* Returns X509_V_OK if the certificate is valid today, or else the error for "expired" or "not yet
 * valid". */
static int dates_error(const X509 *certificate)
{
    if (tls_date_is_ahead(X509_get0_notBefore(certificate))) {
        return X509_V_ERR_CERT_NOT_YET_VALID;
    }
    bool has_expired = !tls_date_is_ahead(X509_get0_notAfter(certificate));
    return has_expired ? X509_V_ERR_CERT_HAS_EXPIRED : X509_V_OK;
}

static bool fail_certificate(struct buffer *error, const char *path, const X509 *certificate,
                             int why)
{
    buffer_printf(error, "%s: the certificate ", path);
    tls_certificate_explain(certificate, why, "", error);
    return false;
}

/* ── this side's certificate ─────────────────────────────────────────────────────────────────── */

static bool chain_load(struct tls_context *context, const char *path, struct buffer *error)
{
    if (!is_readable(path, /* is_directory= */ false, error)) {
        return false;
    }
    if (SSL_CTX_use_certificate_chain_file(context->ssl, path) != 1) {
        return fail_in_library(error, path, "no usable certificate in PEM form");
    }
    const X509 *own = SSL_CTX_get0_certificate(context->ssl);
    if (dates_error(own) != X509_V_OK) {
        return fail_certificate(error, path, own, dates_error(own));
    }
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(context->ssl, &chain);
    context->expiry_s = earlier(0, own);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        context->expiry_s = earlier(context->expiry_s, sk_X509_value(chain, i));
    }
    return true;
}

struct password {
    const char *text;
    bool was_asked;
};

/* Supplies the private key's password to OpenSSL, which would otherwise prompt on the terminal. */
static int password_give(char *out, int size, int is_writing, void *owner)
{
    struct password *password = owner;
    (void)is_writing;
    password->was_asked = true;
    if (!is_set(password->text) || strlen(password->text) > (size_t)size) {
        return -1;
    }
    size_t length = strlen(password->text);
    memcpy(out, password->text, length);
    return (int)length;
}

static EVP_PKEY *key_read(const char *path, struct password *password)
{
    BIO *file = BIO_new_file(path, "r");
    EVP_PKEY *key =
        file != NULL ? PEM_read_bio_PrivateKey(file, NULL, password_give, password) : NULL;
    BIO_free(file);
    return key;
}

static bool key_load(struct tls_context *context, const struct tls_settings *settings,
                     struct buffer *error)
{
    const char *path = is_set(settings->key_file) ? settings->key_file : settings->cert_file;
    if (!is_readable(path, /* is_directory= */ false, error)) {
        return false;
    }
    struct password password = { .text = settings->key_password };
    EVP_PKEY *key = key_read(path, &password);
    if (key == NULL && password_as_shown(password.text) != NULL) {
        ERR_clear_error();
        password.text = password_as_shown(password.text);
        key = key_read(path, &password);
    }
    if (key == NULL) {
        const char *locked =
            is_set(password.text) ? "the password of the key is wrong" : "the key needs a password";
        return fail(error, path, password.was_asked ? locked : "no private key in PEM form");
    }
    bool fits = X509_check_private_key(SSL_CTX_get0_certificate(context->ssl), key) == 1 &&
                SSL_CTX_use_PrivateKey(context->ssl, key) == 1;
    EVP_PKEY_free(key);
    if (!fits) {
        (void)fail(error, path, "not the key of the certificate in ");
        buffer_append_text(error, settings->cert_file);
    }
    return fits;
}

/* ── certificate authorities ─────────────────────────────────────────────────────────────────── */

/* Records the earliest expiry among the trusted authorities that are valid today.  Fails only if
 * the CA bundle has no such authority. */
static bool authorities_note(struct tls_context *context, const char *path, struct buffer *error)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context->ssl));
    for (int i = 0; i < sk_X509_num(all); i++) {
        const X509 *authority = sk_X509_value(all, i);
        if (dates_error(authority) == X509_V_OK) {
            context->authority_expiry_s = earlier(context->authority_expiry_s, authority);
        }
    }
    bool has_one = context->authority_expiry_s != 0;
    if (!has_one && sk_X509_num(all) > 0) {
        const X509 *first = sk_X509_value(all, 0);
        (void)fail_certificate(error, path, first, dates_error(first));
    } else if (!has_one) {
        (void)fail(error, path, "no certificate in it");
    }
    sk_X509_pop_free(all, X509_free);
    return has_one;
}

static bool authorities_load(struct tls_context *context, const struct tls_settings *settings,
                             struct buffer *error)
{
    const char *file = settings->ca_file;
    const char *dir = settings->ca_dir;
    if (!is_set(file) && !is_set(dir) && !settings->is_server) {
        return SSL_CTX_set_default_verify_paths(context->ssl) == 1 ||
               fail_in_library(error, "the authorities of this machine", "cannot be read");
    }
    if (is_set(file)) {
        if (!is_readable(file, /* is_directory= */ false, error)) {
            return false;
        }
        if (SSL_CTX_load_verify_file(context->ssl, file) != 1) {
            return fail_in_library(error, file, "no usable certificate in PEM form");
        }
        if (!authorities_note(context, file, error)) {
            return false;
        }
    }
    return !is_set(dir) || (is_readable(dir, /* is_directory= */ true, error) &&
                            (SSL_CTX_load_verify_dir(context->ssl, dir) == 1 ||
                             fail_in_library(error, dir, "cannot be used")));
}

/* Verifies the context's own certificate, and returns the verification result, which the caller
 * frees.  Returns NULL if the verification cannot be set up. */
static X509_STORE_CTX *own_verify(const struct tls_context *context, int purpose, const char *name)
{
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(context->ssl, &chain);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    bool is_ready = check != NULL &&
                    X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context->ssl),
                                        SSL_CTX_get0_certificate(context->ssl), chain) == 1 &&
                    X509_STORE_CTX_set_purpose(check, purpose) == 1 &&
                    (name == NULL || tls_demand_name(X509_STORE_CTX_get0_param(check), name));
    if (is_ready) {
        (void)X509_verify_cert(check);
    } else {
        X509_STORE_CTX_free(check);
    }
    ERR_clear_error();
    return is_ready ? check : NULL;
}

static int own_purpose(const struct tls_context *context)
{
    return context->is_server ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT;
}

/* Adds intermediate certificates that were found only in the CA store to the chain that is sent to
 * peers.  `path` leads from the context's own certificate to its root, or as far as is known. */
static void chain_complete(struct tls_context *context, STACK_OF(X509) * path)
{
    for (int i = 1; i < sk_X509_num(path); i++) {
        X509 *issuer = sk_X509_value(path, i);
        STACK_OF(X509) *sent = NULL;
        (void)SSL_CTX_get0_chain_certs(context->ssl, &sent);
        bool is_needed = X509_self_signed(issuer, /* verify_signature= */ 0) != 1;
        for (int at = 0; is_needed && at < sk_X509_num(sent); at++) {
            is_needed = X509_cmp(issuer, sk_X509_value(sent, at)) != 0;
        }
        if (is_needed && SSL_CTX_add1_chain_cert(context->ssl, issuer) == 1) {
            context->expiry_s = earlier(context->expiry_s, issuer);
        }
    }
    ERR_clear_error();
}

/* Records the expiry of the root authority that signed the context's certificate, and completes its
 * chain.  Other authorities in a large CA bundle do not matter. */
static void signers_note(struct tls_context *context)
{
    X509_STORE_CTX *check = own_verify(context, own_purpose(context), NULL);
    if (check == NULL) {
        return;
    }
    STACK_OF(X509) *path = X509_STORE_CTX_get0_chain(check);
    if (X509_STORE_CTX_get_error(check) == X509_V_OK) {
        context->authority_expiry_s = earlier(0, sk_X509_value(path, sk_X509_num(path) - 1));
    }
    chain_complete(context, path);
    X509_STORE_CTX_free(check);
}

bool tls_context_is_trusted(const struct tls_context *context, const char *name,
                            struct buffer *error)
{
    X509_STORE_CTX *check = own_verify(context, own_purpose(context), name);
    if (check == NULL) {
        buffer_append_text(error, "the certificate cannot be verified");
        return false;
    }
    int why = X509_STORE_CTX_get_error(check);
    const X509 *bad = X509_STORE_CTX_get_current_cert(check);
    if (why == X509_V_OK && context->usage == TLS_USAGE_NAMES_SERVER &&
        !tls_certificate_lists_usages(X509_STORE_CTX_get0_cert(check))) {
        why = TLS_ERROR_NO_USAGE;
        bad = NULL;
    }
    if (why != X509_V_OK) {
        buffer_append_text(error, "the certificate ");
        tls_certificate_explain(bad != NULL ? bad : X509_STORE_CTX_get0_cert(check), why, name,
                                error);
    }
    X509_STORE_CTX_free(check);
    return why == X509_V_OK;
}

/* ── rules ───────────────────────────────────────────────────────────────────────────────────── */

/* Sets the allowed TLS versions.  Versions before 1.2 may be listed, as in an old redis.conf, but
 * are never enabled. */
static bool protocols_set(SSL_CTX *ssl, const char *list, struct buffer *error)
{
    bool has_1_2 = !is_set(list);
    bool has_1_3 = !is_set(list);
    for (const char *at = is_set(list) ? list : ""; *at != '\0'; at += strspn(at, " ")) {
        struct slice word = slice_make(at, strcspn(at, " "));
        at += word.size;
        if (slice_equal_nocase(word, "tlsv1.2")) {
            has_1_2 = true;
        } else if (slice_equal_nocase(word, "tlsv1.3")) {
            has_1_3 = true;
        } else if (word.size > 0 && !slice_equal_nocase(word, "tlsv1") &&
                   !slice_equal_nocase(word, "tlsv1.1")) {
            return fail(error, list, "the protocols are TLSv1.2 and TLSv1.3");
        }
    }
    if (!has_1_2 && !has_1_3) {
        return fail(error, list, "one of the protocols TLSv1.2 and TLSv1.3 is needed");
    }
    (void)SSL_CTX_set_min_proto_version(ssl, has_1_2 ? TLS1_2_VERSION : TLS1_3_VERSION);
    (void)SSL_CTX_set_max_proto_version(ssl, has_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
    return true;
}

static bool dh_params_load(SSL_CTX *ssl, const char *path, struct buffer *error)
{
    if (!is_set(path)) {
        return SSL_CTX_set_dh_auto(ssl, 1) == 1;
    }
    if (!is_readable(path, /* is_directory= */ false, error)) {
        return false;
    }
    BIO *file = BIO_new_file(path, "r");
    EVP_PKEY *params = file != NULL ? PEM_read_bio_Parameters(file, NULL) : NULL;
    BIO_free(file);
    if (params == NULL || SSL_CTX_set0_tmp_dh_pkey(ssl, params) != 1) {
        EVP_PKEY_free(params);
        return fail_in_library(error, path, "no usable Diffie-Hellman parameters");
    }
    return true;
}

static void sessions_set(SSL_CTX *ssl, const struct tls_settings *settings)
{
    static const unsigned char id[] = "minidb";
    if (!settings->caches_sessions) {
        (void)SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
        (void)SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
        (void)SSL_CTX_set_num_tickets(ssl, 0);
        return;
    }
    (void)SSL_CTX_set_session_id_context(ssl, id, sizeof(id) - 1);
    (void)SSL_CTX_sess_set_cache_size(ssl, settings->session_cache_size);
    (void)SSL_CTX_set_timeout(ssl, settings->session_timeout_s);
}

static bool rules_set(SSL_CTX *ssl, const struct tls_settings *settings, struct buffer *error)
{
    static const int modes[] = {
        [TLS_VERIFY_NO] = SSL_VERIFY_NONE,
        [TLS_VERIFY_OPTIONAL] = SSL_VERIFY_PEER,
        [TLS_VERIFY_YES] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
    };
    SSL_CTX_set_verify(ssl, modes[settings->verify], NULL);
    (void)SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    if (settings->prefers_server_ciphers) {
        (void)SSL_CTX_set_options(ssl, SSL_OP_CIPHER_SERVER_PREFERENCE);
    }
    /* With these modes an idle connection holds no buffers, and the certificate chain is not
     * rebuilt in each handshake. */
    (void)SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    (void)SSL_CTX_set_max_cert_list(ssl, CHAIN_BYTES_MAX);
    sessions_set(ssl, settings);
    if (is_set(settings->ciphers) && SSL_CTX_set_cipher_list(ssl, settings->ciphers) != 1) {
        return fail(error, settings->ciphers, "no such ciphers of TLS 1.2");
    }
    if (is_set(settings->ciphersuites) &&
        SSL_CTX_set_ciphersuites(ssl, settings->ciphersuites) != 1) {
        return fail(error, settings->ciphersuites, "no such cipher suites of TLS 1.3");
    }
    return protocols_set(ssl, settings->protocols, error) &&
           (!settings->is_server || dh_params_load(ssl, settings->dh_params_file, error));
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

static uint64_t fingerprint_of(const X509 *certificate)
{
    unsigned char digest[EVP_MAX_MD_SIZE] = { 0 };
    uint64_t fingerprint = 0;
    if (certificate != NULL) {
        (void)X509_digest(certificate, EVP_sha256(), digest, NULL);
    }
    memcpy(&fingerprint, digest, sizeof(fingerprint));
    return fingerprint;
}

static void fingerprint_note(struct tls_context *context)
{
    STACK_OF(X509) *chain = NULL;
    STACK_OF(X509) *trusted = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context->ssl));
    (void)SSL_CTX_get0_chain_certs(context->ssl, &chain);
    context->fingerprint = fingerprint_of(SSL_CTX_get0_certificate(context->ssl));
    for (int i = 0; i < sk_X509_num(chain); i++) {
        context->fingerprint += fingerprint_of(sk_X509_value(chain, i));
    }
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        context->fingerprint += fingerprint_of(sk_X509_value(trusted, i));
    }
    sk_X509_pop_free(trusted, X509_free);
}

static bool context_load(struct tls_context *context, const struct tls_settings *settings,
                         struct buffer *error)
{
    if (context->ssl == NULL) {
        return fail_in_library(error, "OpenSSL", "cannot be used");
    }
    if (!rules_set(context->ssl, settings, error) || !authorities_load(context, settings, error)) {
        return false;
    }
    if (!is_set(settings->cert_file)) {
        return !is_set(settings->key_file) ||
               fail(error, settings->key_file, "a key needs its certificate");
    }
    if (!chain_load(context, settings->cert_file, error) || !key_load(context, settings, error)) {
        return false;
    }
    signers_note(context);
    return true;
}

struct tls_context *tls_context_new(const struct tls_settings *settings, struct buffer *error)
{
    ERR_clear_error();
    struct tls_context *context = mem_alloc(sizeof(*context));
    *context = (struct tls_context){
        .ssl = SSL_CTX_new(settings->is_server ? TLS_server_method() : TLS_client_method()),
        .references = 1,
        .is_server = settings->is_server,
        .usage = settings->usage,
    };
    if (!context_load(context, settings, error)) {
        tls_context_release(context);
        return NULL;
    }
    fingerprint_note(context);
    return context;
}

void tls_context_release(struct tls_context *context)
{
    if (context != NULL && --context->references == 0) {
        SSL_CTX_free(context->ssl);
        BIO_meth_free(context->wire);
        mem_free(context);
    }
}
