/*
 * two_nodes_test.c — a cluster of two: when the second node gets its vote, what the survivor of
 * the two has, and the ways to and from three nodes.  The judge is what a client can write and
 * read while nodes are down.
 */
#include "support/large_cluster.h"

#include "cluster/raft/confchange.h"

enum { KEYS = 50, LARGE_KEYS = 6, LONG_MS = 30000 };

static const char *const one_group[] = { "partitions", "16", "groups", "1", NULL };
static const char *const many_groups[] = { "partitions", "16", "groups", "16", NULL };
static const char *const *const layouts[] = { one_group, many_groups };

static const char COMPLETE[] =
    "*6\r\n$8\r\ncomplete\r\n:16\r\n$10\r\nincomplete\r\n*0\r\n$5\r\nempty\r\n*0\r\n";

static struct machine *node_at(struct many *many, uint32_t at)
{
    return connected(many->machines[at]);
}

static void keys_write(struct machine *machine, const char *value)
{
    char key[16];
    for (uint32_t i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        CHECK(begins(ASK(machine, "SET", key, value), "+OK"));
    }
}

static void keys_check(struct machine *machine, const char *value)
{
    char key[16], answer[16];
    (void)snprintf(answer, sizeof(answer), "$%zu\r\n%s\r\n", strlen(value), value);
    for (uint32_t i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        CHECK(begins(ASK(machine, "GET", key), answer));
    }
}

/* Returns whether every group, also that of the members, has so many voters in this node's log. */
static bool has_voters(const struct machine *machine, uint32_t wanted)
{
    const struct consensus *consensus = cluster_on(machine)->consensus;
    bool has = true;
    for (uint32_t slot = 0; slot < consensus->count; slot++) {
        const struct raft_config *config =
            raft_config(consensus->replicas[slot]->raft, &(uint64_t){ 0 });
        uint32_t voters = 0;
        for (uint32_t i = 0; i < config->members_count; i++) {
            voters += (config->members[i].roles & RAFT_VOTER) != 0;
        }
        has &= voters == wanted;
    }
    return has;
}

/* The node takes writes in all groups, and can change the cluster's settings. */
static void check_serves(struct machine *machine, const char *value)
{
    keys_write(machine, value);
    CHECK(begins(ASK(machine, "CONFIG", "SET", "CLUSTER", "down-replace-after", "900"), "+OK"));
}

static void factor_set(struct many *many, uint32_t at, const char *factor)
{
    CHECK(begins(ASK(node_at(many, at), "CONFIG", "SET", "CLUSTER", "replication-factor", factor),
                 "+OK"));
    many_wait(many, 10000);
}

static void lose(struct many *many, uint32_t at)
{
    many_crash(many, at, /* power_loss= */ true);
    sim_disk_wipe(many->machines[at]->node);
    option(many->machines[at], "seed", "10.0.0.1:8001,10.0.0.2:8001,10.0.0.3:8001");
    many_wait(many, 10000);
}

static const char *recover(struct many *many, uint32_t asked, uint32_t lost)
{
    return ASK(node_at(many, asked), "CLUSTER", "RECOVER", many->machines[lost]->config.node_id);
}

/* ── the survivor ────────────────────────────────────────────────────────────────────────────── */

TEST(either_goes_on_with_every_write_but_never_by_itself)
{
    for (uint32_t round = 0; round < 4; round++) {
        uint32_t lost = round % 2, left = 1 - lost;
        struct many *many = many_new(round, 2, layouts[round / 2]);
        many_wait(many, 3000); /* Both have noted on disk that the promotion is committed. */
        keys_write(node_at(many, lost), "a");
        many_crash(many, left, /* power_loss= */ true);
        CHECK(begins(ASK(many->machines[lost], "SET", "alone", "x"), "-"));
        lose(many, lost);
        many_boot(many, left);
        many_wait(many, round == 0 ? 700000 : LONG_MS); /* beyond down-replace-after */
        CHECK(begins(ASK(node_at(many, left), "SET", "alone", "x"), "-NOQUORUM"));
        CHECK(begins(recover(many, left, lost), COMPLETE));
        keys_check(many->machines[left], "a");
        check_serves(many->machines[left], "b");

        many_crash(many, left, /* power_loss= */ true);
        many_boot(many, left);
        many_wait(many, 5000);
        keys_check(node_at(many, left), "b");
        many_boot(many, lost);
        many_settle(many, 2);
        CHECK(has_voters(many->machines[left], 2));
        lose(many, left);
        CHECK(begins(recover(many, lost, left), COMPLETE));
        keys_check(many->machines[lost], "b");
        many_free(many);
    }
}

