/*
 * restore_eviction_guard.h — stops a restore or import before it makes the cluster evict keys, and
 * counts the keys that are evicted anyway.
 *
 * A node's limit is its max-data, or else its maxmemory.  The restore uses a part of the space that
 * the fullest evicting node has left, and then checks again.  It changes no option, so nothing has
 * to be undone if it is killed.
 *
 * A restore or import also asks for the extra room above the limit that a standby gets (STANDBY
 * ROOM), so that all data of a full source fits.  That allowance expires by itself.
 */
#pragma once

#include "cli/bulk_load/cli_load.h"

struct headroom {
    /* Whether the restore may fill the nodes completely: no reserve is kept, and any key that might
     * fit is written. */
    bool may_fill;
    /* The number of bytes that may be written before the nodes' memory is checked again.  It starts
     * at 0. */
    uint64_t credit_bytes;
    /* When extra room above the memory limit was last requested, or 0 if none was granted. */
    uint64_t borrowed_ms;
    /* Each node's count of evicted keys at the start of the restore. */
    struct buffer before;
};

/* Returns true if a node evicts keys at its limit.  An error is left in load->error. */
bool headroom_any_node_evicts(struct cli_load *load);

/* Asks the cluster for temporary room above its memory limit.  A node that evicts would drop the
 * excess later, so this is done only if its limit is at least `fitted_bytes` (never if that is 0).
 * This function, headroom_renew and headroom_return leave errors in load->error. */
void headroom_borrow(struct headroom *headroom, struct cli_load *load, uint64_t fitted_bytes);
void headroom_renew(struct headroom *headroom, struct cli_load *load);
/* Gives back the temporary room above the memory limit, and prints a warning if a node is then over
 * its limit. */
void headroom_return(struct headroom *headroom, struct cli_load *load);

/* Records the nodes' eviction counters; call it before the first write.  Returns false with the
 * reason in load->error. */
[[nodiscard]] bool headroom_begin(struct headroom *headroom, struct cli_load *load);
/* Prints how many keys the nodes have evicted since headroom_begin, if any.  Returns false with the
 * reason in load->error. */
[[nodiscard]] bool headroom_report(struct headroom *headroom, struct cli_load *load);
void headroom_free(struct headroom *headroom);

/* Checks that `record` can be written without causing evictions, and accounts for its size.
 * Returns false with the reason in load->error. */
[[nodiscard]] bool headroom_take(struct headroom *headroom, struct cli_load *load,
                                 const struct rdb_record *record);
