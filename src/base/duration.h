/*
 * duration.h — lengths of time as people write them: 250us, 500ms, 1.5s, 1m, 2h, 7d.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

/* Units, in microseconds. */
enum duration_unit { DURATION_US = 1, DURATION_MS = 1000, DURATION_S = 1000000 };

/* Reads a decimal number and its unit; without a unit it counts in `bare`.  The result counts in
 * `wanted`, and is at most INT64_MAX.  False: it is no duration, or no whole number of `wanted`. */
MUST_USE bool duration_parse(struct slice text, enum duration_unit bare, enum duration_unit wanted,
                             uint64_t *out);
