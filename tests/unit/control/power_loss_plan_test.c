/*
 * power_loss_plan_test.c — reports as bytes, and the cases of the plan that scenes hardly reach.
 */
#include "control/recovery/power_loss_plan.h"

#include "cluster/raft/confchange.h"

#include "../test.h"

enum { NODES = 3 };

/* All three have lost power.  Node 3 has the longest logs. */
static void reports_fill(struct power_report reports[NODES])
{
    struct power_replica replica = { .state = { .is_suspect = true, .term = 5, .last_term = 5 } };
    for (uint64_t node = 1; node <= NODES; node++) {
        CHECK(raft_config_add(&replica.state.config, node, node, RAFT_VOTER));
    }
    for (uint64_t node = 1; node <= NODES; node++) {
        replica.state.last_index = 10 * node;
        reports[node - 1] = (struct power_report){ node, node, .replicas = { replica, replica } };
    }
}

TEST(a_later_term_beats_a_longer_log_and_every_vote_is_needed)
{
    struct power_report reports[NODES];
    reports_fill(reports);
    reports[0].replicas[POWER_DATA].state.last_term = 6;
    reports[1].replicas[POWER_DATA].state.term = 9;
    for (uint32_t i = 0; i < NODES; i++) {
        reports[i].replicas[POWER_DATA].has_voted = true;
        struct power_plan plan = power_plan_make(reports, NODES);
        CHECK_EQ(plan.groups[POWER_DATA].candidate, 1);
        CHECK_EQ(plan.groups[POWER_DATA].term, 9);
        CHECK_EQ(plan.groups[POWER_DATA].have_all_voted, i + 1 == NODES);
        CHECK_EQ(plan.groups[POWER_META].candidate, 3);
    }
}

TEST(a_group_with_a_leader_or_a_trusted_majority_is_left_alone)
{
    struct power_report reports[NODES];
    reports_fill(reports);
    reports[0].replicas[POWER_META].state.leads = true;
    reports[0].replicas[POWER_DATA].state.is_suspect = false;
    reports[1].replicas[POWER_DATA].state.is_suspect = false;
    struct power_plan plan = power_plan_make(reports, NODES);
    CHECK_EQ(plan.groups[POWER_DATA].candidate + plan.groups[POWER_META].candidate, 0);
    CHECK_EQ(plan.obstacle, OBSTACLE_NONE);
}

TEST(a_partition_that_is_ahead_of_the_best_log_stops_both_groups)
{
    struct power_report reports[NODES];
    reports_fill(reports);
    reports[0].replicas[POWER_DATA].ahead_index = 30;
    CHECK_EQ(power_plan_make(reports, NODES).obstacle, OBSTACLE_NONE);
    reports[0].replicas[POWER_DATA].ahead_index = 31;
    struct power_plan plan = power_plan_make(reports, NODES);
    CHECK_EQ(plan.obstacle, OBSTACLE_DOUBT);
    CHECK_EQ(plan.node, 1);
    CHECK_EQ(plan.groups[POWER_META].candidate, 0);
    reports[0].replicas[POWER_DATA].ahead_index = 30;
    reports[0].replicas[POWER_DATA].ahead_term = 6;
    CHECK_EQ(power_plan_make(reports, NODES).obstacle, OBSTACLE_DOUBT);
}

TEST(other_disks_and_other_configurations_are_obstacles)
{
    struct power_report reports[NODES];
    reports_fill(reports);
    reports[1].incarnation = 7;
    CHECK_EQ(power_plan_make(reports, NODES).obstacle, OBSTACLE_DOUBT);
    reports_fill(reports);
    reports[1].replicas[POWER_DATA].state.config.members[0].roles = RAFT_LEARNER;
    CHECK_EQ(power_plan_make(reports, NODES).obstacle, OBSTACLE_CHANGE);
}

TEST(only_a_whole_report_is_read)
{
    struct power_report reports[NODES], read;
    struct buffer bytes = { 0 };
    reports_fill(reports);
    reports[2].replicas[POWER_META].ahead_index = 17;
    power_report_write(&reports[2], &bytes);
    CHECK(power_report_read(buffer_slice(&bytes), &read));
    CHECK_EQ(read.replicas[POWER_META].ahead_index, 17);
    CHECK_EQ(read.replicas[POWER_META].state.last_index, 30);
    buffer_append_byte(&bytes, 0);
    for (size_t size = 0; size <= bytes.size; size++) {
        CHECK_EQ(power_report_read(slice_make(bytes.data, size), &read), size + 1 == bytes.size);
    }
    bytes.data[8] = OBSTACLES;
    CHECK(!power_report_read(slice_make(bytes.data, bytes.size - 1), &read));
    buffer_free(&bytes);
}

TEST_MAIN
