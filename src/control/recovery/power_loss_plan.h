/*
 * power_loss_plan.h — whether a cluster may recover from a power loss by itself, and who leads.
 * Pure.
 *
 * Read next: power_loss.h.
 */
#pragma once

#include "control/recovery/quorum_loss_plan.h"

/* These are the slots of the replicas in a cluster with one data group. */
enum { POWER_DATA, POWER_META, POWER_GROUPS };

/* Why recovery is left to a person.  The numbers stand in frames. */
enum power_obstacle {
    OBSTACLE_NONE,
    OBSTACLE_VERSION,
    OBSTACLE_GROUPS,
    OBSTACLE_SILENCE,
    OBSTACLE_CHANGE,
    OBSTACLE_DOUBT,
    OBSTACLES,
};

struct power_replica {
    /* Here `leads` also means that a leader was heard lately, and `is_unfit` that the replica may
     * have lost more than a power loss takes. */
    struct loss_replica state;
    /* A fetched partition has all entries up to this one, which the log may lack.  Both are 0 if no
     * partition is ahead. */
    uint64_t ahead_index, ahead_term;
    /* The vote that the asking node wants is durable. */
    bool has_voted;
};

struct power_report {
    /* The asking node fills these two in from its list of members. */
    uint64_t node, incarnation;
    uint64_t epoch;
    /* The reporting node sees this obstacle without looking at others. */
    enum power_obstacle obstacle;
    struct power_replica replicas[POWER_GROUPS];
};

/* u64 epoch, u8 obstacle, and for each group u64 ahead index, u64 ahead term, u8 whether it has
 * voted, and the replica as in quorum_loss_plan.h. */
void power_report_write(const struct power_report *report, struct buffer *out);
/* The bytes are untrusted. */
MUST_USE bool power_report_read(struct slice bytes, struct power_report *out);

struct power_plan {
    enum power_obstacle obstacle;
    /* The obstacle was found at this node. */
    uint64_t node;
    struct power_group_plan {
        /* This node is to lead.  It is 0 if there is an obstacle, or the group needs no help. */
        uint64_t candidate;
        /* No node knows of a higher term. */
        uint64_t term;
        bool have_all_voted;
    } groups[POWER_GROUPS];
};

/* There is a report of every member.  Their order does not affect the choice of a candidate. */
struct power_plan power_plan_make(const struct power_report *reports, uint32_t count);
const char *power_obstacle_text(enum power_obstacle obstacle);