TEST(the_survivor_forgets_the_lost_node_only_after_it_has_recovered)
{
    struct many *many = many_new(1, 2, one_group);
    lose(many, 1);
    CHECK(begins(ASK(node_at(many, 0), "CLUSTER", "FORGET", "node2"), "-"));
    CHECK(begins(recover(many, 0, 1), COMPLETE));
    CHECK(begins(ASK(many->machines[0], "CLUSTER", "FORGET", "node2"), "+OK"));
    many_settle(many, 1);
    check_serves(many->machines[0], "a");
    many_free(many);
}

TEST(a_node_that_was_given_up_takes_no_write)
{
    struct many *many = many_new(2, 2, one_group);
    keys_write(node_at(many, 0), "a");
    many_crash(many, 0, /* power_loss= */ false);
    many_wait(many, 10000);
    CHECK(begins(recover(many, 1, 0), COMPLETE));
    keys_write(many->machines[1], "b");
    many_crash(many, 1, /* power_loss= */ false);
    many_boot(many, 0);
    many_wait(many, LONG_MS);
    CHECK(begins(ASK(node_at(many, 0), "SET", "k0", "c"), "-NOQUORUM"));
    many_free(many);
}

TEST(a_clean_stop_of_either_ends_and_loses_nothing)
{
    for (uint32_t at = 0; at < 2; at++) {
        struct many *many = many_new(at, 2, many_groups);
        struct machine *stopping = many->machines[at];
        keys_write(node_at(many, at), "a");
        send_text(stopping, "SHUTDOWN\r\n");
        uint64_t until_ns = sim_world_now_ns(many->world) + 5 * SECOND;
        const struct machine *ended = NULL;
        for (struct sim_turn turn; ended == NULL && sim_world_step(many->world, until_ns, &turn);) {
            const struct machine *running = turn.node != NULL ? sim_node_owner(turn.node) : NULL;
            ended = running != NULL && node_run_once(running->minidb) == 0 ? running : NULL;
        }
        CHECK(ended == stopping);
        many_crash(many, at, /* power_loss= */ false);
        many_wait(many, 5000);
        CHECK(begins(ASK(node_at(many, 1 - at), "SET", "k0", "b"), "-NOQUORUM"));
        many_boot(many, at);
        many_settle(many, 2);
        keys_check(node_at(many, at), "a");
        many_free(many);
    }
}

/* ── joining ─────────────────────────────────────────────────────────────────────────────────── */

/* One node, of which only partition 0 takes long to copy: LARGE_KEYS seconds. */
static struct many *slow_to_copy(uint64_t seed, bool is_split)
{
    static const char *const options[][9] = {
        { "partitions", "16", "migrate-rate", "1", "max-data", "1gb", "groups", "1", NULL },
        { "partitions", "16", "migrate-rate", "1", "max-data", "1gb", "groups", "16", NULL },
    };
    struct many *many = many_new(seed, 1, options[is_split]);
    struct machine *first = node_at(many, 0);
    char tag[16], key[32];
    key_of(first, 0, tag);
    for (uint32_t i = 0; i < LARGE_KEYS; i++) {
        (void)snprintf(key, sizeof(key), "{%s}%u", tag, i);
        CHECK_EQ(number_of(ASK(first, "SETRANGE", key, "1048575", "x")), 1 << 20);
    }
    keys_write(first, "a");
    many_wait(many, 5000);
    return many;
}

static uint64_t keys_on_node(const struct machine *machine)
{
    return machine->minidb->is_serving ? keyspace_stats(&machine->minidb->shard.keyspace).keys : 0;
}

static bool has_all_keys(const struct machine *machine)
{
    return keys_on_node(machine) == KEYS + LARGE_KEYS;
}

