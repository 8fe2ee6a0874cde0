/*
 * stamp.h — a hybrid logical clock.  Its stamps order the commits of all groups.
 *
 * A leader stamps each entry that it logs.  A node tells its highest stamp ahead of whatever it
 * sends to another node, and finds it again in its log and snapshots.  So stamps ascend within a
 * partition, and an entry has a higher stamp than all entries that may have caused it.  Unrelated
 * entries are in the order of time, as exactly as the clocks agree.
 *
 * A stamp is about the nanoseconds since 1970 by the fastest clock that the cluster has ever had.
 * It is never shown as a time, and no key expires by it.
 */
#pragma once

#include <stdint.h>

#define STAMP_LIMIT (UINT64_C(1) << 63)

struct stamp_clock {
    uint64_t last; /* the highest that was given or heard */
    uint64_t now;  /* as of the last tick */
};

static inline uint64_t stamp_later(uint64_t one, uint64_t other)
{
    return one > other ? one : other;
}

/* A clock that is ahead of the wall clock goes on at the rate of time.  What was heard counts from
 * this tick on: counted from the one before, nodes would drive each other ahead. */
static inline void stamp_tick(struct stamp_clock *clock, uint64_t wall_ms, uint64_t passed_ns)
{
    const uint64_t ns_per_ms = 1000000;
    uint64_t wall_ns = wall_ms < STAMP_LIMIT / 2 / ns_per_ms ? wall_ms * ns_per_ms : 0;
    clock->now = stamp_later(stamp_later(clock->now + passed_ns, wall_ns), clock->last);
}

static inline uint64_t stamp_next(struct stamp_clock *clock)
{
    clock->last = stamp_later(clock->last + 1, clock->now);
    return clock->last;
}

/* Any number may be given. */
static inline void stamp_hear(struct stamp_clock *clock, uint64_t stamp)
{
    clock->last = stamp < STAMP_LIMIT ? stamp_later(clock->last, stamp) : clock->last;
}
