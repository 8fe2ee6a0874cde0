/*
 * duration.h — parses durations such as 250us, 500ms, 1.5s, 1m, 2h and 7d.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

/* Units of time.  Each value is the unit's length in microseconds. */
enum duration_unit { DURATION_US = 1, DURATION_MS = 1000, DURATION_S = 1000000 };

/* Parses a decimal number with an optional unit (default `bare`), and stores it in `wanted` units,
 * at most INT64_MAX.  Returns false if the text is not a duration, or not a whole number of
 * `wanted` units. */
[[nodiscard]] bool duration_parse(struct slice text, enum duration_unit bare,
                                  enum duration_unit wanted, uint64_t *out);
