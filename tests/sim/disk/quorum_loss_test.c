/*
 * quorum_loss_test.c — disks are lost that a majority rested on, and CLUSTER RECOVER goes on with
 * what is left.  The judge is which keys can be read afterwards.
 */
#include "support/small_cluster.h"

#include "control/membership/roster_step.h"
#include "control/moves/rebalance.h"
#include "meta/roster.h"

enum { KEYS = 100 };

static const char seeds[] = "10.0.0.1:8001,10.0.0.2:8001,10.0.0.3:8001,10.0.0.4:8001";

static const char *key_of(uint32_t i, char key[16])
{
    (void)snprintf(key, 16, "k%u", i);
    return key;
}

static void write_keys(struct machine *machine, const char *value)
{
    char key[16];
    for (uint32_t i = 0; i < KEYS; i++) {
        CHECK(begins(ASK(machine, "SET", key_of(i, key), value), "+OK"));
    }
}

static void check_keys(struct machine *machine, const char *answer)
{
    char key[16];
    for (uint32_t i = 0; i < KEYS; i++) {
        CHECK(begins(ASK(machine, "GET", key_of(i, key)), answer));
    }
}

static struct several filled(uint64_t seed, uint32_t count, const char *factor)
{
    struct several nodes =
        several_with(seed, count, (const char *const[]){ "replication-factor", factor, NULL });
    write_keys(nodes.machines[0], "a");
    wait_ms(&nodes, 100);
    return nodes;
}

static struct several filled_with_learner(uint64_t seed)
{
    struct several nodes = voter_and_learner(seed);
    write_keys(nodes.machines[0], "a");
    wait_ms(&nodes, 100);
    return nodes;
}

static const char *name_of(const struct machine *machine)
{
    return sim_node_name(machine->node);
}

static struct replica *meta_on(const struct machine *machine)
{
    return consensus_replica(machine->minidb->shard.consensus, GROUP_META);
}

static void lose(const struct several *nodes, const struct machine *machine)
{
    sim_node_crash(machine->node, /* power_loss= */ true);
    wait_ms(nodes, 5000);
}

static void restart(const struct several *nodes, struct machine *machine, bool is_wiped)
{
    stop(machine);
    if (is_wiped) {
        sim_disk_wipe(machine->node);
        option(machine, "seed", seeds);
    }
    start(machine);
    wait_ms(nodes, 15000);
}

/* Every partition is where it belongs, and all of it outlasts a restart of everybody. */
static void end_whole(const struct several *nodes, struct machine *asked)
{
    struct host_moves sum;
    wait_ms(nodes, 15000);
    rebalance_sum(&asked->minidb->cluster, &sum);
    CHECK_EQ(sum.running + sum.waiting, 0);
    write_keys(asked, "z");
    for (uint32_t i = 0; i < nodes->count; i++) {
        if (sim_node_is_up(nodes->machines[i]->node)) {
            restart(nodes, nodes->machines[i], /* is_wiped= */ false);
        }
    }
    check_keys(asked, "$1\r\nz");
    several_free(nodes);
}

static const char nothing_missing[] = "$10\r\nincomplete\r\n*0\r\n$5\r\nempty\r\n*0\r\n";

/* Each node in turn: two of them vote in the meta group. */
TEST(of_two_replicas_one_has_everything)
{
    for (uint32_t round = 0; round < 6; round++) {
        struct several nodes = filled(round, 3, "2");
        struct machine *lost = nodes.machines[round % 3];
        struct machine *asked = nodes.machines[(round + 1) % 3];
        uint64_t incarnation = lost->minidb->cluster.meta.incarnation;
        bool is_back_first = round >= 3;
        lose(&nodes, lost);
        if (is_back_first) {
            restart(&nodes, lost, /* is_wiped= */ true);
        }
        CHECK(begins(ASK(asked, "DBSIZE"), "-"));
        CHECK(strstr(ASK(asked, "CLUSTER", "RECOVER", name_of(lost)), nothing_missing) != NULL);
        check_keys(asked, "$1\r\na");
        CHECK(members_is_gone(&asked->minidb->cluster.members, members_number(name_of(lost)),
                              incarnation));
        if (!is_back_first) {
            restart(&nodes, lost, /* is_wiped= */ true);
        }
        end_whole(&nodes, asked);
    }
}

TEST(the_copy_that_has_most_goes_on)
{
    for (uint32_t behind = 0; behind < 2; behind++) {
        struct several nodes = filled(behind, 4, "4");
        cut_off(&nodes, nodes.machines[behind]);
        wait_ms(&nodes, 5000);
        write_keys(nodes.machines[3], "b");
        lose(&nodes, nodes.machines[2]);
        lose(&nodes, nodes.machines[3]);
        sim_net_heal(nodes.world);
        wait_ms(&nodes, 10000);
        CHECK(begins(ASK(nodes.machines[behind], "CLUSTER", "RECOVER", "node3", "node4"), "*6"));
        check_keys(nodes.machines[behind], "$1\r\nb");
        restart(&nodes, nodes.machines[2], /* is_wiped= */ true);
        restart(&nodes, nodes.machines[3], /* is_wiped= */ true);
        end_whole(&nodes, nodes.machines[0]);
    }
}

