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
/* Returns the TLS mode for links between nodes that the operator has written out: tls-cluster, or
 * tls-replication if that is off. */
enum io_tls_mode config_cluster_tls(const struct config *config);
/* Returns true if the node has a tls-port, and no option says whether its links speak TLS.  The
 * node then decides that while it runs (control/membership/link_tls.h). */
bool config_leaves_cluster_tls_open(const struct config *config);
/* Returns true if, moreover, its clients have to speak TLS, so that other nodes should too. */
bool config_implies_cluster_tls(const struct config *config);
/* Makes CONFIG GET show the mode in effect for a tls-cluster that is not written out.  CONFIG
 * REWRITE does not save it. */
void config_show_cluster_tls(struct config *config, enum io_tls_mode mode);
/* Returns true if every client on TCP must present a TLS certificate. */
bool config_demands_certificates(const struct config *config);

/* Checks that the tls- options are consistent, without reading any file.  Returns false and appends
 * the conflict to `error` if not. */
[[nodiscard]] bool config_tls_ok(const struct config *config, struct buffer *error);
/* Loads the certificates and keys into a TLS policy.  On failure, returns false and appends a line
 * to `error` that names the file and its problem.  Certificates that do not serve between nodes
 * are a failure only if the options ask for both TLS and a cluster; otherwise they are the `flaw`
 * of the rule for nodes. */
[[nodiscard]] bool config_tls_load(const struct config *config, struct io_tls_policy *out_policy,
                                   struct buffer *error);
