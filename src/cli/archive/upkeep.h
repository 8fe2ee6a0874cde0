/*
 * upkeep.h — the slow work of a continuous backup: it takes a base when one is due, and drops what
 * is too old.  A child process does that, so that the follower goes on reading the stream.
 */
#pragma once

#include "cli/archive/archive.h"
#include "cli/cli_nodes.h"

struct upkeep {
    const char *dir;
    struct cli_nodes *nodes;
    uint64_t retain_ms;
    uint64_t now_ms;          /* by this machine's clock (upkeep_clock_read) */
    uint64_t cluster_ms;      /* the cluster's clock shows at least this time */
    bool is_recording;        /* else no base would fit, and files are only dropped */
    bool is_covered;          /* a whole base is known to lead to ... */
    struct position position; /* ... the end of the increments on disk */
    uint64_t id;              /* for a new base */
};

/* Zeroed at first. */
struct upkeep_clock {
    uint64_t wall_ms, timer_ms; /* when the wall clock was last believed */
};

/* The wall clock, but a jump ahead counts only after `retain_ms`, when all before it is old anyway.
 * The cluster's clock is no guard against that, since it may be the same one. */
uint64_t upkeep_clock_read(struct upkeep_clock *clock, uint64_t wall_ms, uint64_t timer_ms,
                           uint64_t retain_ms);

/* Bits of the result. */
enum { UPKEEP_FAILED = 1, UPKEEP_COVERED = 2, UPKEEP_NEW_BASE = 4 };

int upkeep_run(const struct upkeep *upkeep);
