/*
 * moments.h — how far a partition had applied its log at a recent time.  Pure.
 *
 * Each level divides time into spans, four times as long as those of the level below, and keeps the
 * last moment of two earlier spans.  So an answer is the less exact the older its time is.
 */
#pragma once

#include <stdint.h>

struct moment_of_log {
    uint64_t time_ms, applied; /* when an entry was applied, and its index */
};

enum { MOMENT_LEVELS = 9 }; /* the longest span has about a minute */

/* Begins with zeros. */
struct moments {
    uint64_t last_ms; /* when the newest entry was applied */
    struct moment_of_log levels[MOMENT_LEVELS][2];
};

/* An entry that was applied before the first note goes by the time at which it was logged. */
static inline struct moment_of_log moments_last(const struct moments *moments, uint64_t logged_ms,
                                                uint64_t applied)
{
    return (struct moment_of_log){ moments->last_ms != 0 ? moments->last_ms : logged_ms, applied };
}

/* Before an entry is applied. */
static inline void moments_note(struct moments *moments, struct moment_of_log last, uint64_t now_ms)
{
    uint64_t change = last.time_ms ^ now_ms;
    for (uint32_t level = 0; level < MOMENT_LEVELS && change >> 2 * level != 0; level++) {
        moments->levels[level][1] = moments->levels[level][0];
        moments->levels[level][0] = last;
    }
    moments->last_ms = now_ms;
}

/* All entries up to the result were applied by time_ms; 0: none is known to be.  One that was
 * applied after now_ms counts too, since the clock has been set back. */
static inline uint64_t moments_applied_at(const struct moments *moments, struct moment_of_log last,
                                          uint64_t time_ms, uint64_t now_ms)
{
    for (uint32_t i = 0; last.time_ms > time_ms && last.time_ms <= now_ms; i++) {
        last = i < 2 * MOMENT_LEVELS ? moments->levels[i / 2][i % 2] : (struct moment_of_log){ 0 };
    }
    return last.applied;
}
