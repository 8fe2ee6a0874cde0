/*
 * headroom.h — stops a restore before it makes a cluster evict.
 *
 * The restore spends a part of the memory that the fullest evicting node has left, and then asks
 * again.  It changes no option, so nothing has to be undone when it is killed.
 */
#pragma once

#include "cli/migrate/cli_load.h"

/* Before a record is written.  *credit_bytes is 0 at first.  False: load->error. */
MUST_USE bool headroom_take(uint64_t *credit_bytes, struct cli_load *load,
                            const struct rdb_record *record);
