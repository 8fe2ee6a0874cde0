/*
 * readouts.h — partitions that clients read out piece by piece (READOUT, for backups).
 *
 * A readout is one partition, or all of a group.  It opens their views in one step, between two
 * entries of the log, so that all pieces show one moment while writes go on.  A view costs what has
 * changed in it and is not read yet, and is closed with its last piece.
 *
 * Bounded: READOUTS_MAX on a node, READOUTS_SHARING_MAX of a partition.  One that nobody goes on
 * with is given up after READOUT_IDLE_MS, and after READOUT_LEFT_MS when somebody else needs its
 * place; so is one for which too much is kept.  Whoever read it begins anew.
 *
 * Read next: services/backup/cmd_readout.c.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct kv;
struct kv_view;

struct readout_part {
    struct kv_view *view; /* owned; NULL: it was read to its end, or left out */
    uint64_t piece;       /* the number of the next one */
    uint32_t database;    /* of the last key that was written */
    struct buffer rest;   /* owned: of a piece that a long item has made too large */
    size_t rest_sent;
    bool has_ended; /* with that piece */
};

struct readout {
    struct readout_part *parts; /* owned: one for each partition; NULL: this place is free */
    uint32_t first, count;      /* partitions */
    uint32_t open;              /* views */
    uint64_t ticket;            /* names it; never 0 */
    uint64_t used_ms;
    uint64_t data_bytes; /* of its partitions, when it began */
    bool is_joined;      /* other nodes have the rest, and may be read for long meanwhile */
};

struct readouts {
    struct readout all[READOUTS_MAX];
    uint32_t count;
    uint64_t checked_ms;
};

/* Of `count` partitions from `first` on: kvs[0] ...; one that is NULL is left out, but not all are.
 * NULL: too many others are being read. */
struct readout *readout_begin(struct readouts *readouts, struct kv *const *kvs, uint32_t first,
                              uint32_t count, uint64_t ticket, uint64_t now_ms);
/* One partition of `count` opens its view under a ticket that it shares with others.  False: too
 * many others are being read. */
bool readout_join(struct readouts *readouts, struct kv *kv, uint32_t partition, uint32_t count,
                  uint64_t ticket, uint64_t now_ms);
/* The one with this ticket in which this is the partition's next piece; NULL: none (any more). */
struct readout *readout_find(struct readouts *readouts, uint64_t ticket, uint32_t partition,
                             uint64_t piece);

static inline struct readout_part *readout_part(const struct readout *readout, uint32_t partition)
{
    return &readout->parts[partition - readout->first];
}

/* The readout ends with its last partition. */
void readout_end_part(struct readouts *readouts, struct readout *readout, uint32_t partition);
/* Gives up what nobody goes on with, and what has become too large.  Call now and then. */
void readouts_expire(struct readouts *readouts, uint64_t now_ms);
/* Before the partitions are freed. */
void readouts_end(struct readouts *readouts);
