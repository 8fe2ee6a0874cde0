/*
 * learner_repair_test.c — replicas that do not vote: ALL asks them, and they are compared and
 * mended.
 *
 * Below cluster version 0.9 one of two nodes is a learner for good.  Some scenes are also played
 * with two voters.  The judge is what the client has written.
 */
#include "support/filled_cluster.h"

#include "base/prng.h"
#include "partition/snapshot/snapshot_transfer.h"

static bool names(const char *answer, const char *error, const struct machine *machine)
{
    return begins(answer, error) && strstr(answer, sim_node_name(machine->node)) != NULL;
}

static void repair_from(const struct several *nodes, const struct machine *right)
{
    (void)ASK(nodes->leader, "REPAIR", nodes->partition_text, "FROM", sim_node_name(right->node));
    wait_ms(nodes, 2000);
}

static struct several two(uint64_t seed, bool do_both_vote)
{
    return fill(do_both_vote ? several_new(seed, 2) : voter_and_learner(seed));
}

/* ── ALL ─────────────────────────────────────────────────────────────────────────────────────── */

TEST(all_names_a_learner_that_is_silent_or_differs)
{
    struct several nodes = fill(voter_and_learner(1));
    cut_off(&nodes, nodes.first);
    CHECK(names(ASK(nodes.leader, "GET", "k", "ALL"), "-NOQUORUM", nodes.first));
    CHECK(begins(ASK(nodes.leader, "GET", "k", "QUORUM"), RIGHT));
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 10000);
    put_off_comparing(&nodes);
    flip(&nodes, nodes.first, "k");
    CHECK(names(ASK(nodes.leader, "GET", "k", "ALL"), "-CLUSTERDOWN", nodes.first));
    wait_ms(&nodes, 1000);
    end_all_right(&nodes);
}

TEST(all_waits_until_the_learner_has_applied_the_write)
{
    struct several nodes = fill(voter_and_learner(2));
    verify_on(nodes.leader)->next_ms = UINT64_MAX; /* comparing would end the halt */
    wait_ms(&nodes, 100);
    halt_followers(&nodes, true);
    CHECK(begins(ASK(nodes.leader, "SET", "{k}new", "right"), "+OK"));
    CHECK(begins(ASK(nodes.leader, "GET", "{k}new", "ALL"), "-NOQUORUM"));
    halt_followers(&nodes, false);
    CHECK(begins(ASK(nodes.leader, "GET", "{k}new", "ALL"), RIGHT));
    several_free(&nodes);
}

/* So reads at ALL go on while partitions move. */
TEST(all_leaves_out_a_learner_that_is_getting_its_copy)
{
    struct several nodes = fill(voter_and_learner(3));
    snapshot_transfers_set_rate(nodes.leader->minidb->cluster.transfers, 1 << 20);
    copy_to_laggards(nodes.leader->minidb->shard.consensus);
    cut_off(&nodes, nodes.first);
    CHECK(begins(ASK(nodes.leader, "SETRANGE", "{k}large", "4000000", "x"), ":"));
    for (uint32_t i = 0; i < 100; i++) {
        CHECK(begins(ASK(nodes.leader, "INCR", "{k}n"), ":"));
    }
    wait_ms(&nodes, 5000);
    sim_net_heal(nodes.world);
    for (uint32_t i = 0; i < 2000 && !replica_on(&nodes, nodes.first)->is_fetching; i++) {
        wait_ms(&nodes, 10);
    }
    wait_ms(&nodes, 1000);
    CHECK(begins(ASK(nodes.leader, "GET", "{k}n", "ALL"), "$3\r\n100"));
    CHECK(replica_on(&nodes, nodes.first)->is_fetching);
    several_free(&nodes);
}

/* ── beside one voter ────────────────────────────────────────────────────────────────────────── */

