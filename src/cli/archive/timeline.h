/*
 * timeline.h — the records of a continuous backup, each with what two clocks say of its time.
 *
 * A record's own time is of one node's clock, which may have been wrong.  The clock of the backup's
 * machine is a witness: it has named each increment, and heartbeats are at least a second apart, so
 * counting them from both ends of a file bounds the time of each.  Stamps bound the commits between
 * them, because they may leap ahead but never run slower than time.
 *
 * With right clocks, too, a record may get its stamp late (after a long script or a slow disk), or
 * reach the backup late.  The stamp of a heartbeat on which both clocks agreed tells these apart.
 *
 * Read next: dating.h.
 */
#pragma once

#include "cli/archive/archive.h"

/* By the backup's clock.  From 0 to TIMELINE_NEVER_MS where that cannot tell. */
struct time_bounds {
    int64_t earliest_ms, latest_ms;
};

#define TIMELINE_NEVER_MS (INT64_MAX / 4)

struct dated {
    struct position position;
    int64_t time_ms; /* by a node's clock */
    struct time_bounds bounds;
    bool is_commit;
    bool is_doubted;    /* its time is well outside of its bounds */
    bool follows_break; /* it does not continue the last record that was read */
};

/* The caller sets the first three, and zeroes the rest. */
struct timeline {
    const struct archive *archive;
    void (*on_record)(void *context, const struct dated *record);
    void *context;

    uint64_t records, doubted;
    bool has_jumped; /* the nodes' times went back, or ahead faster than the backup's clock */
    struct dated last, last_heartbeat;
    struct dated agreed; /* the last such heartbeat; zeroed: none since a break */
};

/* Reads one increment as far as it is whole.  `at` ascends from call to call. */
void timeline_read(struct timeline *timeline, uint32_t at);
/* Whether the names allow that the increment was written at about that time. */
bool timeline_is_near(const struct archive *archive, uint32_t at, uint64_t time_ms);

static inline bool times_agree(int64_t one_ms, int64_t other_ms)
{
    return one_ms <= other_ms + ARCHIVE_SKEW_MS && other_ms <= one_ms + ARCHIVE_SKEW_MS;
}

static inline int64_t timeline_stamp_ms(uint64_t stamp)
{
    return (int64_t)(stamp / 1000000);
}
