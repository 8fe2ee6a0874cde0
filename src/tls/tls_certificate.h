/*
 * tls_certificate.h — what a certificate says, and what is wrong with it, in words for people.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <openssl/types.h>
#include <openssl/x509_vfy.h>
#include <stdbool.h>
#include <stdint.h>

/* Beside OpenSSL's errors: a node's certificate has no extended key usage. */
enum { TLS_ERROR_NO_USAGE = X509_V_ERR_APPLICATION_VERIFICATION };

/* When it expires, in seconds since 1970. */
int64_t tls_certificate_expiry_s(const X509 *certificate);
/* Appends its common name.  False: it has none or several, or the name holds a NUL. */
MUST_USE bool tls_certificate_common_name(const X509 *certificate, struct buffer *out);
/* Whether it has an extended key usage.  Without one it is good for every use. */
bool tls_certificate_lists_usages(const X509 *certificate);
/* Appends why it was refused: `"CN=db1" expired on 2026-01-31 12:00:00 UTC`.  `error` is one of
 * OpenSSL's X509_V_ERR_; `name` is the host that it had to be for. */
void tls_certificate_explain(const X509 *certificate, int error, const char *name,
                             struct buffer *out);
/* Makes a verification demand this host name or IP address. */
MUST_USE bool tls_demand_name(X509_VERIFY_PARAM *parameters, const char *name);
/* Appends OpenSSL's reason for the call that has just failed, and forgets it. */
void tls_library_error(struct buffer *out);
