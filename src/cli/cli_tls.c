/*
 * cli_tls.c — see cli_tls.h.
 */
#include "cli/cli_tls.h"

#include <stdio.h>
#include <stdlib.h>

bool cli_tls_flag(struct cli_tls_options *options, const char *name)
{
    bool is_insecure = strcmp(name, "insecure") == 0;
    bool is_known = is_insecure || strcmp(name, "tls") == 0;
    options->is_insecure |= is_insecure;
    options->is_on |= is_known;
    return is_known;
}

bool cli_tls_value(struct cli_tls_options *options, const char *name, const char *value)
{
    const struct {
        const char *name;
        const char **field;
    } rows[] = {
        { "cacert", &options->settings.ca_file },
        { "cacertdir", &options->settings.ca_dir },
        { "cert", &options->settings.cert_file },
        { "key", &options->settings.key_file },
        { "tls-ciphers", &options->settings.ciphers },
        { "tls-ciphersuites", &options->settings.ciphersuites },
        { "sni", &options->server_name },
    };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        if (strcmp(name, rows[i].name) == 0) {
            *rows[i].field = value;
            options->is_on = true;
            return true;
        }
    }
    return false;
}

bool cli_tls_open(const struct cli_tls_options *options, struct client_tls **out_tls)
{
    *out_tls = NULL;
    if (!options->is_on) {
        return true;
    }
    struct tls_settings settings = options->settings;
    settings.verify = options->is_insecure ? TLS_VERIFY_NO : TLS_VERIFY_YES;
    settings.key_password = getenv("MINIDB_KEY_PASSWORD");
    struct buffer error = { 0 };
    *out_tls = client_tls_new(&settings, options->server_name, &error);
    if (*out_tls == NULL) {
        (void)fprintf(stderr, "minidb-cli: %.*s\n", (int)error.size, error.data);
    }
    buffer_free(&error);
    return *out_tls != NULL;
}