/* Its seal says which of the two is wrong.  A leader has nobody to hand over to. */
TEST(either_of_two_is_mended_by_the_other)
{
    for (uint64_t seed = 4; seed < 6; seed++) {
        struct several nodes = fill(voter_and_learner(seed));
        struct machine *wrong = seed == 4 ? nodes.first : nodes.leader;
        flip(&nodes, wrong, "k");
        wait_ms(&nodes, 8000);
        CHECK_EQ(verify_stats(verify_on(wrong)).keys_fetched, 1);
        CHECK_EQ(verify_stats(verify_on(nodes.leader)).keys_wrong, 1);
        CHECK_EQ(verify_stats(verify_on(nodes.leader)).keys_mended, 1);
        end_all_right(&nodes);
    }
}

/* Once is enough only if both stand at the same index. */
TEST(a_leader_is_mended_while_it_takes_writes)
{
    struct several nodes = fill(voter_and_learner(6));
    struct slice request = slice_from("INCR {k}n\r\n");
    CHECK(begins(ASK(nodes.leader, "SETRANGE", "{k}large", "3000000", "x"), ":"));
    for (uint32_t i = 0; i < 3000; i++) {
        CHECK_EQ(sim_client_send(nodes.leader->client, request), request.size);
        pass(nodes.leader, SECOND / 10000, /* until_answer= */ false);
        if (i == 1000) {
            flip(&nodes, nodes.leader, "{k}large");
            verify_suspect(verify_on(nodes.leader), nodes.partition);
        }
    }
    pass(nodes.leader, 2 * SECOND, /* until_answer= */ false);
    CHECK_EQ(verify_stats(verify_on(nodes.leader)).keys_fetched, 1);
    CHECK(begins(ASK(nodes.first, "GET", "{k}n", "ALL"), "$4\r\n3000"));
    CHECK(begins(ASK(nodes.first, "BITCOUNT", "{k}large"), ":4\r\n"));
    end_all_right(&nodes);
}

/* It cannot confirm the voter then, and need not: it must not take the partition down. */
TEST(a_learner_that_wrote_on_its_damage_disputes_nothing)
{
    struct several nodes = fill(voter_and_learner(7));
    CHECK(begins(ASK(nodes.leader, "SET", "k", "ri"), "+OK"));
    put_off_comparing(&nodes);
    flip(&nodes, nodes.first, "k");
    CHECK(begins(ASK(nodes.leader, "APPEND", "k", "ght"), ":5"));
    wait_ms(&nodes, 2000);
    end_all_right(&nodes);
}

/* The voter is a majority, and would wipe out the only good copy. */
TEST(one_against_one_waits_for_an_operator)
{
    for (uint64_t seed = 8; seed < 12; seed++) {
        struct several nodes = two(seed, /* do_both_vote= */ seed >= 10);
        struct machine *right = seed % 2 == 0 ? nodes.first : nodes.leader;
        drop(&nodes, seed % 2 == 0 ? nodes.leader : nodes.first, "k");
        wait_ms(&nodes, 10000);
        CHECK(holds(&nodes, right, "k"));
        CHECK(begins(ASK(nodes.leader, "GET", "k", "STRONG"), "-CLUSTERDOWN"));
        repair_from(&nodes, right);
        end_all_right(&nodes);
    }
}

TEST(a_dispute_does_not_end_because_the_learner_is_gone)
{
    struct several nodes = fill(voter_and_learner(10));
    drop(&nodes, nodes.first, "k");
    wait_ms(&nodes, 10000);
    cut_off(&nodes, nodes.first);
    wait_ms(&nodes, 20000);
    CHECK(begins(ASK(nodes.leader, "GET", "k", "STRONG"), "-CLUSTERDOWN"));
    repair_from(&nodes, nodes.leader);
    CHECK(begins(ASK(nodes.leader, "GET", "k", "STRONG"), RIGHT));
    several_free(&nodes);
}

