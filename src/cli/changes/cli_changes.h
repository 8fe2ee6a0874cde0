/*
 * cli_changes.h — the feed of changes: for the tools that follow a cluster, and as JSON lines.
 */
#pragma once

#include "cli/cli_conn.h"

enum { CLI_STALL_MS = 5000 }; /* a stream that stands still for longer waits for no mere election */

/* minidb_feed_open with the server, login and TLS of `like`, which need not be open.  Only its TLS
 * has to outlive the feed.  NULL: `from` is no position, or the host is no address. */
struct minidb_feed *cli_changes_open(const struct cli_conn *like, const char *from,
                                     const char *pattern);

/* Why a feed has stood still for `still_ms`; NULL: that is no trouble yet. */
const char *cli_changes_trouble(const struct minidb_feed *feed, uint64_t still_ms);

/* `minidb-cli changes`: prints until a signal or a final error, or until the feed has stood still
 * for `timeout_ms` (0: no limit).  Returns the exit status. */
int cli_changes_run(struct cli_conn *conn, const char *from, const char *pattern,
                    uint32_t timeout_ms);
