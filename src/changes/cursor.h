/*
 * cursor.h — one consumer's way through the stream of changes.
 *
 * A cursor pulls from the backlogs of all partitions, wherever they are, and merges their records
 * by stamp.  From one position on, the cursors of all nodes yield the same commits, byte for byte.
 * Only their heartbeats differ.  A cursor pulls no faster than its consumer reads.
 *
 * Read next: merge.h, pull.h.
 */
#pragma once

#include "base/position.h"

struct changes;
struct cursor;
struct gap;

struct commit {
    struct position position;
    uint64_t time_ms;
    uint32_t count;        /* of the commands */
    struct slice commands; /* in RESP; valid until the next cursor_next */
};

enum cursor_result {
    CURSOR_COMMIT,
    /* No commands.  The stream is complete up to the position, and up to the time unless that is 0.
     * The first result is one, and comes when all partitions are known to go on from there. */
    CURSOR_HEARTBEAT,
    CURSOR_WAITS,  /* the gap is woken when there may be more */
    CURSOR_FAILED, /* for good: see cursor_error */
};

/* from NULL: from now.  The gap is borrowed.  NULL: this node has too many cursors. */
struct cursor *cursor_open(struct changes *changes, const struct position *from, struct gap *gap);
/* For a consumer that may be further than its position says: the stream fails where all replicas
 * of a partition have restarted, since they may have been rolled back (restart.h). */
void cursor_demand_unbroken(struct cursor *cursor);
void cursor_close(struct cursor *cursor); /* NULL is allowed */
enum cursor_result cursor_next(struct cursor *cursor, struct commit *out);
/* It begins with TOOOLD if no node can go on from the position.  Valid until cursor_close. */
const char *cursor_error(const struct cursor *cursor);

/* ── all cursors of a node, for changes.c ────────────────────────────────────────────────────── */

void cursors_step(struct changes *changes);
uint64_t cursors_deadline_ms(const struct changes *changes);
/* A frame of RECORDS. */
void cursors_take(struct changes *changes, struct slice answer);
uint64_t cursors_bytes(const struct changes *changes);
