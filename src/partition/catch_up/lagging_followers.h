/*
 * lagging_followers.h — what a leader does to help lagging followers catch up.  The identifiers
 * call such a follower a `laggard`.
 *
 * The leader pins the log segments that a lagging follower needs, while the follower is
 * unreachable, gets a *copy* (a snapshot transfer), or replays the log.  The pin ends when disk
 * space gets short, or when the follower stops gaining ground.  Only if the pin may not last is the
 * log also kept in memory during a copy (replication/log_retention.c).
 *
 * After two copies in vain, the group's writers are slowed to a share of the follower's progress.
 * What they write during the third copy then fits into memory, so that it needs no log on disk.  A
 * follower that makes no progress, or whose copies keep failing, slows no writer.
 *
 * Safety depends on none of this, and a new leader starts afresh.
 */
#pragma once

#include <stdint.h>

struct catch_up;
struct replica;

struct laggard_view {
    /* The approximate number of bytes of data and log that the follower still has to fetch. */
    uint64_t behind_bytes;
    /* True if the follower is no closer to the leader than a minute ago, or its snapshot transfer
     * has started over. */
    bool is_not_gaining;
};

/* Returns how far the follower `node` lags behind this leader.  The result is all zeros for a
 * follower that keeps up. */
struct laggard_view laggard_view(const struct replica *replica, uint64_t node);

/* Returns true if this node leads and Raft wants to send the follower a snapshot, because it has
 * discarded entries that the follower lacks. */
bool laggard_is_offered_snapshot(const struct replica *replica, uint64_t node);

/* Handles a follower's request for the log after `index`.  Returns true if the log is to be sent,
 * and false if the follower has to fetch snapshots instead. */
[[nodiscard]] bool laggard_gets_log(struct catch_up *catch_up, struct replica *replica,
                                    uint64_t node, uint64_t index);

/* Records that the leader starts sending a partition's snapshot to the follower.  All partitions of
 * one transfer of the group have the same `asked_index`. */
void laggard_gets_partition(struct catch_up *catch_up, struct replica *replica, uint64_t node,
                            uint64_t asked_index);

/* Records that the follower's snapshot transfer is still in progress, and has delivered `bytes` in
 * total. */
void laggard_has_copied(const struct catch_up *catch_up, struct replica *replica, uint64_t node,
                        uint64_t bytes);

/* Checks all lagging followers, and updates the pinned log segments and the throttling of writers.
 * Call it when catch_up->look_ms has come. */
void laggards_look(struct catch_up *catch_up);
