/*
 * readouts.h — partitions that clients read out piece by piece (READOUT, for backups): each through
 * a view, so that all pieces show one moment while writes go on.
 *
 * Bounded: READOUTS_MAX on a node and one a partition.  One that nobody goes on with is given up
 * after READOUT_IDLE_MS, and after READOUT_LEFT_MS when somebody else needs its place; so is one
 * for which more than READOUT_KEPT_BYTES_MAX is kept.  Whoever read it begins the partition anew.
 *
 * Read next: command/keys/cmd_readout.c.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct kv;
struct kv_view;

struct readout {
    struct kv_view *view; /* owned; NULL: this place is free */
    uint64_t ticket;      /* names it; never 0 */
    uint64_t piece;       /* the number of the next one */
    uint64_t used_ms;
    uint32_t partition;
    uint32_t database; /* of the last key that was written */
};

struct readouts {
    struct readout all[READOUTS_MAX];
    uint32_t count;
};

/* NULL: this partition is being read out already, or too many others are. */
struct readout *readout_begin(struct readouts *readouts, struct kv *kv, uint32_t partition,
                              uint64_t ticket, uint64_t now_ms);
/* The one with this ticket whose next piece has this number; NULL: there is none (any more). */
struct readout *readout_find(struct readouts *readouts, uint64_t ticket, uint64_t piece);
void readout_end(struct readouts *readouts, struct readout *readout);
/* Gives up what nobody goes on with, and what has become too large.  Call now and then. */
void readouts_expire(struct readouts *readouts, uint64_t now_ms);
/* Before the partitions are freed. */
void readouts_end(struct readouts *readouts);
