/*
 * cli_target_databases.h — finds out how many databases a target cluster has, and adds more when
 * the copied data needs them.
 */
#pragma once

#include "cli/config_sync/config_sync.h"

/* Returns the server's number of databases, or 0 if the connection is lost.  It needs no right to
 * CONFIG, and leaves database 0 selected. */
uint32_t target_databases_count(struct config_sync_server target);
/* Makes sure that the target has `database`, by raising its count to a power of two if necessary.
 * Returns the count, or 0 with the reason in `error`. */
[[nodiscard]] uint32_t target_databases_reach(struct config_sync_server target, uint32_t database,
                                              struct buffer *error);
