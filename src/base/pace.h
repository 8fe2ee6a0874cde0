/*
 * pace.h — lets a long computation give way to the loop.
 *
 * The computation reports its work, in bytes or their equivalent.  Whoever runs it on a stack of
 * its own (io_fiber.h) pauses it there.  A NULL pace never pauses.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stddef.h>

enum { PACE_SLICE_BYTES = 256 << 10 }; /* about a millisecond of parsing */

struct pace {
    void (*pause)(struct pace *pace);
    size_t spent_bytes; /* since the last pause */
    bool is_cancelled;
};

/* False: the result is no longer wanted, so the computation should clean up and return. */
static inline bool pace_spend(struct pace *pace, size_t bytes)
{
    if (LIKELY(pace == NULL)) {
        return true;
    }
    pace->spent_bytes += bytes;
    if (pace->spent_bytes >= PACE_SLICE_BYTES && !pace->is_cancelled) {
        pace->spent_bytes = 0;
        pace->pause(pace);
    }
    return !pace->is_cancelled;
}
