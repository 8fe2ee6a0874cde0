/*
 * tls_certificate.h — reads fields of X.509 certificates, and turns verification errors into
 * readable messages.
 */
#pragma once

#include "base/buffer.h"

#include <openssl/types.h>
#include <openssl/x509_vfy.h>
#include <stdint.h>

/* A verification error in addition to OpenSSL's own: a node's certificate has no extended key
 * usage. */
enum { TLS_ERROR_NO_USAGE = X509_V_ERR_APPLICATION_VERIFICATION };

/* Returns the certificate's expiry time, in seconds since 1970. */
int64_t tls_certificate_expiry_s(const X509 *certificate);
/* Returns true if a certificate's date lies in the future, and false if it cannot be read. */
bool tls_date_is_ahead(const ASN1_TIME *date);
/* Appends the certificate's common name to `out`.  Returns false if it has none or several, or if
 * the name contains a NUL. */
[[nodiscard]] bool tls_certificate_common_name(const X509 *certificate, struct buffer *out);
/* Returns true if the certificate has an extended key usage.  A certificate without one is valid
 * for every use. */
bool tls_certificate_lists_usages(const X509 *certificate);
/* Appends the reason why the certificate was refused, such as `"CN=db1" expired on 2026-01-31
 * 12:00:00 UTC`.  `error` is an X509_V_ERR_ code, and `name` is the expected host. */
void tls_certificate_explain(const X509 *certificate, int error, const char *name,
                             struct buffer *out);
/* Makes certificate verification require this host name or IP address.  Returns false if the name
 * is invalid. */
[[nodiscard]] bool tls_demand_name(X509_VERIFY_PARAM *parameters, const char *name);
/* Appends OpenSSL's reason for the call that has just failed to `out`, and clears OpenSSL's error
 * queue. */
void tls_library_error(struct buffer *out);
