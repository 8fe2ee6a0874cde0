/*
 * series_labels_test.c — queries by labels while nodes are cut off, crash, lag or are repaired,
 * and while partitions move (request/exec/query/series_subquery.c).
 */
#include "support/search_cluster.h"

#include "types/timeseries/label_index.h"

#define FILL_SERIES(count)                                                                         \
    "EVAL \"for i = 1, " #count " do redis.call('TS.ADD', 's' .. i, 1, 1, 'LABELS', 'a', 'x') "    \
    "end return 1\" 0"
#define COUNT_SERIES "TS.MRANGE - + FILTER a=x GROUPBY a REDUCE count"
#define COUNTED(count) "*1\r\n*3\r\n$3\r\na=x\r\n*0\r\n*1\r\n*2\r\n:1\r\n+" count "\r\n"

/* k has the label a=old, and every node has found it. */
static struct several labelled(uint64_t seed, uint32_t count, const char *groups)
{
    struct several nodes = warmed(seed, count, groups);
    CHECK(begins(say(nodes.leader, "DEL k"), ":1"));
    CHECK(begins(say(nodes.leader, "TS.CREATE k LABELS a old"), "+OK"));
    for (uint32_t i = 0; i < count; i++) {
        CHECK(begins(say(nodes.machines[i], "TS.QUERYINDEX a=old"), "*1\r\n$1\r\nk\r\n"));
    }
    return nodes;
}

TEST(a_node_that_is_cut_off_shows_no_old_labels)
{
    struct several nodes = labelled(1, 3, "1");
    cut_off(&nodes, nodes.leader);
    wait_ms(&nodes, 5000);
    CHECK(begins(say(nodes.second, "TS.ALTER k LABELS a new"), "+OK"));
    CHECK(begins(say(nodes.leader, "TS.QUERYINDEX a=old"), "-NOQUORUM"));
    CHECK(begins(say(nodes.first, "TS.QUERYINDEX a=new"), "*1\r\n"));
    several_free(&nodes);
}

TEST(a_follower_that_is_behind_and_a_node_without_keys_see_new_labels)
{
    struct several nodes = labelled(2, 4, "1");
    put_off_comparing(&nodes);
    halt_followers(&nodes, true);
    CHECK(begins(say(nodes.leader, "TS.ALTER k LABELS a new"), "+OK"));
    CHECK(begins(say(nodes.first, "TS.QUERYINDEX a=new"), "*1\r\n"));
    CHECK(begins(say(nodes.outsider, "TS.QUERYINDEX a=old"), "*0\r\n"));
    several_free(&nodes);
}

TEST(the_index_follows_a_repair)
{
    struct several nodes = warmed(3, 3, "1");
    put_off_comparing(&nodes);
    CHECK(begins(say(nodes.leader, "DEL k"), ":1"));
    CHECK(begins(say(nodes.leader, "TS.CREATE k LABELS a new"), "+OK"));
    wait_ms(&nodes, 100);
    /* The replica loses the key, and its index is built without it. */
    drop(&nodes, nodes.first, "k");
    CHECK(begins(say(nodes.first, "TS.QUERYINDEX a=new"), "*0\r\n"));
    (void)say(nodes.leader, "REPAIR");
    wait_ms(&nodes, 1000);
    CHECK(holds(&nodes, nodes.first, "k"));
    CHECK(begins(say(nodes.first, "TS.QUERYINDEX a=new"), "*1\r\n"));
    several_free(&nodes);
}

/* The query runs at another node than its client's, and that node is lost meanwhile. */
TEST(a_part_is_asked_again_if_its_node_is_lost)
{
    struct several nodes = labelled(4, 4, "1");
    CHECK(begins(say(nodes.leader, FILL_SERIES(3000)), ":1"));
    begin_saying(nodes.outsider, COUNT_SERIES);
    for (uint32_t i = 0; queries_on(nodes.leader)->jobs.paused_count == 0; i++) {
        ASSERT(i < 10000);
        turn(nodes.world);
    }
    cut_off(&nodes, nodes.leader);
    CHECK(begins(heard(nodes.outsider, 20000), COUNTED("3000")));
    several_free(&nodes);
}

