/*
 * trouble_wire.h — what a node says of replicas that stand still or lag, as bytes.  Pure.
 *
 *   PEER_FRAME_TROUBLE, little-endian:
 *     u8 format       u8 of the sender: 1: is taking in snapshots; 2: has faults on purpose;
 *                        4: its disk is full, 8: stands still (disk_watch.h)
 *     for each member with such replicas: u64 its number   u32 how many stand still
 *       in format 2 (version 0.7) also: u64 bytes that they lack   u8 1: they do not gain
 *
 * Read next: trouble.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "control/health/disk_watch.h"
#include "meta/members.h"

#include <stdint.h>

enum {
    TROUBLE_HEAD_BYTES = 1 + 1,
    TROUBLE_ITEM_BYTES = 8 + 4,
    TROUBLE_LAG_ITEM_BYTES = TROUBLE_ITEM_BYTES + 8 + 1,
    TROUBLE_STUCK_MAX = 16, /* nodes that one leader names */
    TROUBLE_BYTES_MAX = TROUBLE_HEAD_BYTES + TROUBLE_STUCK_MAX * TROUBLE_LAG_ITEM_BYTES,
};

struct trouble_item {
    uint64_t node;
    /* So many of the node's replicas stand still. */
    uint32_t replicas;
    /* These are as in struct laggard_view, for all of its replicas together. */
    uint64_t behind_bytes;
    bool is_not_gaining;
};

struct trouble_word {
    /* The word has format 2. */
    bool tells_lag;
    bool is_loading;
    bool has_faults;
    enum disk_state disk;
    uint32_t count;
    struct trouble_item stuck[TROUBLE_STUCK_MAX];
};

/* Returns the size, at most TROUBLE_BYTES_MAX. */
size_t trouble_word_write(const struct trouble_word *word, char *to);
/* Untrusted bytes; false: malformed. */
MUST_USE bool trouble_word_read(struct slice body, struct trouble_word *out);
