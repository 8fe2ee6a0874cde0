/*
 * cli_target_changes.h — reports which keys of an import's target cluster change, whoever writes
 * them (CHANGES).
 *
 * Any interruption closes the feed, although it could resume from its position, because a failed
 * node may have lost writes, and no commit reports that.
 *
 * Read next: cli_source_target_comparison.h.
 */
#pragma once

#include "cli/bulk_load/cli_load.h"

struct target_feed {
    /* The loader, which supplies the address of a live node.  It is not owned by this struct. */
    struct cli_load *load;
    /* Called for each changed key.  key.data is NULL if any key of the database may have
     * changed. */
    void (*on_change)(void *context, uint32_t database, struct slice key);
    void *context;
    /* The open change feed, owned by this struct, or NULL if it is closed. */
    struct minidb_feed *feed;
    struct position position;
    /* The reason why the feed was closed. */
    char why[256];
};

/* Passes the changes that have arrived to on_change, without waiting for more. */
void target_feed_take(struct target_feed *target);
/* Waits until everything that the cluster has committed so far has been reported; a closed feed is
 * opened at the present.  Returns false if the feed has been interrupted, or with load->error
 * set. */
[[nodiscard]] bool target_feed_await(struct target_feed *target);
void target_feed_close(struct target_feed *target);
