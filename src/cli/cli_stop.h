/*
 * cli_stop.h — minidb-cli safe-to-stop.
 *
 * One node collects the reports of all members.  Releases up to 0.3.0 have no CLUSTER REPORT, and
 * an upgrade needs the answer most.  So this program dials such members itself, and makes their
 * reports from what they do tell.
 *
 * Read next: services/admin/stop_rule.h.
 */
#pragma once

#include "cli/cli.h"

struct cli_stop_options {
    bool waits;
    bool is_for_any;     /* every member has to be one that may stop */
    uint32_t timeout_ms; /* of waiting; 0: none */
};

/* Opens cli->conn itself.  node: NULL with is_for_any.  Returns the exit status. */
int cli_stop_run(struct cli *cli, const struct cli_stop_options *options, const char *node);

/* cli_stop_direct.c.  Appends the report of the member at `address`, or an objection. */
void cli_report_fetch(const struct cli_conn *like, struct slice id, struct slice address,
                      struct buffer *out);
/* Sends words with spaces between them, and waits for a few seconds at most.  False: conn->error
 * says why there is no reply of that kind, and the connection is open if the server has refused. */
MUST_USE bool cli_ask(struct cli_conn *conn, const char *words, enum cli_kind kind);
