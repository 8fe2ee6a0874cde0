/*
 * config_tls.h — interprets the tls- options together: which ports use TLS, and with which
 * certificate files.
 */
#pragma once

#include "config/config.h"
#include "io/tls/io_tls.h"

/* Returns true if any port uses TLS.  Otherwise the remaining tls- options are ignored. */
bool config_has_tls(const struct config *config);
/* Returns true if clients can connect over TCP without TLS, which is the case unless `port` is 0
 * and tls-port or unixsocket is set. */
bool config_has_plain_port(const struct config *config);
/* Returns the port that is announced to clients: `port` if it is open (it accepts TLS too), and
 * otherwise tls-port, which may be 0. */
uint16_t config_client_port(const struct config *config);
/* Returns the TLS mode for links between nodes, from tls-cluster, or from tls-replication if that
 * is off. */
enum io_tls_mode config_cluster_tls(const struct config *config);
/* Returns true if every client on TCP must present a TLS certificate. */
bool config_demands_certificates(const struct config *config);

/* Checks that the tls- options are consistent, without reading any file.  Returns false and appends
 * the conflict to `error` if not. */
[[nodiscard]] bool config_tls_ok(const struct config *config, struct buffer *error);
/* Loads the certificates and keys into a TLS policy.  On failure, returns false and appends a line
 * to `error` that names the file and its problem. */
[[nodiscard]] bool config_tls_load(const struct config *config, struct io_tls_policy *out_policy,
                                   struct buffer *error);
