/*
 * grid.h — when periodic work is due next.
 *
 * An idle node spends its time on waking up with cold caches, and hardly any on the work itself.
 * So periodic work is due at the multiples of its period on the monotonic clock, not a period after
 * it last ran: periods that divide each other share a wake-up, and heartbeats of all groups a
 * frame.  Periods are best multiples of 50 ms, the default of heartbeat-ms.
 */
#pragma once

#include <stdint.h>

/* The first multiple of `period` after `now`, in any unit: at most a period away. */
static inline uint64_t grid_next(uint64_t now, uint64_t period)
{
    return now - now % period + period;
}
