/*
 * floors.h — tracks the sequence numbers and low-water marks of the forwarded writes that a leader
 * has logged but not yet applied.  The identifiers call a low-water mark `floor`.
 *
 * Sessions know only the writes that are applied.  This table answers two questions about the
 * others:
 *
 *   floors_foresee    A write may wait at its leader until its node has given it up, and later
 *                     writes have raised the low-water mark above it.  Each partition judges that
 *                     alone (sessions.h), so some parts of a write would be stale while the others
 *                     run.  The leader has to foresee this, and log none of the parts.
 *   floors_may_hold   A speculative request must not be a retry of an unapplied write.
 *
 * Read next: partition/shard_propose.c, partition/speculative_execution.h.
 */
#pragma once

#include <stdint.h>

/* The value of numbered_write.partition for an ordinary write, whose low-water mark applies to its
 * whole Raft group.  The mark of an empty write that only frees stored replies
 * (shard_propose_floor) applies to one partition. */
#define FLOOR_OF_GROUP UINT32_MAX

struct numbered_write {
    uint64_t node, boot, seq, floor;
    uint32_t partition;
};

/* One Raft group's table of the low-water marks (sequence numbers below which a node resends no
 * write) that are logged but not applied, by sending node.  A zeroed table is empty.  It grows with
 * the number of senders that have entries in flight at once. */
struct floors {
    /* The array of per-sender records, owned by this struct. */
    struct floor *list;
    uint32_t count;
};

void floors_free(struct floors *floors);

/* Records that a node's numbered write is being logged at or before `index`.  `applied` is the
 * group's applied index. */
void floors_note(struct floors *floors, const struct numbered_write *write, uint64_t index,
                 uint64_t applied);

/* Adjusts the table of unapplied low-water marks after the log entries beyond index `last` were
 * truncated. */
void floors_truncate(struct floors *floors, uint64_t last);

/* Returns false if the write's sequence number is above those of all unapplied writes of its node.
 * The write is then none of those, and the sessions can tell whether it is a retry. */
bool floors_may_hold(const struct floors *floors, const struct numbered_write *write,
                     uint64_t applied);

enum floor_outlook {
    FLOOR_STAYS_BELOW,
    /* The partition's record of the sender's replies (its session) may overflow, and then reject
     * the write as too old.  Ask again when more entries have been applied. */
    FLOOR_MAY_PASS,
    FLOOR_PASSES,
};

/* Predicts whether the logged but unapplied entries will raise the sender's low-water mark above a
 * write that has not run yet, and so make it too old to run.  `results` is the number of replies
 * that the partition now remembers for that sender. */
enum floor_outlook floors_foresee(const struct floors *floors, const struct numbered_write *write,
                                  uint32_t results, uint64_t applied);
