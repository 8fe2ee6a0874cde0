/*
 * config_tls.h — what the tls- options mean together: which port speaks TLS, and with which files.
 */
#pragma once

#include "config/config.h"
#include "io/tls/io_tls.h"

/* Some port speaks TLS.  Otherwise the other tls- options are not looked at. */
bool config_has_tls(const struct config *config);
/* False: `port` is 0 beside a tls-port, and no client is served without TLS. */
bool config_has_plain_port(const struct config *config);
/* The port that clients are told: `port` while there is one, which then takes TLS as well. */
uint16_t config_client_port(const struct config *config);
/* tls-cluster, or else tls-replication. */
enum io_tls_mode config_cluster_tls(const struct config *config);
/* No client gets in without a certificate. */
bool config_demands_certificates(const struct config *config);

/* What must fit together, without a look at the files. */
MUST_USE bool config_tls_ok(const struct config *config, struct buffer *error);
/* Reads the files.  False: `error` has one line that says which is wrong, and how. */
MUST_USE bool config_tls_load(const struct config *config, struct io_tls_policy *out_policy,
                              struct buffer *error);
