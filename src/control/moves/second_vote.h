/*
 * second_vote.h — decides when a node may join the only voter of a group as a second one.
 *
 * Two voters keep each write on both disks, but either one's absence stops the group, and only an
 * operator can take a vote away again (control/recovery/quorum_loss.h).  So a join must be complete
 * before it costs the first node its independence:
 *
 *   - The newcomer has caught up in *all* groups that wait for it here, however small some are.
 *   - It has run for a while and has answered just now, is not stopping, and its disk works.
 *   - The meta group comes last, since the data may still wait for room or for search indexes.
 *
 * The facts are collected anew at each step of rebalance.h, from the groups that this node leads.
 *
 * Read next: sharding/migration.h.
 */
#pragma once

#include "base/node_set.h"

struct cluster;
struct migration;
struct replica;

/* The nodes that groups with one voter wait for, by their places in the list of members. */
struct second_votes {
    /* These have yet to catch up in some group that needs them. */
    struct node_set behind;
    /* These have yet to vote in some data group. */
    struct node_set awaited;
};

/* Adds the future voters of one group to `votes`.  Call it for all moving groups that this node
 * leads before second_votes_offer for any. */
void second_votes_note(const struct cluster *cluster, const struct replica *replica,
                       const struct migration *migration, struct second_votes *votes);
/* Sets `may_be_second` in the group's nodes. */
void second_votes_offer(const struct cluster *cluster, const struct replica *replica,
                        const struct second_votes *votes, struct migration *migration);
/* Returns true if the node has run for a while, is not stopping, and its disk works. */
bool second_vote_is_steady(const struct cluster *cluster, uint64_t node);
