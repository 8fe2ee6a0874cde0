/*
 * readiness_rule.h — decides whether a replica counts towards its group's majority, and whether its
 * node is therefore ready.  The module is pure: readiness.c collects the facts.
 *
 * In a rolling restart an operator stops the next node as soon as all nodes are ready.  So wherever
 * a group has a voter that does not count, that voter's node must not be ready.  A load balancer
 * sends clients only to ready nodes.  So a node that has been ready stays so through elections,
 * splits and moves, and while a minority of the partitions is down because of other nodes.
 *
 * Read next: readiness.h.
 */
#pragma once

#include <stdint.h>

/* A ready node stays ready for the length of an election plus this time while it is unsure whether
 * a replica has caught up. */
enum { READINESS_GRACE_MS = 5000 };

enum readiness_stage {
    /* The node joined empty, and is ready only when it has all groups that are assigned to it. */
    STAGE_JOINED,
    /* The node has restarted, and waits only for the groups that would lack a voter without it. */
    STAGE_RESTARTED,
    /* The node has been ready before, so replica moves do not affect its readiness. */
    STAGE_ESTABLISHED,
};

struct node_facts {
    enum readiness_stage stage;
    bool was_ready;
    /* The time within which a group that has a majority elects a leader. */
    uint64_t election_ms;
};

struct replica_facts {
    /* Whether the placement wants this node to hold the group, and to vote in it. */
    bool should_hold, should_vote;
    /* Whether the group's Raft configuration has this node as a member, and as a voter. */
    bool is_member, votes;
    /* True if the configuration change that made this replica a voter is complete. */
    bool is_promoted;
    /* True if the group lacks a voter without this node, or if its configuration is unknown
     * here. */
    bool is_missed;
    /* True if the replica may have lost acknowledged entries, or is fetching a snapshot. */
    bool is_incomplete;
    /* True if the replica recently had all committed entries on its disk. */
    bool is_current;
    /* True if the group has a leader, whether or not this replica hears from it. */
    bool has_leader;
    bool hears_leader;
    /* The time for which the group has had no leader. */
    uint64_t leaderless_ms;
    /* The time for which the group's leader has been alive but unreachable from this node. */
    uint64_t unlinked_ms;
    /* The time for which the replica has not been known to be caught up (STANDING_UNSURE or
     * worse). */
    uint64_t unsure_ms;
};

enum standing {
    /* The group does not rely on this node. */
    STANDING_SPARE,
    /* The replica has its intended role in the group, and has caught up. */
    STANDING_COUNTS,
    /* The replica could vote, but too few other voters are available to elect a leader. */
    STANDING_GROUP_DOWN,
    /* The replica had caught up until recently, and is within its grace period. */
    STANDING_UNSURE,
    /* A replica in this or any of the following states keeps its node from being ready. */
    STANDING_CUT_OFF,
    STANDING_NO_VOTE,
    STANDING_BEHIND,
    STANDINGS,
};

/* The readiness of this node's replicas, summed over all groups. */
struct readiness_tally {
    uint32_t groups[STANDINGS];
    uint32_t partitions, partitions_down;
    /* The number of partitions that have a leader which this node cannot reach. */
    uint32_t partitions_unlinked;
    /* True if the other members have not yet admitted this node's data directory. */
    bool is_outside;
    /* True if the node has joined, but gets its first partitions only after the groups split. */
    bool awaits_split;
};

enum readiness_verdict {
    VERDICT_STARTING,
    VERDICT_READY,
    VERDICT_OUTSIDE,
    /* At least half of the partitions have no leader. */
    VERDICT_NO_MAJORITY,
    /* At least half of the partitions have no leader, or one that this node cannot reach. */
    VERDICT_UNLINKED,
    VERDICT_BEHIND,
    VERDICT_NO_VOTE,
    VERDICT_CUT_OFF,
    VERDICT_AWAITS_SPLIT,
};

/* Adds a group of `width` partitions to the readiness totals in `tally`, and returns whether and
 * how this node's replica counts towards the group's majority. */
enum standing readiness_count(struct readiness_tally *tally, const struct node_facts *node,
                              const struct replica_facts *facts, uint32_t width);
enum readiness_verdict readiness_judge(const struct readiness_tally *tally);
