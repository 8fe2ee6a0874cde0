/*
 * readiness_rule_test.c — which replicas keep a node from being ready, and which do not.
 */
#include "control/status/readiness_rule.h"

#include "test.h"

enum { ELECTION_MS = 1000, LONG_MS = 60000 };

static const struct node_facts joined = { STAGE_JOINED, false, ELECTION_MS };
static const struct node_facts restarted = { STAGE_RESTARTED, false, ELECTION_MS };
static const struct node_facts ready = { STAGE_ESTABLISHED, true, ELECTION_MS };

static const struct replica_facts voter = { .should_hold = true,
                                            .should_vote = true,
                                            .is_member = true,
                                            .votes = true,
                                            .is_promoted = true,
                                            .is_current = true,
                                            .has_leader = true,
                                            .hears_leader = true };

static struct replica_facts leaderless(uint64_t for_ms)
{
    struct replica_facts facts = voter;
    facts.is_current = facts.has_leader = facts.hears_leader = false;
    facts.leaderless_ms = facts.unsure_ms = for_ms;
    return facts;
}

/* Of a node with 16 partitions: `width` in a group with these facts, the rest in a sound one. */
static enum readiness_verdict verdict(const struct node_facts *node, struct replica_facts facts,
                                      uint32_t width)
{
    struct readiness_tally tally = { .partitions = 0 };
    (void)readiness_count(&tally, node, &facts, width);
    (void)readiness_count(&tally, node, &voter, 16 - width);
    return readiness_judge(&tally);
}

TEST(a_newcomer_is_ready_when_its_promotion_is_complete)
{
    struct replica_facts facts = voter;
    CHECK_EQ(verdict(&joined, facts, 1), VERDICT_READY);
    facts.is_promoted = false;
    CHECK_EQ(verdict(&joined, facts, 1), VERDICT_NO_VOTE);
    facts.votes = false;
    CHECK_EQ(verdict(&joined, facts, 1), VERDICT_NO_VOTE);
    facts.should_vote = false; /* the second of two nodes */
    CHECK_EQ(verdict(&joined, facts, 1), VERDICT_READY);
    facts.is_current = false;
    CHECK_EQ(verdict(&joined, facts, 1), VERDICT_BEHIND);
}

TEST(a_move_keeps_a_restarted_node_only_if_the_group_is_short_of_it)
{
    struct replica_facts facts = voter;
    facts.votes = facts.is_promoted = facts.is_current = false;
    facts.is_incomplete = true;
    CHECK_EQ(verdict(&restarted, facts, 1), VERDICT_READY);
    facts.is_missed = true;
    CHECK_EQ(verdict(&restarted, facts, 1), VERDICT_NO_VOTE);
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_READY);
}

TEST(a_voter_that_lags_gets_a_grace_only_while_its_node_is_ready)
{
    struct replica_facts facts = voter;
    facts.is_current = false;
    CHECK_EQ(verdict(&restarted, facts, 1), VERDICT_BEHIND);
    facts.unsure_ms = ELECTION_MS + READINESS_GRACE_MS - 1;
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_READY);
    facts.unsure_ms++;
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_BEHIND);
    facts.should_hold = facts.should_vote = false; /* it drains, and still votes */
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_BEHIND);
}

TEST(groups_that_are_down_leave_it_ready_while_most_keys_are_served)
{
    CHECK_EQ(verdict(&ready, leaderless(ELECTION_MS - 1), 16), VERDICT_READY);
    CHECK_EQ(verdict(&ready, leaderless(LONG_MS), 7), VERDICT_READY);
    CHECK_EQ(verdict(&ready, leaderless(LONG_MS), 8), VERDICT_NO_MAJORITY);
    CHECK_EQ(verdict(&restarted, leaderless(0), 16), VERDICT_NO_MAJORITY);
    CHECK_EQ(verdict(&restarted, leaderless(0), 7), VERDICT_CUT_OFF);
    CHECK_EQ(verdict(&restarted, leaderless(LONG_MS), 7), VERDICT_READY);
}

TEST(the_node_that_a_group_lacks_is_never_ready)
{
    struct replica_facts facts = leaderless(LONG_MS);
    facts.is_incomplete = true;
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_BEHIND);

    facts = leaderless(LONG_MS); /* its predecessor is the voter */
    facts.is_promoted = false;
    facts.is_missed = true;
    CHECK_EQ(verdict(&restarted, facts, 1), VERDICT_NO_VOTE);

    facts = leaderless(LONG_MS); /* the others go on without it */
    facts.has_leader = true;
    CHECK_EQ(verdict(&ready, facts, 1), VERDICT_CUT_OFF);
}

TEST_MAIN
