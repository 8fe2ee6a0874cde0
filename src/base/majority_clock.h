/*
 * majority_clock.h — chooses the time by which a member expires keys and dates entries.
 *
 * A leader whose wall clock is ahead would expire keys on all replicas, and one whose clock is
 * behind would give keys expiries that have already passed for the next leader.  So the members
 * report their wall clocks to each other, and each chooses among its own and those that it hears:
 *
 *   - If a majority agrees within the tolerance, their median counts.
 *   - Otherwise the earliest clock counts, unless it shows a time that is known to be past.  The
 *     time never jumps ahead then, but goes on by the monotonic clock.
 *
 * A node uses its own wall clock whenever that is within the tolerance of the clock that counts.
 * Nodes report their wall clocks, and never their choice, so no error feeds back.
 *
 * Each clock is held as an *offset*: the milliseconds by which it is ahead of this node's monotonic
 * clock.  An offset stays the same while time passes.
 *
 * The module is pure.  Read next: partition/shard_time.c, network/peer/peer_wall_clock.c.
 */
#pragma once

#include <stdint.h>

/* A peer's wall clock, as far as its reports tell. */
struct heard_clock {
    int64_t offset_ms;
    /* The monotonic time at which the last report was read. */
    uint64_t heard_ms;
    bool is_known;
};

/* Takes in a report that is read at the monotonic time `now_ms`.  A report that was delayed looks
 * like a clock that is behind.  So the estimate falls only as fast as clocks can drift, unless the
 * peer says that its clock was set. */
void heard_clock_take(struct heard_clock *clock, uint64_t wall_ms, bool was_set, uint64_t now_ms);

/* What a node shares with its links to other members. */
struct clock_exchange {
    /* The offset of this node's wall clock. */
    int64_t own_ms;
    /* How often this node's wall clock was set. */
    uint64_t steps;
    /* True if a report has come, or the own clock was set, since the last choice. */
    bool has_news;
};

struct majority_clock {
    /* The offset of the chosen time.  While that is the own wall clock, the caller keeps it up to
     * date between choices. */
    int64_t offset_ms;
    /* True if the chosen time is not the own wall clock. */
    bool is_overruled;
    /* True once a majority has agreed. */
    bool is_confirmed;
};

struct clock_poll {
    /* The offsets of all clocks that are heard, with the own one first.  The choice sorts them. */
    int64_t *offsets_ms;
    uint32_t count;
    /* The number of members, heard or not. */
    uint32_t members;
    uint32_t tolerance_ms;
    /* The offset of a time that is known to be past.  It is needed until a majority has agreed. */
    int64_t past_ms;
};

void majority_clock_choose(struct majority_clock *clock, const struct clock_poll *poll);