TEST(the_last_of_three_says_that_writes_may_be_missing)
{
    struct several nodes = filled(1, 3, "3");
    lose(&nodes, nodes.machines[0]);
    lose(&nodes, nodes.machines[1]);
    CHECK(begins(ASK(nodes.machines[2], "CLUSTER", "RECOVER", "node1", "node2"),
                 "*6\r\n$8\r\ncomplete\r\n:0\r\n$10\r\nincomplete\r\n*16\r\n:0\r\n:1\r\n"));
    check_keys(nodes.machines[2], "$1\r\na");
    restart(&nodes, nodes.machines[0], /* is_wiped= */ true);
    restart(&nodes, nodes.machines[1], /* is_wiped= */ true);
    end_whole(&nodes, nodes.machines[2]);
}

TEST(the_learner_of_two_nodes_goes_on)
{
    struct several nodes = filled_with_learner(2);
    lose(&nodes, nodes.machines[0]);
    CHECK(begins(ASK(nodes.machines[1], "CLUSTER", "RECOVER", "node1"), "*6"));
    check_keys(nodes.machines[1], "$1\r\na");
    restart(&nodes, nodes.machines[0], /* is_wiped= */ true);
    end_whole(&nodes, nodes.machines[1]);
}

TEST(what_nobody_has_begins_empty_and_is_named)
{
    for (uint32_t at = 0; at < 4; at++) {
        struct several nodes = filled(at, 4, "1");
        struct machine *asked = nodes.machines[(at + 1) % 4];
        lose(&nodes, nodes.machines[at]);
        char *named = strdup(ASK(asked, "CLUSTER", "RECOVER", name_of(nodes.machines[at])));
        const char *empty = strstr(named, "empty");
        CHECK(empty != NULL);
        for (uint32_t i = 0; empty != NULL && i < KEYS; i++) {
            char key[16], line[16];
            (void)snprintf(
                line, sizeof(line), ":%u\r",
                keyspace_partition(&asked->minidb->shard.keyspace, slice_from(key_of(i, key))));
            CHECK_EQ(number_of(ASK(asked, "EXISTS", key)), strstr(empty, line) == NULL);
        }
        free(named);
        end_whole(&nodes, asked);
    }
}

/* The partitions go on, but the leader of the list is too far behind to give the disk up. */
TEST(sent_again_it_gives_the_disk_up)
{
    struct several nodes = filled(5, 3, "1");
    uint32_t at = 0;
    while (at < 2 && !replica_is_leader(meta_on(nodes.machines[at]))) {
        at++;
    }
    struct machine *asked = nodes.machines[at];
    struct machine *lost = nodes.machines[(at + 1) % 3];
    struct replica *meta = meta_on(asked);
    uint64_t incarnation = lost->minidb->cluster.meta.incarnation;
    lose(&nodes, lost);
    meta->halt_index = meta->applied;
    struct roster_change unapplied = { .change = MEMBER_SETTING,
                                       .settings_count = 1,
                                       .settings = { { SETTING_DOWN_REPLACE_AFTER, 900 } } };
    CHECK(roster_propose(&asked->minidb->cluster, &unapplied));
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", name_of(lost)), "-UNKNOWN"));
    wait_ms(&nodes, 1000);
    meta->halt_index = 0;
    consensus_touch(asked->minidb->shard.consensus, meta);
    wait_ms(&nodes, 1000);
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", name_of(lost)), "*6"));
    CHECK(members_is_gone(&asked->minidb->cluster.members, members_number(name_of(lost)),
                          incarnation));
    several_free(&nodes);
}

TEST(nothing_happens_without_need_or_without_everybody)
{
    struct several nodes = filled(3, 3, "3");
    struct machine *asked = nodes.machines[0];
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node2"), "-ERR every partition has a majority"));
    lose(&nodes, nodes.machines[1]);
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node2"), "-ERR every partition has a majority"));
    lose(&nodes, nodes.machines[2]);
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node2"), "-ERR node3 does not answer"));
    CHECK(begins(ASK(asked, "SET", "k", "v"), "-NOQUORUM"));
    restart(&nodes, nodes.machines[1], /* is_wiped= */ false);
    restart(&nodes, nodes.machines[2], /* is_wiped= */ false);
    end_whole(&nodes, asked);
}

