/*
 * cli_base.h — a standby's base: all that the source holds at one position.
 *
 * The partitions are read one by one under one ticket (READOUT ALL), and go to the applier as
 * commands.  Keys and fields whose time is over are kept, since later commits may renew them.
 */
#pragma once

#include "cli/import/cli_import.h"
#include "cli/standby/cli_apply.h"

/* Whether the standby may take a base from the source of this position.  False: import->error. */
MUST_USE bool cli_base_admits(struct import *import, const struct cli_apply *apply,
                              struct position offered);
/* Replaces the standby's keys and libraries, and leaves it consistent.  `feed` is open, so that the
 * source keeps its backlog; what arrives there is dropped.  False: import->error. */
MUST_USE bool cli_base_copy(struct import *import, struct cli_peer *source,
                            struct minidb_feed *feed, struct cli_apply *apply);
