/*
 * cli_target_databases.h — finds out how many databases a target cluster has, and adds more when
 * the copied data needs them.
 */
#pragma once

#include "cli/config_sync/config_sync.h"

/* Returns the server's number of databases, or 0 if the connection is lost.  It needs no right to
 * CONFIG, and leaves database 0 selected. */
uint32_t target_databases_count(struct config_sync_server target);
/* Makes sure that the target has `database`.  If necessary it raises the target's count to
 * `source_count`, or just far enough if the source has grown since.  With a `source_count` of 0 it
 * raises it to a power of two.  Returns the count, or 0 with the reason in `error`. */
[[nodiscard]] uint32_t target_databases_reach(struct config_sync_server target, uint32_t database,
                                              uint32_t source_count, struct buffer *error);
