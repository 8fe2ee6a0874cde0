/*
 * certificate.h — for tests: a file with a key, and a certificate for the host "b" that it has
 * signed itself.
 */
#pragma once

#include "test.h"

#include <openssl/pem.h>
#include <openssl/x509.h>

/* `path`: a template for mkstemp. */
static inline void certificate_write(char *path)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    X509 *own = X509_new();
    X509_NAME *name = X509_NAME_new();
    int fd = mkstemp(path);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (file == NULL) {
        abort();
    }
    CHECK(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)"b", 1, -1,
                                     0) &&
          X509_set_subject_name(own, name) && X509_set_issuer_name(own, name) &&
          X509_gmtime_adj(X509_getm_notBefore(own), -3600) &&
          X509_gmtime_adj(X509_getm_notAfter(own), 86400) && X509_set_pubkey(own, key) &&
          X509_sign(own, key, NULL) && PEM_write_X509(file, own) &&
          PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL));
    CHECK(fclose(file) == 0);
    X509_NAME_free(name);
    X509_free(own);
    EVP_PKEY_free(key);
}
