/*
 * yield_pacing.h — lets a long computation yield to the event loop at regular intervals.
 *
 * The computation reports its work, in bytes or their equivalent, with pace_spend.  A caller that
 * runs it on a fiber (io_fiber.h) can pause it in those calls.  With a NULL pace it never pauses.
 */
#pragma once

#include "base/compiler.h"

#include <stddef.h>

/* The amount of work between two pauses: about a millisecond of parsing. */
enum { PACE_SLICE_BYTES = 256 << 10 };

struct pace {
    void (*pause)(struct pace *pace);
    /* The work that was reported since the last pause. */
    size_t spent_bytes;
    bool is_cancelled;
};

/* Reports `bytes` of work, and pauses if a time slice is used up.  Returns false if the computation
 * was cancelled and should clean up and return. */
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
