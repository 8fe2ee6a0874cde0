/*
 * cli_origin.h — what a copy has to know of its source beside the keys (READOUT key ORIGIN).
 *
 * Each group tells its own highest version, and names the slot at which the next group begins.
 *
 * Read next: services/standby/cmd_standby.c (RAISE), cli/archive/headroom.h.
 */
#pragma once

#include "cli/cli_nodes.h"

/* Zeroed: nothing is known, as of a Redis or an earlier release. */
struct cli_origin {
    bool is_known;
    uint64_t source;    /* base/position.h */
    uint64_t version;   /* no key has had a higher one */
    uint64_t maxmemory; /* the lowest of the nodes that were asked; 0: none has a limit */
};

/* Asks all groups, or with `is_local` the copies of one node.  A group that does not answer within
 * the patience ends the search, with a warning unless that is 0. */
struct cli_origin cli_origin_ask(struct cli_nodes *nodes, bool is_local, uint32_t patience_ms);
/* Warns if this reply, to that question or to STANDBY RAISE, is an error. */
void cli_origin_warn(const struct cli_reply *reply);

/* Keeps `origin` up to date: it asks one group a second, and waits for no reply. */
struct cli_origin_watch {
    struct cli_origin origin;
    struct cli_conn conn;
    uint32_t slot, node;
    uint64_t asked_ms;
    bool is_asked;
};

void cli_origin_watch_init(struct cli_origin_watch *watch, const struct cli_nodes *nodes);
void cli_origin_watch_deinit(struct cli_origin_watch *watch);
void cli_origin_watch_step(struct cli_origin_watch *watch, const struct cli_nodes *nodes);