TEST(a_join_that_fails_halfway_does_not_stop_the_first_node)
{
    static const uint32_t moments_ms[] = { 5, 300, 1100, 2500, 4000 };
    for (uint32_t round = 0; round < 2 * ARRAY_COUNT(moments_ms); round++) {
        struct many *many = slow_to_copy(round, /* is_split= */ round % 2 == 0);
        (void)many_add(many);
        many_wait(many, moments_ms[round / 2]);
        CHECK(!has_all_keys(many->machines[1]));
        many_crash(many, 1, /* power_loss= */ round % 3 == 0);
        many_wait(many, 10000);
        check_serves(node_at(many, 0), "b");
        many_crash(many, 0, /* power_loss= */ true);
        many_boot(many, 0);
        many_wait(many, 5000);
        keys_check(node_at(many, 0), "b");
        many_boot(many, 1);
        many_wait(many, LONG_MS);
        CHECK(has_voters(many->machines[0], 2) && has_all_keys(many->machines[1]));
        many_free(many);
    }
}

/* Its machine says nothing, so it passes for alive when its time has come. */
TEST(nor_does_a_newcomer_that_has_caught_up_and_loses_its_power)
{
    struct many *many = many_new(1, 1, one_group);
    keys_write(node_at(many, 0), "a");
    (void)many_add(many);
    many_wait(many, 750);
    CHECK_EQ(keyspace_stats(&many->machines[1]->minidb->shard.keyspace).keys, KEYS);
    many_crash(many, 1, /* power_loss= */ true);
    many_wait(many, 10000);
    check_serves(node_at(many, 0), "b");
    many_free(many);
}

TEST(a_node_that_was_still_joining_says_that_writes_may_be_missing)
{
    struct many *many = many_new(1, 1, one_group);
    keys_write(node_at(many, 0), "a");
    (void)many_add(many);
    many_wait(many, 750);
    lose(many, 0);
    CHECK(begins(recover(many, 1, 0), "*6\r\n$8\r\ncomplete\r\n:0\r\n"));
    many_free(many);
}

/* The groups that have arrived must not go ahead without those that no longer fit. */
TEST(a_second_node_that_runs_out_of_room_halfway_gets_no_vote)
{
    static const char *const options[] = { "partitions", "16",           "groups", "16", "max-data",
                                           "1gb",        "migrate-rate", "1",      NULL };
    struct many *many = many_new(1, 1, options);
    for (uint32_t partition = 0; partition < 16; partition++) {
        char key[16];
        key_of(node_at(many, 0), partition, key);
        CHECK_EQ(number_of(ASK(many->machines[0], "SETRANGE", key, "1048575", "x")), 1 << 20);
    }
    many_wait(many, 5000);
    (void)many_add(many);
    struct machine *second = many->machines[1];
    for (uint32_t ms = 0; ms < LONG_MS && keys_on_node(second) == 0; ms += 100) {
        many_wait(many, 100);
    }
    second->config.max_data = 13 << 20;
    many_wait(many, LONG_MS);
    CHECK(keys_on_node(second) > 0 && keys_on_node(second) < 16);
    CHECK(has_voters(many->machines[0], 1));
    many_crash(many, 1, /* power_loss= */ true);
    many_wait(many, 10000);
    check_serves(node_at(many, 0), "b");
    many_free(many);
}

/* Returns whether the node has a vote in the data's one group, beside one other replica, and does
 * not know yet that this is committed. */
static bool is_being_promoted(const struct machine *machine)
{
    if (!machine->minidb->is_serving) {
        return false;
    }
    const struct replica *replica = cluster_on(machine)->consensus->replicas[0];
    uint64_t index = 0;
    const struct raft_config *config = raft_config(replica->raft, &index);
    return config->members_count == 2 && index > replica->commit_index &&
           raft_config_is_voter(config, number_on(machine));
}

TEST(a_vote_that_is_in_doubt_is_reported_also_with_an_absent_third_member)
{
    struct many *many = many_new(1, 1, one_group);
    keys_write(node_at(many, 0), "a");
    (void)many_add(many);
    for (uint32_t ms = 0; cluster_on(many->machines[0])->members.count < 2; ms++) {
        CHECK(ms < LONG_MS);
        many_wait(many, 1);
    }
    many_crash(many, 1, /* power_loss= */ false);
    many_wait(many, 10000);
    (void)many_add(many);
    /* The doubt lasts for less than a millisecond. */
    uint64_t until_ns = sim_world_now_ns(many->world) + LONG_MS * MS;
    for (struct sim_turn turn;
         !is_being_promoted(many->machines[2]) && sim_world_step(many->world, until_ns, &turn);) {
        const struct machine *running = turn.node != NULL ? sim_node_owner(turn.node) : NULL;
        CHECK(running == NULL || node_run_once(running->minidb) > 0);
    }
    CHECK(is_being_promoted(many->machines[2]));
    CHECK_EQ(cluster_on(many->machines[2])->members.count, 3);
    lose(many, 0);
    CHECK(begins(ASK(node_at(many, 2), "CLUSTER", "RECOVER", "node1", "node2"),
                 "*6\r\n$8\r\ncomplete\r\n:0\r\n"));
    keys_check(many->machines[2], "a");
    many_free(many);
}

