/*
 * rebalance.h — moves the replicas of each group to the nodes that the placement names.
 *
 * This is the counterpart of CockroachDB's replicate queue.  At each tick a group's leader compares
 * its Raft configuration with the target (members_target), and takes one step:
 *
 *   SETTLED ──> QUEUED ──> COPYING ──> INDEXING ──> SWITCHING ──> SETTLED
 *
 *   QUEUED      Other groups use up the budget of bytes on their way, or the step has to wait
 *               for another change, as the meta group's only vote does for the data.
 *   COPYING     The new nodes are learners, and fetch snapshots and the log.  A second voter waits
 *               here until it has all its groups (second_vote.h).
 *   INDEXING    They build their search indexes (search_index_wait.h).
 *   SWITCHING   A leader that is to lose its vote hands over, if another voter stays.  The
 *               replicas are compared, and then one joint consensus promotes the learners and
 *               removes the old voters.
 *   LEAVING     A learner that is no longer wanted is removed, or a voter whose disk was replaced.
 *   ABSENT      The move waits for a new node that does not answer.
 *   UNSAFE      It waits because the new voters lack a sound majority, or replicas disagree.
 *   NO_ROOM     It waits for a new node that has no room for the group (status/capacity_check.h).
 *               If the group lacks a replica meanwhile, another node takes that (substitutes.h).
 *
 * The configuration is a move's only durable state, so any later leader continues it.  The phase is
 * derived anew at each tick, and after a failure or a new target any phase may follow any other.
 * The order that always holds is that of each replica's roles (move_states.h).  Other nodes learn
 * the phase from the leader's hints, and a removed replica deletes its data itself (removal.h).
 *
 * Read next: move_states.h, sharding/migration.h.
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

/* Returns whether a group that this node leads was on the move at the last step. */
bool rebalance_leads_moves(const struct cluster *cluster);
/* One step of each group this node leads. */
void rebalance_step(struct cluster *cluster);
/* The groups that are not where they should be, one after the other: *at is 0 to begin. */
bool rebalance_next(struct cluster *cluster, uint32_t *at, struct move *out_move);
void rebalance_sum(struct cluster *cluster, struct host_moves *out_sum);
