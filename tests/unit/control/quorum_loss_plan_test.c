/*
 * quorum_loss_plan_test.c — what is said of a group whose voters were the nodes 1 and 2, when 1 is
 * lost.  Node 3 never held it.
 */
#include "control/recovery/quorum_loss_plan.h"

#include "cluster/raft/confchange.h"
#include "test.h"

static enum loss_outcome outcome_with(struct loss_replica second, uint32_t voters_wanted)
{
    CHECK(raft_config_add(&second.config, 1, 1, RAFT_VOTER));
    CHECK(raft_config_add(&second.config, 2, 1, RAFT_VOTER));
    struct loss_survivor survivors[] = {
        { .node = 3, .incarnation = 1 },
        { .node = 2, .incarnation = 1, .replica = second },
    };
    struct loss_replica order;
    uint32_t best = 0;
    return loss_plan(survivors, 2, voters_wanted, &best, &order);
}

TEST(the_lost_one_may_have_become_the_only_voter)
{
    struct loss_replica second = { .term = 1, .last_term = 1, .last_index = 9 };
    CHECK_EQ(outcome_with(second, /* voters_wanted= */ 2), LOSS_COMPLETE);
    CHECK_EQ(outcome_with(second, /* voters_wanted= */ 1), LOSS_INCOMPLETE);
}

TEST(what_an_unfit_survivor_holds_does_not_begin_empty)
{
    struct loss_replica second = { .is_unfit = true, .term = 1, .last_term = 1, .last_index = 9 };
    CHECK_EQ(outcome_with(second, /* voters_wanted= */ 2), LOSS_STUCK);
    second.last_term = second.last_index = 0;
    CHECK_EQ(outcome_with(second, /* voters_wanted= */ 2), LOSS_EMPTY);
}

TEST_MAIN
