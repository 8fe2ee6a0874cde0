/*
 * cli_changes.h — the feed of changes: for the tools that follow a cluster, and as JSON lines.
 */
#pragma once

#include "cli/cli_conn.h"

/* minidb_feed_open with the server, login and TLS of `like`, which need not be open.  Only its TLS
 * has to outlive the feed.  NULL: `from` is no position, or the host is no address. */
struct minidb_feed *cli_changes_open(const struct cli_conn *like, const char *from,
                                     const char *pattern);

/* `minidb-cli changes`: prints until a signal or a final error.  Returns the exit status. */
int cli_changes_run(struct cli_conn *conn, const char *from, const char *pattern);
