/*
 * cli_guard.h — a standby or a continuous backup keeps to the source that it has copied.
 *
 * What answers at the source's address may have lost its disk, or be another cluster.  The copy's
 * own position names its source (base/position.h), so the guard keeps no state.  The operator's
 * word names the new source, and lets no later one pass.
 */
#pragma once

#include "base/buffer.h"
#include "base/position.h"
#include "cli/cli_conn.h"

/* `held` is the copy's position, or zeroed if it has none yet; `allowed` is --new-source, or 0.
 * False: `error` says what has happened, and ends with what to type "to `purpose`". */
MUST_USE bool cli_guard_admits(struct position held, struct position offered, uint32_t allowed,
                               const char *purpose, struct buffer *error);
/* Warns if the source is another and has no keys.  It asks on a connection of its own. */
void cli_guard_warn_if_empty(struct position held, struct position offered,
                             const struct cli_conn *source);
