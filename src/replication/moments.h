/*
 * moments.h — how far a partition had applied its log at a recent time.  Pure.
 *
 * Each level divides time into spans, four times as long as those of the level below, and keeps the
 * last moment of two earlier spans.  So an answer is the less exact the older its time is.
 */
#pragma once

#include <stdint.h>

struct moment_of_log {
    uint64_t time_ms, applied; /* the time of the newest entry, and its index */
};

enum { MOMENT_LEVELS = 9 }; /* the longest span has about a minute */

/* Begins with zeros. */
struct moments {
    struct moment_of_log levels[MOMENT_LEVELS][2];
};

/* Before an entry of next_ms is applied. */
static inline void moments_note(struct moments *moments, struct moment_of_log last,
                                uint64_t next_ms)
{
    uint64_t change = last.time_ms ^ next_ms;
    for (uint32_t level = 0; level < MOMENT_LEVELS && change >> 2 * level != 0; level++) {
        moments->levels[level][1] = moments->levels[level][0];
        moments->levels[level][0] = last;
    }
}

/* No entry up to the result is later than time_ms; 0: none is known.  An entry that is later than
 * now_ms counts as earlier, since the clock has been set back. */
static inline uint64_t moments_applied_at(const struct moments *moments, struct moment_of_log last,
                                          uint64_t time_ms, uint64_t now_ms)
{
    for (uint32_t i = 0; last.time_ms > time_ms && last.time_ms <= now_ms; i++) {
        last = i < 2 * MOMENT_LEVELS ? moments->levels[i / 2][i % 2] : (struct moment_of_log){ 0 };
    }
    return last.applied;
}
