/*
 * rebalance.h — the groups that are not where the list of members wants them, and their next steps.
 *
 * Of each group that this node leads sharding/migration.h says what comes next; here is what it has
 * to know of the nodes, and what becomes of its answer: a change of the group's configuration, or
 * of its leader.  What every node can see of a move (who goes, who comes) follows from the group's
 * configuration and the list; how far it is, its leader knows.
 *
 * Read next: sharding/migration.h, members.h (members_target), coordinator.h.
 */
#pragma once

#include "meta/members.h"
#include "services/host/host_cluster.h"
#include "sharding/migration.h"

struct rebalance;
struct cluster;
struct replica;

/* A group on its way. */
struct move {
    uint32_t group;
    uint32_t from_count, to_count;
    uint64_t from[RAFT_PEERS_MAX], to[RAFT_PEERS_MAX]; /* nodes that go, and that come */
    bool is_known; /* what follows; else another node leads it */
    enum migration_phase phase;
    uint64_t bytes;      /* that go over the wire, about */
    uint64_t bytes_left; /* of them */
};

struct rebalance *rebalance_new(uint32_t groups);
void rebalance_free(struct rebalance *moves); /* NULL is allowed */
/* The groups are others now. */
void rebalance_regroup(struct cluster *cluster);

/* One step of each group this node leads. */
void rebalance_step(struct cluster *cluster);
/* The groups that are not where they should be, one after the other: *at is 0 to begin. */
bool rebalance_next(struct cluster *cluster, uint32_t *at, struct move *out_move);
void rebalance_sum(struct cluster *cluster, struct host_moves *out_sum);
