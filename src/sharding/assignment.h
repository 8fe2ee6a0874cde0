/*
 * assignment.h — which nodes hold each group of a large cluster: a table that is changed, not
 * computed anew.
 *
 * With many nodes each holds few replicas, and no function of the list alone is both even and
 * steady (placement.h replays every join for that).  So the table is a part of the meta group's
 * state, and follows each change of the list:
 *
 *   keep      every replica whose node is still placed, unless its zone has more than its part
 *   fill      the gaps with the least loaded nodes, in the zones that have fewest
 *   balance   a node that held nothing takes its share from the most loaded.  Others take only
 *             from nodes with ASSIGNMENT_SLACK_PERCENT more, for their weight
 *   lead      the first replica leads; that is evened out within each group's replicas
 *
 * So a join moves what the newcomer takes, and a leave what the node held.  Ties are broken by a
 * hash, which spreads the other replicas of a node's groups over the cluster.
 *
 * Pure.  Logs are replayed with it: its results never change.
 */
#pragma once

#include "base/limits.h"
#include "sharding/consistent_hash.h"

#include <stdint.h>

struct assignment {
    uint32_t groups;                                   /* a power of two; 0: there is no table */
    uint32_t replicas_count;                           /* of each */
    uint8_t replicas[PARTITIONS_MAX][RAFT_VOTERS_MAX]; /* places in the list of members */
};

/* members: the whole list; weight 0: that one is to hold nothing.  At least one has a weight.  A
 * group that is split leaves its nodes to all its parts; a merged one has those of its first. */
void assignment_follow(struct assignment *assignment, const struct ring_member *members,
                       uint32_t count, uint32_t groups, uint32_t replication_factor);
/* The member at this place, which holds nothing, is taken off the list. */
void assignment_close_gap(struct assignment *assignment, uint32_t place);
/* The first `wanted` members with a weight, spread evenly over zones; returns how many. */
uint32_t assignment_eldest(const struct ring_member *members, uint32_t count, uint32_t wanted,
                           uint8_t out[RAFT_VOTERS_MAX]);
