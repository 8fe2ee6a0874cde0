/*
 * move_states_test.c — the planner takes only legal steps, and illegal ones are recognised.
 */
#include "control/moves/move_states.h"

#include "test.h"

/* A node has one of three roles, is to have one of three, and may be alive and ready. */
enum { KINDS = 3 * 3 * 2 * 2, NODES = 4 };

static struct migration_node node_of(uint32_t number, uint32_t kind)
{
    return (struct migration_node){
        .node = number,
        .incarnation = number,
        .holds = kind % 3 > 0,
        .votes = kind % 3 > 1,
        .should_hold = kind / 3 % 3 > 0,
        .should_vote = kind / 3 % 3 > 1,
        .is_alive = kind / 9 % 2 == 0,
        .is_ready = kind / 18 == 0,
    };
}

TEST(every_plan_for_four_replicas_is_legal)
{
    struct migration migration = { .count = NODES, .leader = 1 };
    struct migration_budget budget = { 0 };
    struct migration_step step;
    for (uint32_t all = 0; all < 2 * 3 * KINDS * KINDS * KINDS; all++) {
        migration.nodes[0] = node_of(1, 2 + 3 * (all / 2 % 3)); /* The leader is a sound voter. */
        for (uint32_t i = 1, left = all / 6; i < NODES; i++, left /= KINDS) {
            migration.nodes[i] = node_of(i + 1, left % KINDS);
        }
        migration.nodes[NODES - 1].node -= all % 2; /* It is a new disk of the node before it. */
        budget.bytes = budget.count = 0;
        migration_next(&migration, &budget, &step);
        CHECK(move_step_is_legal(&migration, &step));
    }
}

/* Each text has a letter for each node.  Roles are a(bsent), l(earner) and v(oter), and health is
 * s(ound), d(ead) or b(ehind). */
static bool is_legal(const char *from, const char *to, const char *goal, const char *health,
                     enum migration_phase phase)
{
    struct migration migration = { .count = (uint32_t)strlen(from), .leader = 1 };
    struct migration_step step = { .action = MIGRATION_CHANGE, .phase = phase };
    for (uint32_t i = 0; i < migration.count; i++) {
        migration.nodes[i] = (struct migration_node){
            .node = i + 1,
            .holds = from[i] != 'a',
            .votes = from[i] == 'v',
            .should_hold = goal[i] != 'a',
            .should_vote = goal[i] == 'v',
            .is_alive = health[i] != 'd',
            .is_ready = health[i] != 'b',
        };
        if (to[i] != 'a') {
            step.next[step.count].node = i + 1;
            step.next[step.count++].votes = to[i] == 'v';
        }
    }
    return move_step_is_legal(&migration, &step);
}

TEST(only_a_wanted_node_that_is_alive_learns)
{
    CHECK(is_legal("vvva", "vvvl", "vvav", "sssb", MIGRATION_COPYING));
    CHECK(!is_legal("vvva", "vvvl", "vvav", "sssd", MIGRATION_COPYING));
    CHECK(!is_legal("vvva", "vvvl", "vvva", "ssss", MIGRATION_COPYING));
}

TEST(only_a_learner_that_has_caught_up_gets_a_vote)
{
    CHECK(is_legal("vvvl", "vvav", "vvav", "ssss", MIGRATION_SWITCHING));
    CHECK(!is_legal("vvvl", "vvav", "vvav", "sssb", MIGRATION_SWITCHING));
    CHECK(!is_legal("vvva", "vvav", "vvav", "ssss", MIGRATION_SWITCHING));
    CHECK(!is_legal("vvvl", "vvav", "vvav", "ssss", MIGRATION_COPYING));
}

TEST(a_voter_stays_if_it_is_wanted_or_needed)
{
    CHECK(is_legal("vvv", "vva", "vva", "ssd", MIGRATION_LEAVING));
    CHECK(!is_legal("vvv", "vva", "vvv", "ssd", MIGRATION_LEAVING));
    CHECK(!is_legal("vvv", "vva", "vva", "sds", MIGRATION_LEAVING));
}

TEST_MAIN
