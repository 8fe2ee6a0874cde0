/*
 * headroom.h — stops a restore before it makes a cluster evict, and counts what is evicted anyway.
 *
 * The restore spends a part of the memory that the fullest evicting node has left, and then asks
 * again.  It changes no option, so nothing has to be undone when it is killed.
 */
#pragma once

#include "cli/migrate/cli_load.h"

struct headroom {
    bool may_fill;         /* no reserve is kept, and a key that might fit is written */
    uint64_t credit_bytes; /* 0 at first */
    bool is_blind;         /* INFO was refused, and the user was told */
    struct buffer before;  /* each node's count of evicted keys at the beginning */
};

/* Before the first write.  False: load->error. */
MUST_USE bool headroom_begin(struct headroom *headroom, struct cli_load *load);
/* Says how many keys the nodes have evicted since, if any.  False: load->error. */
MUST_USE bool headroom_report(struct headroom *headroom, struct cli_load *load);
void headroom_free(struct headroom *headroom);

/* Before a record is written.  False: load->error. */
MUST_USE bool headroom_take(struct headroom *headroom, struct cli_load *load,
                            const struct rdb_record *record);
