/*
 * cli_full_copy.h — makes a standby's initial full copy (its "base"): all data that the source
 * holds at one position of its change stream.
 *
 * The partitions are read one by one as of a single point in time (READOUT ALL), and passed to the
 * applier as commands.  Expired keys and fields are copied too, since later commits may renew them.
 */
#pragma once

#include "cli/import/cli_import.h"
#include "cli/standby/cli_apply_changes.h"

/* Returns true if the standby may take a full copy from the cluster that sent the position
 * `offered`.  Otherwise it sets import->error. */
[[nodiscard]] bool cli_full_copy_admits(struct import *import, const struct cli_apply *apply,
                                        struct position offered);
/* Replaces the standby's keys and function libraries with the source's, and leaves it consistent.
 * `feed` is only held open so that the source keeps its recent changes; its commits are discarded.
 * Returns false with import->error set. */
[[nodiscard]] bool cli_full_copy_run(struct import *import, struct cli_retry_client *source,
                                     struct minidb_feed *feed, struct cli_apply *apply);
