/*
 * tls_certificate.c — see tls_certificate.h.
 *
 * A certificate is untrusted input, so text quoted from it is truncated and limited to printable
 * characters.
 */
#include "tls/tls_certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <time.h>

enum { QUOTED_BYTES_MAX = 100, QUOTED_NAMES_MAX = 4 };

static void quote(const void *text, size_t size, struct buffer *out)
{
    const char *bytes = text;
    for (size_t i = 0; i < size && i < QUOTED_BYTES_MAX; i++) {
        bool is_printable = bytes[i] >= ' ' && bytes[i] <= '~';
        buffer_append(out, is_printable ? &bytes[i] : "?", 1);
    }
}

static void quote_name(const X509_NAME *name, struct buffer *out)
{
    BIO *memory = BIO_new(BIO_s_mem());
    char text[QUOTED_BYTES_MAX];
    if (memory != NULL && X509_NAME_print_ex(memory, name, 0, XN_FLAG_RFC2253) > 0) {
        int size = BIO_read(memory, text, sizeof(text));
        quote(text, size > 0 ? (size_t)size : 0, out);
    }
    BIO_free(memory);
}

static void quote_time(const ASN1_TIME *when, struct buffer *out)
{
    struct tm fields;
    char text[32] = "an invalid date";
    if (ASN1_TIME_to_tm(when, &fields) == 1) {
        (void)strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S UTC", &fields);
    }
    buffer_append_text(out, text);
}

int64_t tls_certificate_expiry_s(const X509 *certificate)
{
    struct tm fields;
    return ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &fields) == 1 ? timegm(&fields) : 0;
}

bool tls_date_is_ahead(const ASN1_TIME *date)
{
    int days = 0;
    int seconds = 0;
    return ASN1_TIME_diff(&days, &seconds, /* from= */ NULL, date) == 1 &&
           (days > 0 || seconds > 0);
}

/* Appends the certificate's subject, such as "CN=db1,O=Example". */
static void tls_certificate_subject(const X509 *certificate, struct buffer *out)
{
    quote_name(X509_get_subject_name(certificate), out);
}

bool tls_certificate_common_name(const X509 *certificate, struct buffer *out)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
        return false;
    }
    unsigned char *text = NULL;
    int size =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    bool is_good = size > 0 && memchr(text, '\0', (size_t)size) == NULL;
    if (is_good) {
        buffer_append(out, text, (size_t)size);
    }
    OPENSSL_free(text);
    ERR_clear_error();
    return is_good;
}

bool tls_certificate_lists_usages(const X509 *certificate)
{
    return X509_get_ext_by_NID(certificate, NID_ext_key_usage, -1) >= 0;
}

/* Appends the certificate's alternative host names and addresses, such as "db1, 10.0.0.1". */
static void quote_hosts(const X509 *certificate, struct buffer *out)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    int count = 0;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type = 0;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type != GEN_DNS && type != GEN_IPADD) {
            continue;
        }
        buffer_append_text(out, count > 0 ? ", " : "");
        if (count++ == QUOTED_NAMES_MAX) {
            buffer_append_text(out, "...");
            break;
        }
        const unsigned char *bytes = ASN1_STRING_get0_data(value);
        int size = ASN1_STRING_length(value);
        char address[INET6_ADDRSTRLEN];
        if (type == GEN_IPADD && (size == 4 || size == 16) &&
            inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, address, sizeof(address)) != NULL) {
            buffer_append_text(out, address);
        } else {
            quote(bytes, (size_t)size, out);
        }
    }
    GENERAL_NAMES_free(names);
    buffer_append_text(out, count == 0 ? "its common name only" : "");
}

void tls_certificate_explain(const X509 *certificate, int error, const char *name,
                             struct buffer *out)
{
    buffer_append_byte(out, '"');
    tls_certificate_subject(certificate, out);
    buffer_append_text(out, "\" ");
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        buffer_append_text(out, "expired on ");
        quote_time(X509_get0_notAfter(certificate), out);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        buffer_append_text(out, "is not valid before ");
        quote_time(X509_get0_notBefore(certificate), out);
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        buffer_append_text(out, "is for ");
        quote_hosts(certificate, out);
        buffer_printf(out, ", not for %s", name);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        buffer_append_text(out, "is signed by \"");
        quote_name(X509_get_issuer_name(certificate), out);
        buffer_append_text(out, "\", which is not a trusted authority");
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        buffer_append_text(out, "is not made for this use (see its extended key usage: a server "
                                "needs serverAuth, a client clientAuth, a node both)");
        break;
    case TLS_ERROR_NO_USAGE:
        buffer_append_text(out, "has no extended key usage, so it could be a client's: a node's "
                                "needs serverAuth and clientAuth, or set tls-cluster-name");
        break;
    default:
        buffer_printf(out, "is refused: %s", X509_verify_cert_error_string(error));
    }
}

bool tls_demand_name(X509_VERIFY_PARAM *parameters, const char *name)
{
    X509_VERIFY_PARAM_set_hostflags(parameters, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return X509_VERIFY_PARAM_set1_ip_asc(parameters, name) == 1 ||
           (name[0] != '\0' && X509_VERIFY_PARAM_set1_host(parameters, name, 0) == 1);
}

void tls_library_error(struct buffer *out)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    buffer_append_text(out, reason != NULL ? reason : "unknown error");
    ERR_clear_error();
}
