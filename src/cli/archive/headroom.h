/*
 * headroom.h — stops a restore before it makes a cluster evict.
 *
 * The restore spends a part of the memory that the fullest evicting node has left, and then asks
 * again.  It changes no option, so nothing has to be undone when it is killed.
 */
#pragma once

#include "cli/migrate/cli_load.h"

struct headroom {
    bool may_fill;         /* no reserve is kept, and a key that might fit is written */
    uint64_t credit_bytes; /* 0 at first */
};

/* Before a record is written.  False: load->error. */
MUST_USE bool headroom_take(struct headroom *headroom, struct cli_load *load,
                            const struct rdb_record *record);
