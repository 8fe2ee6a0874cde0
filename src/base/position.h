/*
 * position.h — a place in the stream of changes: all commits up to a stamp.
 *
 * As text it is HISTORY-STAMP, each in 16 hexadecimal digits, so that the positions of one history
 * sort as text.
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
