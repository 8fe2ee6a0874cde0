/*
 * position.h — a place in the stream of changes: all commits up to a stamp.
 *
 * As text it is HISTORY-STAMP, each in 16 hexadecimal digits, so that the positions of one history
 * sort as text.
 *
 * The upper half of a history names its *source*: the cluster, or a standalone node's data
 * directory.  It stays when that node crashes or begins a cluster, while the lower half changes.
 * A standalone node of 0.4.0 changes both.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct position {
    uint64_t history; /* names the stream; stamps of two histories cannot be compared */
    uint64_t stamp;
};

enum { POSITION_TEXT_BYTES = 33 };

/* Writes no NUL. */
struct slice position_write(struct position position, char to[POSITION_TEXT_BYTES]);
MUST_USE bool position_read(struct slice text, struct position *out);

static inline uint32_t position_source(struct position position)
{
    return (uint32_t)(position.history >> 32);
}

/* As text a source is the first 8 digits of its positions. */
MUST_USE bool position_source_read(struct slice text, uint32_t *out);
/* Of one run of a standalone node.  It differs from `cluster`, the history of a cluster that the
 * node may begin. */
uint64_t position_history_of_run(uint64_t cluster, uint64_t random);