/* Each query has to find a series that its node's index may never have seen being written. */
TEST(answers_are_whole_while_groups_split_move_and_merge)
{
    struct several nodes = labelled(12, 4, "1");
    uint32_t count = 0;
    char line[64];
    for (uint32_t i = 0; i < 4; i++) {
        uint64_t replacements = nodes.outsider->minidb->shard.keyspace.replacements;
        CHECK(
            begins(ASK(nodes.leader, "CONFIG", "SET", "CLUSTER", "groups", i % 2 == 0 ? "8" : "1"),
                   "+OK"));
        for (uint32_t n = 0; n < 300; n++) {
            (void)snprintf(line, sizeof(line), "TS.ADD s%u 1 1 LABELS a x", ++count);
            CHECK(begins(say(nodes.machines[n / 4 % nodes.count], line), ":1"));
            (void)snprintf(line, sizeof(line), COUNTED("%u"), count);
            CHECK(begins(say(nodes.machines[n % nodes.count], COUNT_SERIES), line));
            wait_ms(&nodes, n / 3);
        }
        CHECK_EQ(nodes.leader->minidb->shard.consensus->count - 1, i % 2 == 0 ? 8 : 1);
        CHECK(i > 0 || nodes.outsider->minidb->shard.keyspace.replacements > replacements);
    }
    several_free(&nodes);
}

TEST(a_series_with_very_many_labels_is_found_without_a_posting_for_each)
{
    struct machine *machine = lone_new();
    CHECK(begins(say(machine, "EVAL \"local t = {} for i = 1, 6000 do t[i] = i end "
                              "return redis.call('TS.CREATE', 'k', 'LABELS', unpack(t))\" 0"),
                 "+OK"));
    CHECK(begins(say(machine, "TS.CREATE few LABELS 5999 6000"), "+OK"));
    CHECK(begins(say(machine, "TS.QUERYINDEX 5999=6000"), "*2\r\n"));
    CHECK(begins(say(machine, "TS.QUERYINDEX 5999=6000 1=2"), "*1\r\n$1\r\nk\r\n"));
    CHECK(begins(say(machine, "TS.QUERYINDEX 1=3"), "*0\r\n"));
    /* The labels themselves take 29 kB. */
    CHECK(label_index_bytes(queries_on(machine)->labels) < 50000);
    CHECK(begins(say(machine, "TS.ALTER k LABELS 1 3"), "+OK"));
    CHECK(begins(say(machine, "TS.QUERYINDEX 1=3"), "*1\r\n"));
    CHECK(begins(say(machine, "TS.QUERYINDEX 1=2"), "*0\r\n"));
    machine_free(machine);
}

TEST(writes_during_the_build_are_indexed_and_a_flush_frees_the_index)
{
    struct machine *machine = lone_new();
    CHECK(begins(say(machine, FILL_SERIES(4000)), ":1"));
    CHECK(queries_on(machine)->labels == NULL);
    struct sim_client *writer = switch_to(machine, NULL);
    begin_saying(machine, "TS.QUERYINDEX a=none");
    for (uint32_t i = 0; queries_on(machine)->jobs.paused_count == 0; i++) {
        ASSERT(i < 10000);
        turn(machine->world);
    }
    (void)switch_to(machine, writer);
    CHECK(begins(say(machine, "EVAL \"for i = 1, 1000 do redis.call('TS.ALTER', 's' .. i, "
                              "'LABELS', 'a', 'y') end return 1\" 0"),
                 ":1"));
    CHECK(begins(say(machine, COUNT_SERIES), COUNTED("3000")));
    CHECK(begins(say(machine, "TS.QUERYINDEX a=y"), "*1000\r\n"));
    CHECK(label_index_bytes(queries_on(machine)->labels) > 100000);
    CHECK(begins(say(machine, "FLUSHALL"), "+OK"));
    pass(machine, 2000 * MS, /* until_answer= */ false);
    CHECK_EQ(label_index_bytes(queries_on(machine)->labels), 0);
    machine_free(machine);
}

TEST_MAIN