TEST(a_node_that_has_only_just_gone_silent_is_not_given_up)
{
    struct several nodes = filled(5, 4, "4");
    struct machine *asked = nodes.machines[0];
    lose(&nodes, nodes.machines[2]);
    sim_node_crash(nodes.machines[3]->node, /* power_loss= */ false);
    wait_ms(&nodes, 5);
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node3", "node4"),
                 "-TRYAGAIN it is not certain yet that node4 is gone"));
    wait_ms(&nodes, 10000);
    cut_off(&nodes, nodes.machines[1]);
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node3", "node4"),
                 "-TRYAGAIN nothing was changed: there is no answer from node2"));
    CHECK(begins(ASK(asked, "SET", "k", "v"), "-NOQUORUM"));
    several_free(&nodes);
}

/* ── a list of members that lacks a node ─────────────────────────────────────────────────────── */

static void halt_list(const struct machine *machine, bool halts)
{
    meta_on(machine)->halt_index = halts ? meta_on(machine)->applied : 0;
    consensus_touch(machine->minidb->shard.consensus, meta_on(machine));
}

/* A fourth node has taken over the only copies of some groups, and node3 does not know of it. */
static struct several with_unknown_member(void)
{
    static const char *const options[] = { "replication-factor", "1", "groups", "16", NULL };
    struct several nodes = several_with(6, 3, options);
    write_keys(nodes.machines[0], "a");
    halt_list(nodes.machines[2], true);
    nodes.machines[nodes.count++] = member_start(nodes.world, 4, options);
    wait_ms(&nodes, 20000);
    CHECK_EQ(nodes.machines[2]->minidb->cluster.members.count, 3);
    CHECK(nodes.machines[3]->minidb->shard.consensus->leaders_count > 0);
    return nodes;
}

TEST(a_node_with_an_old_list_recovers_nothing)
{
    struct several nodes = with_unknown_member();
    struct machine *asked = nodes.machines[2];
    CHECK(begins(ASK(asked, "CLUSTER", "RECOVER", "node2"),
                 "-TRYAGAIN this node's list of members is not the latest: ask node"));
    halt_list(asked, false);
    wait_ms(&nodes, 5000);
    check_keys(asked, "$1\r\na");
    several_free(&nodes);
}

TEST(a_list_that_catches_up_while_the_reports_come_recovers_nothing)
{
    struct several nodes = with_unknown_member();
    struct machine *asked = nodes.machines[2];
    sim_node_pause(nodes.machines[0]->node, SECOND / 10);
    sim_node_pause(nodes.machines[1]->node, SECOND / 10);
    send_text(asked, "CLUSTER RECOVER node2\r\n");
    wait_ms(&nodes, 10);
    halt_list(asked, false);
    CHECK(begins(answers(asked, 5000), "-TRYAGAIN nothing was changed: the list of members"));
    check_keys(asked, "$1\r\na");
    several_free(&nodes);
}

/* ── an older copy of the only voter ─────────────────────────────────────────────────────────── */

TEST(a_copy_that_votes_alone_takes_no_write_until_all_have_answered)
{
    struct several nodes = filled_with_learner(4);
    struct machine *voter = nodes.machines[0];
    struct sim_node *shelf = sim_node_new(nodes.world, "shelf");
    stop(voter);
    sim_disk_copy(shelf, voter->node, /* is_volume= */ false);
    sim_disk_copy(voter->node, shelf, /* is_volume= */ false);
    cut_off(&nodes, voter);
    start(voter);
    for (uint32_t i = 0; i < 2; i++) { /* it is still a copy at its second start */
        wait_ms(&nodes, 10000);
        CHECK(begins(ASK(voter, "SET", "k", "v"), "-NOQUORUM"));
        restart(&nodes, voter, /* is_wiped= */ false);
    }
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 5000);
    check_keys(voter, "$1\r\na");
    cut_off(&nodes, voter);
    restart(&nodes, voter, /* is_wiped= */ false);
    CHECK(begins(ASK(voter, "SET", "k", "v"), "+OK"));
    several_free(&nodes);
}

TEST(a_copy_that_nobody_admits_says_loading_for_a_while_and_rests)
{
    struct several nodes = filled(30, 3, "3");
    struct machine *copy = nodes.first;
    struct sim_node *shelf = sim_node_new(nodes.world, "shelf");
    lose(&nodes, nodes.second);
    stop(copy);
    sim_disk_copy(shelf, copy->node, /* is_volume= */ false);
    sim_disk_copy(copy->node, shelf, /* is_volume= */ false);
    start(copy);
    /* Work that it may not do yet. */
    (void)catalog_peers_ask(&copy->minidb->front.catalog, /* settles= */ false);
    uint64_t turns = sim_node_turns(copy->node);
    wait_ms(&nodes, 3000);
    CHECK(begins(ASK(copy, "PING"), "-LOADING"));
    CHECK(sim_node_turns(copy->node) - turns < 3000);
    wait_ms(&nodes, 3000);
    CHECK(begins(ASK(copy, "PING"), "+PONG"));
    several_free(&nodes);
}

TEST_MAIN