TEST(two_vote_while_a_third_has_failed_to_join)
{
    struct many *many = slow_to_copy(1, /* is_split= */ false);
    (void)many_add(many);
    many_wait(many, 1000);
    many_crash(many, 1, /* power_loss= */ false);
    (void)many_add(many);
    many_wait(many, LONG_MS);
    CHECK(has_voters(many->machines[0], 2));
    keys_write(node_at(many, 0), "b");
    lose(many, 0);
    CHECK(begins(ASK(node_at(many, 2), "CLUSTER", "RECOVER", "node1", "node2"), "*6"));
    keys_check(many->machines[2], "b");
    many_free(many);
}

/* ── growing, shrinking, upgrading ───────────────────────────────────────────────────────────── */

TEST(a_cluster_grows_from_one_node_to_three)
{
    for (uint32_t round = 0; round < ARRAY_COUNT(layouts); round++) {
        struct many *many = many_new(round, 1, layouts[round]);
        keys_write(node_at(many, 0), "a");
        for (uint32_t count = 2; count <= 3; count++) {
            (void)many_add(many);
            many_settle(many, count);
            many_wait(many, 5000);
            CHECK(has_voters(many->machines[0], count));
        }
        lose(many, 0);
        keys_check(node_at(many, 2), "a");
        check_serves(many->machines[2], "b");
        many_free(many);
    }
}

TEST(a_cluster_shrinks_from_three_nodes_to_one)
{
    for (uint32_t round = 0; round < 4; round++) {
        uint32_t last = round % 2;
        struct many *many = many_new(round, 3, layouts[round / 2]);
        keys_write(node_at(many, 0), "a");
        CHECK(begins(ASK(many->machines[0], "CLUSTER", "DRAIN", "node3"), "-ERR with two nodes"));
        factor_set(many, last, "1");
        CHECK(begins(ASK(node_at(many, last), "CLUSTER", "DRAIN", "node3"), "+OK"));
        many_settle(many, 2);
        CHECK(has_voters(many->machines[last], 1));
        factor_set(many, last, "3");
        CHECK(has_voters(many->machines[last], 2));
        CHECK(begins(
            ASK(node_at(many, last), "CLUSTER", "DRAIN", many->machines[1 - last]->config.node_id),
            "+OK"));
        many_settle(many, 1);
        CHECK(many->is_down[1 - last]);
        keys_check(node_at(many, last), "a");
        check_serves(many->machines[last], "b");
        many_free(many);
    }
}

TEST(with_a_replication_factor_of_one_the_first_needs_no_other)
{
    static const char *const options[] = { "partitions", "16", "replication-factor", "1", NULL };
    struct many *many = many_new(1, 2, options);
    many_wait(many, 10000);
    lose(many, 1);
    check_serves(node_at(many, 0), "a");
    many_free(many);
}

TEST(the_second_node_gets_its_vote_with_the_upgrade)
{
    static const char *const options[] = { "partitions", "16", "initial-cluster-version", "0.8",
                                           NULL };
    struct many *many = many_new(1, 2, options);
    many_wait(many, 10000);
    many_crash(many, 1, /* power_loss= */ false);
    check_serves(node_at(many, 0), "a");
    many_boot(many, 1);
    many_wait(many, 10000);
    CHECK(begins(ASK(node_at(many, 1), "CLUSTER", "UPGRADE"), "+OK"));
    many_wait(many, 3000);
    CHECK(has_voters(many->machines[1], 2));
    keys_write(node_at(many, 0), "b");
    lose(many, 0);
    CHECK(begins(recover(many, 1, 0), COMPLETE));
    keys_check(many->machines[1], "b");
    many_free(many);
}

TEST_MAIN
