/*
 * leaderless_groups.h — detects groups without a majority, and logs what the operator can do about
 * it.  Every node sees by itself that a group has no leader.  The finding triggers no action.
 *
 * Read next: liveness.h, recovery/quorum_loss.h.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct leaderless;
struct replica;

struct leaderless *leaderless_new(uint32_t replicas);
/* NULL is allowed. */
void leaderless_free(struct leaderless *leaderless);
/* Looks for leaderless groups, and logs them.  Call it a few times a second. */
void leaderless_step(struct cluster *cluster);
/* Forgets the findings after a split or merge. */
void leaderless_regroup(struct cluster *cluster);

/* Returns true if the group has a leader that this node does not know to be dead. */
bool group_has_leader(const struct cluster *cluster, const struct replica *replica);

struct leaderless_sum {
    /* The number of groups that have had no leader for a while, because no majority answers. */
    uint32_t groups;
    /* The number of partitions in the leaderless groups. */
    uint32_t partitions;
    /* True if the meta group is among the leaderless groups. */
    bool is_meta;
    /* The time, on Raft's clock, at which the longest-leaderless group lost its leader, or 0 if all
     * groups have a leader. */
    uint64_t since_ms;
};
/* Returns a summary of the leaderless groups among those that `node` holds, or among all groups if
 * `node` is 0. */
struct leaderless_sum leaderless_sum(const struct cluster *cluster, uint64_t node);
