/*
 * cli_source_guard.h — keeps a standby or a continuous backup from following a different cluster
 * than the one that it has copied.
 *
 * The server at the source's address may have lost its disk, or belong to another cluster.  The
 * copy's own stream position contains the id of its source (base/change_stream_position.h), so the
 * check keeps no state.  The operator's --new-source allows one specific new source, and no later
 * one.
 */
#pragma once

#include "base/buffer.h"
#include "base/change_stream_position.h"
#include "cli/cli_conn.h"

/* Returns true if the copy may follow the source that sent `offered`.  `held` is the copy's
 * position, zeroed if it has none; `allowed` is --new-source, or 0.  Otherwise `error` explains the
 * problem and ends with what to type "to `purpose`". */
[[nodiscard]] bool cli_source_guard_admits(struct position held, struct position offered,
                                           uint32_t allowed, const char *purpose,
                                           struct buffer *error);
/* Prints a warning if the source is a different cluster than before and has no keys.  It asks over
 * a separate connection. */
void cli_source_guard_warn_if_empty(struct position held, struct position offered,
                                    const struct cli_conn *source);