TEST(nor_because_the_learner_finds_other_damage_beside_it)
{
    struct several nodes = fill(voter_and_learner(15));
    char key[24];
    key_name(&nodes, /* is_beside= */ true, 0, key);
    CHECK(begins(ASK(nodes.leader, "SET", key, "right"), "+OK"));
    drop(&nodes, nodes.leader, "k");
    wait_ms(&nodes, 10000);
    flip(&nodes, nodes.first, key);
    wait_ms(&nodes, 10000);
    CHECK(holds(&nodes, nodes.first, "k"));
    several_free(&nodes);
}

TEST(nor_because_the_voter_is_drained)
{
    for (uint32_t voters = 1; voters <= 2; voters++) {
        struct several nodes = two(16, /* do_both_vote= */ voters == 2);
        drop(&nodes, nodes.first, "k");
        wait_ms(&nodes, 10000);
        CHECK(begins(ASK(nodes.leader, "CLUSTER", "DRAIN", sim_node_name(nodes.leader->node)),
                     "+OK"));
        wait_ms(&nodes, 20000);
        CHECK(holds(&nodes, nodes.leader, "k"));
        CHECK(begins(ASK(nodes.first, "GET", "k", "STRONG"), "-CLUSTERDOWN"));
        several_free(&nodes);
    }
}

static struct several damaged_and_alone(uint64_t seed)
{
    struct several nodes = fill(voter_and_learner(seed));
    cut_off(&nodes, nodes.first);
    flip(&nodes, nodes.leader, "k");
    wait_ms(&nodes, 20000);
    CHECK(begins(ASK(nodes.leader, "GET", "{k}other", "STRONG"), "-CLUSTERDOWN"));
    return nodes;
}

TEST(a_voter_alone_serves_again_when_its_damage_is_overwritten)
{
    struct several nodes = damaged_and_alone(17);
    (void)ASK(nodes.leader, "SET", "k", "right");
    wait_ms(&nodes, 20000);
    CHECK(begins(ASK(nodes.leader, "GET", "k", "STRONG"), RIGHT));
    several_free(&nodes);
}

/* The operator trusts a learner that cannot send all that it is asked for. */
TEST(a_leader_does_not_halt_for_what_does_not_come)
{
    struct several nodes = fill(voter_and_learner(18));
    char key[24], line[48];
    key_name(&nodes, /* is_beside= */ true, 0, key);
    CHECK(begins(ASK(nodes.leader, "SET", key, "right"), "+OK"));
    wait_ms(&nodes, 1000);
    flip(&nodes, nodes.leader, "k");
    flip(&nodes, nodes.first, key);
    wait_ms(&nodes, 10000);
    int size = snprintf(line, sizeof(line), "REPAIR %u FROM node2\r\n", nodes.partition);
    CHECK_EQ(sim_client_send(nodes.first->client, slice_make(line, (size_t)size)), size);
    uint64_t began_ns = sim_world_now_ns(nodes.world);
    for (uint32_t i = 0; i < 100; i++) {
        CHECK(begins(ASK(nodes.leader, "INCR", "{k}n"), ":"));
        wait_ms(&nodes, 10);
    }
    CHECK(sim_world_now_ns(nodes.world) - began_ns < 2 * SECOND);

    stop(nodes.leader); /* its files are right */
    start(nodes.leader);
    pass(nodes.first, 20 * SECOND, /* until_answer= */ false); /* it takes the answer to REPAIR */
    CHECK(begins(ASK(nodes.leader, "GET", key, "ALL"), RIGHT));
    end_all_right(&nodes);
}

TEST(a_damaged_voter_is_mended_when_the_learner_is_back)
{
    struct several nodes = damaged_and_alone(11);
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 10000);
    end_all_right(&nodes);
}

TEST(quorum_at_a_learner_does_not_take_the_voters_word_against_its_own)
{
    struct several nodes = fill(voter_and_learner(12));
    put_off_comparing(&nodes);
    drop(&nodes, nodes.leader, "k");
    CHECK(begins(ASK(nodes.first, "GET", "k", "QUORUM"), "-CLUSTERDOWN"));
    several_free(&nodes);
}

/* Memory of one of the two goes bad at a time, while their link comes and goes and keys are read
 * and written.  A reply is an error or right, and in the end all are right. */
