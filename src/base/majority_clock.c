/*
 * majority_clock.c — see majority_clock.h.
 */
#include "base/majority_clock.h"

#include "base/assert.h"
#include "base/compare.h"

#include <stdlib.h>

enum {
    /* Two clocks drift apart by less than 1/DRIFT_SHARE of the time that passes. */
    DRIFT_SHARE = 8,
    /* A longer gap between two reports means that the later one has waited to be read. */
    REPORT_GAP_MS_MAX = 2000,
    /* A node of a large cluster hears only some members, so this many are always enough. */
    QUORUM_MAX = 5,
};

/* No clock shows a later time, and sums of offsets below it do not overflow. */
static const uint64_t WALL_MS_MAX = UINT64_C(1) << 56;

void heard_clock_take(struct heard_clock *clock, uint64_t wall_ms, bool was_set, uint64_t now_ms)
{
    int64_t offset_ms = (int64_t)min_u64(wall_ms, WALL_MS_MAX) - (int64_t)now_ms;
    if (clock->is_known && !was_set) {
        uint64_t drift_ms = min_u64(now_ms - clock->heard_ms, REPORT_GAP_MS_MAX) / DRIFT_SHARE;
        int64_t least_ms = clock->offset_ms - (int64_t)drift_ms;
        offset_ms = offset_ms > least_ms ? offset_ms : least_ms;
    }
    *clock = (struct heard_clock){ offset_ms, now_ms, .is_known = true };
}

static int offset_compare(const void *one, const void *other)
{
    int64_t a = *(const int64_t *)one;
    int64_t b = *(const int64_t *)other;
    return (a > b) - (a < b);
}

static bool is_within(int64_t one_ms, int64_t other_ms, uint32_t tolerance_ms)
{
    return one_ms - other_ms <= tolerance_ms && other_ms - one_ms <= tolerance_ms;
}

static bool has_majority(const struct clock_poll *poll, int64_t offset_ms)
{
    uint32_t agreeing = 0;
    for (uint32_t i = 0; i < poll->count; i++) {
        agreeing += is_within(poll->offsets_ms[i], offset_ms, poll->tolerance_ms);
    }
    return agreeing > poll->count / 2 && agreeing >= min_u64(poll->members / 2 + 1, QUORUM_MAX);
}

/* Returns the clock that counts without a majority.  One that has only just drifted out of the
 * tolerance is not taken for one that was set back. */
static int64_t earliest(const struct majority_clock *clock, const struct clock_poll *poll)
{
    int64_t past_ms = clock->is_confirmed ? clock->offset_ms : poll->past_ms;
    int64_t least_ms = past_ms - 2 * (int64_t)poll->tolerance_ms;
    for (uint32_t i = 0; i < poll->count; i++) {
        int64_t offset_ms = poll->offsets_ms[i];
        if (offset_ms >= least_ms) {
            bool is_jump = offset_ms > clock->offset_ms + poll->tolerance_ms;
            return is_jump && clock->offset_ms >= least_ms ? clock->offset_ms : offset_ms;
        }
    }
    return clock->offset_ms;
}

void majority_clock_choose(struct majority_clock *clock, const struct clock_poll *poll)
{
    ASSERT(poll->count > 0);
    int64_t own_ms = poll->offsets_ms[0];
    qsort(poll->offsets_ms, poll->count, sizeof(own_ms), offset_compare);
    int64_t median_ms = poll->offsets_ms[(poll->count - 1) / 2];
    bool is_agreed = has_majority(poll, median_ms);
    int64_t chosen_ms = is_agreed ? median_ms : earliest(clock, poll);
    clock->is_confirmed |= is_agreed;
    /* Both fractions keep the noise of the reports from moving the time to and fro. */
    clock->is_overruled =
        !is_within(own_ms, chosen_ms, poll->tolerance_ms / (clock->is_overruled ? 2 : 1));
    if (!clock->is_overruled) {
        clock->offset_ms = own_ms;
    } else if (!is_within(clock->offset_ms, chosen_ms, poll->tolerance_ms / 4)) {
        clock->offset_ms = chosen_ms;
    }
}
