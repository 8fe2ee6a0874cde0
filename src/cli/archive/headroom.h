/*
 * headroom.h — stops a restore before it makes a cluster evict, and counts what is evicted anyway.
 *
 * A node's limit is its max-data, or else its maxmemory.  The restore spends a part of what the
 * fullest evicting node has left, and then asks again.  It changes no option, so nothing has to be
 * undone when it is killed.
 *
 * A restore or import also borrows a standby's room above the limit (STANDBY ROOM), so that all of
 * a full source fits.  That loan ends by itself.
 */
#pragma once

#include "cli/load/cli_load.h"

struct headroom {
    bool may_fill;         /* no reserve is kept, and a key that might fit is written */
    uint64_t credit_bytes; /* 0 at first */
    uint64_t borrowed_ms;  /* when the room was last asked for; 0: it is not lent */
    struct buffer before;  /* each node's count of evicted keys at the beginning */
};

/* A cache would evict the excess later, so it lends room only if its limit is at least
 * `fitted_bytes`; 0: never.  All three leave a failure in load->error. */
void headroom_borrow(struct headroom *headroom, struct cli_load *load, uint64_t fitted_bytes);
void headroom_renew(struct headroom *headroom, struct cli_load *load);
/* Says so if the cluster is then full. */
void headroom_return(struct headroom *headroom, struct cli_load *load);

/* Before the first write.  False: load->error. */
MUST_USE bool headroom_begin(struct headroom *headroom, struct cli_load *load);
/* Says how many keys the nodes have evicted since, if any.  False: load->error. */
MUST_USE bool headroom_report(struct headroom *headroom, struct cli_load *load);
void headroom_free(struct headroom *headroom);

/* Before a record is written.  False: load->error. */
MUST_USE bool headroom_take(struct headroom *headroom, struct cli_load *load,
                            const struct rdb_record *record);
