/*
 * change_stream_position.h — a position in the cluster's stream of changes, which covers all
 * commits up to a stamp (a hybrid logical clock value).
 *
 * Its text form is HISTORY-STAMP, each in 16 hexadecimal digits, so that the positions of one
 * history sort as text.
 *
 * The upper half of the history id names the *source*: the cluster, or a standalone node's data
 * directory.  It stays the same when that node crashes or starts a cluster, while the lower half
 * changes.  A standalone node of 0.4.0 changes both halves.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct position {
    /* The id of the stream of changes.  Commit timestamps (`stamp`) from streams with different ids
     * cannot be compared. */
    uint64_t history;
    uint64_t stamp;
};

enum { POSITION_TEXT_BYTES = 33 };

/* Formats the position in `to` as its stream id, a dash and its commit timestamp, without a
 * terminating NUL, and returns that text. */
struct slice position_write(struct position position, char to[POSITION_TEXT_BYTES]);
[[nodiscard]] bool position_read(struct slice text, struct position *out);

static inline uint32_t position_source(struct position position)
{
    return (uint32_t)(position.history >> 32);
}

/* Parses a source id, which is the first 8 hex digits of a position.  Returns false if the text is
 * malformed. */
[[nodiscard]] bool position_source_read(struct slice text, uint32_t *out);
/* Returns the history id for one run of a standalone node's process.  It always differs from
 * `cluster`, the history id of a cluster that the node may start later. */
uint64_t position_history_of_run(uint64_t cluster, uint64_t random);
