/*
 * readiness_rule.h — whether a replica counts towards its group's majority, and whether its node is
 * therefore ready.  Pure: readiness.c collects the facts.
 *
 * An operator stops the next node as soon as all nodes are ready.  So wherever a group has a voter
 * that does not count, that voter's node must not be ready.  A load balancer sends clients only to
 * ready nodes.  So a node that has been ready stays so through elections, splits and moves, and
 * while a minority of the partitions is down because of other nodes.
 *
 * Read next: readiness.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A ready node may be unsure of a replica for an election and this long. */
enum { READINESS_GRACE_MS = 5000 };

enum readiness_stage {
    STAGE_JOINED,      /* it began empty, and waits for all that the placement gives it */
    STAGE_RESTARTED,   /* it waits only for the groups that are short of a voter without it */
    STAGE_ESTABLISHED, /* it has been ready, and waits for no move */
};

struct node_facts {
    enum readiness_stage stage;
    bool was_ready;
    uint64_t election_ms; /* a group that has a majority finds a leader in this time */
};

struct replica_facts {
    bool should_hold, should_vote; /* by the placement */
    bool is_member, votes;         /* by the group's configuration */
    bool is_promoted;              /* the change that made it a voter is complete */
    bool is_missed;                /* the group is short of this voter, or nothing is known of it */
    bool is_incomplete;            /* it is suspect, or fetches a snapshot */
    bool is_current;               /* it lately had on its disk all that was committed */
    bool has_leader;               /* the group has one, whether or not this replica hears it */
    bool hears_leader;
    uint64_t leaderless_ms; /* for how long the group has had no leader */
    uint64_t unlinked_ms; /* for how long its leader has been alive, and out of this node's reach */
    uint64_t unsure_ms;   /* for how long the standing has been STANDING_UNSURE or worse */
};

enum standing {
    STANDING_SPARE,      /* the group does not rely on this node */
    STANDING_COUNTS,     /* the replica is where it should be, and has caught up */
    STANDING_GROUP_DOWN, /* it would vote, but too few other voters do */
    STANDING_UNSURE,     /* it counted a moment ago */
    /* These keep the node from being ready. */
    STANDING_CUT_OFF,
    STANDING_NO_VOTE,
    STANDING_BEHIND,
    STANDINGS,
};

/* The sum over all groups. */
struct readiness_tally {
    uint32_t groups[STANDINGS];
    uint32_t partitions, partitions_down;
    uint32_t partitions_unlinked; /* others can serve them, and this node cannot */
    bool is_outside;              /* the other members have not admitted this node's log */
    bool awaits_split;            /* it has joined, and gets its first partitions after a split */
};

enum readiness_verdict {
    VERDICT_STARTING,
    VERDICT_READY,
    VERDICT_OUTSIDE,
    VERDICT_NO_MAJORITY, /* half of the partitions or more have no leader */
    VERDICT_UNLINKED,    /* with those whose leaders it cannot reach, they are half or more */
    VERDICT_BEHIND,
    VERDICT_NO_VOTE,
    VERDICT_CUT_OFF,
    VERDICT_AWAITS_SPLIT,
};

/* Adds a group of `width` partitions to the tally, and returns the replica's standing. */
enum standing readiness_count(struct readiness_tally *tally, const struct node_facts *node,
                              const struct replica_facts *facts, uint32_t width);
enum readiness_verdict readiness_judge(const struct readiness_tally *tally);
