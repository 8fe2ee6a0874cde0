/*
 * cli_certificates.h — `minidb-cli certificates`: creates a certificate authority, and signs TLS
 * certificates for nodes and clients with it.  The command needs no server.
 */
#pragma once

#include "cli/cli.h"

enum { CLI_CERTIFICATE_DAYS_DEFAULT = 730, CLI_CERTIFICATE_DAYS_MAX = 36500 };

struct cli_certificates_options {
    struct cli_word_list clients;
    uint64_t days;
    bool renews;
};

/* Runs the command and returns the program's exit status.  `words` has the directory, and then the
 * hosts of each node. */
int cli_certificates_run(const struct cli_certificates_options *options,
                         const struct cli_word_list *words);