TEST(two_nodes_mend_each_other_whatever_the_network_does)
{
    static const char *const levels[] = { "ANY", "STRONG", "QUORUM", "ALL" };
    for (uint64_t seed = 100; seed < 104; seed++) {
        struct several nodes = fill(voter_and_learner(seed));
        struct prng prng;
        prng_init(&prng, seed);
        for (uint32_t harm = 0; harm < 10; harm++) {
            struct machine *wrong = nodes.machines[prng_below(&prng, 2)];
            flip(&nodes, wrong, "k");
            for (uint32_t i = 0; i < 8; i++) {
                struct machine *machine = nodes.machines[prng_below(&prng, 2)];
                const char *answer = ASK(machine, "GET", "k", levels[prng_below(&prng, 4)]);
                CHECK(answer[0] == '-' || begins(answer, RIGHT));
                pass(machine, prng_below(&prng, SECOND / 1000), /* until_answer= */ false);
                if (prng_chance(&prng, 1, 4)) {
                    sim_net_clog(nodes.world, machine->node,
                                 (machine == nodes.leader ? nodes.first : nodes.leader)->node,
                                 prng_below(&prng, 3 * SECOND));
                }
                CHECK(begins(ASK(nodes.leader, "INCR", "{k}n"), ":"));
            }
            wait_ms(&nodes, 10000);
            CHECK(begins(ASK(wrong, "GET", "k", "ALL"), RIGHT));
        }
        CHECK(begins(ASK(nodes.first, "GET", "{k}n", "ALL"), "$2\r\n80"));
        end_all_right(&nodes);
    }
}

TEST(either_of_two_voters_is_mended_by_the_other)
{
    for (uint64_t seed = 4; seed < 6; seed++) {
        struct several nodes = filled(seed, 2);
        flip(&nodes, seed == 4 ? nodes.first : nodes.leader, "k");
        wait_ms(&nodes, 8000);
        end_all_right(&nodes);
    }
}

/* ── beside three ────────────────────────────────────────────────────────────────────────────── */

/* The outsider learns, as in a move that does not go on. */
static struct several with_learner(uint64_t seed)
{
    struct several nodes = filled(seed, 4);
    struct replica *replica = replica_on(&nodes, nodes.leader);
    const struct consensus_options *learner = &nodes.outsider->minidb->shard.consensus->options;
    struct raft_config next = *raft_config(replica->raft, &(uint64_t){ 0 });
    CHECK(raft_config_add(&next, learner->node, learner->incarnation, RAFT_LEARNER));
    nodes.leader->minidb->cluster.are_moves_held = true;
    CHECK_EQ(consensus_change(nodes.leader->minidb->shard.consensus, replica, &next), RAFT_OK);
    wait_ms(&nodes, 5000);
    CHECK(holds(&nodes, nodes.outsider, "k"));
    return nodes;
}

TEST(a_learner_is_mended_before_it_votes)
{
    struct several nodes = with_learner(13);
    put_off_comparing(&nodes);
    drop(&nodes, nodes.outsider, "k");
    CHECK(names(ASK(nodes.first, "GET", "k", "ALL"), "-CLUSTERDOWN", nodes.outsider));
    wait_ms(&nodes, 1000);
    end_all_right(&nodes);
}

/* It may be a copy of the wrong one. */
TEST(a_learner_helps_nobody_to_a_majority)
{
    struct several nodes = with_learner(14);
    cut_off(&nodes, nodes.second);
    drop(&nodes, nodes.leader, "k");
    drop(&nodes, nodes.outsider, "k");
    wait_ms(&nodes, 10000);
    CHECK(holds(&nodes, nodes.first, "k"));
    CHECK(begins(ASK(nodes.first, "GET", "k", "STRONG"), "-CLUSTERDOWN"));
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 10000);
    CHECK(holds(&nodes, nodes.leader, "k") && holds(&nodes, nodes.first, "k"));
    several_free(&nodes);
}

TEST_MAIN
