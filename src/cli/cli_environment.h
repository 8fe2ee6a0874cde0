/*
 * cli_environment.h — takes the server's address, the user and the TLS settings from the MINIDBCLI_
 * variables, where the command line does not give them.
 *
 * The prefix follows REDISCLI_AUTH.  It is not MINIDB_, because the server reads such variables as
 * its options: in the container image, MINIDB_HOST lists the addresses to listen on.  Kubernetes
 * also sets MINIDB_PORT=tcp://... for a Service called minidb.
 *
 * The variables describe the server that -h names, and never the source of an import.  An empty
 * variable counts as unset.
 */
#pragma once

#include "cli/cli_tls.h"
#include "client/client_node_selection.h"

#include <stdint.h>

/* Each of these fills in what the command line has left empty, 0 or NULL, and does not look at the
 * other variables.  The results point into the environment.  If a value is invalid, they print a
 * message that names its variable, and return false. */
[[nodiscard]] bool cli_environment_address(struct slice *host, uint16_t *port,
                                           struct client_node *socket);
[[nodiscard]] bool cli_environment_tls(struct cli_tls_options *tls);
/* Returns the user name of the environment, or NULL. */
char *cli_environment_user(void);

/* Prints which variables the settings in `tls` have come from, if any, to follow an error about
 * these settings. */
void cli_environment_tls_explain(const struct cli_tls_options *tls);
/* Prints the section on variables of the program's general --help. */
void cli_environment_help(void);
