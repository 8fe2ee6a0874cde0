/*
 * cli_target_feed.h — which keys of the cluster change, whoever writes them (CHANGES).
 *
 * Any interruption closes the feed, although it could go on from its position: a node that has
 * failed may have lost writes, and no commit tells of that.
 *
 * Read next: cli_comparison.h.
 */
#pragma once

#include "cli/load/cli_load.h"

struct target_feed {
    struct cli_load *load; /* borrowed: it knows a node that is up */
    /* key.data is NULL if any key of the database may have changed. */
    void (*on_change)(void *context, uint32_t database, struct slice key);
    void *context;
    struct minidb_feed *feed; /* owned; NULL: it is closed */
    struct position position;
    char why[256]; /* it was closed */
};

/* Takes what has arrived. */
void target_feed_take(struct target_feed *target);
/* Waits until all that the cluster has committed by now is told.  A closed feed begins now.  False:
 * it is closed, or load->error. */
MUST_USE bool target_feed_await(struct target_feed *target);
void target_feed_close(struct target_feed *target);
