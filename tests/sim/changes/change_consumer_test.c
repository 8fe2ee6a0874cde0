/*
 * change_consumer_test.c — I54: whatever an operator does to a healthy cluster, a consumer goes on
 * without a new base.  SIM_SEED gives other lives, and SIM_LOG prints the stream.
 */
#include "consumer/consumer.h"
#include "partition/change_backlog.h"
#include "support/large_cluster.h"

struct stage {
    struct many *many;
    struct consumer *consumer;
    uint32_t commits;
};

/* The consumer has read more, is equal to the cluster, and was never told TOOOLD. */
static bool follows(struct stage *stage)
{
    const struct consumer_report *report = consumer_report(stage->consumer);
    uint32_t commits = stage->commits;
    many_wait(stage->many, 1000);
    for (consumer_audit(stage->consumer); consumer_is_auditing(stage->consumer);) {
        many_wait(stage->many, 50);
    }
    if (report->invariant != NULL) {
        printf("%s: %s\n", report->invariant, report->detail);
    }
    stage->commits = report->commits;
    CHECK_EQ(report->losses, 0);
    return report->invariant == NULL && report->losses == 0 && report->commits > commits;
}

static struct stage stage_new(uint32_t nodes, bool has_groups)
{
    static const char *const one[] = { "partitions", "16", "groups", "1", NULL };
    static const char *const four[] = { "partitions", "16", "groups", "4", NULL };
    const char *text = getenv("SIM_SEED");
    uint64_t seed = text != NULL ? strtoull(text, NULL, 10) : 1;
    struct consumer_options options = { .writes = true,
                                        .pipelines = true,
                                        .is_traced = getenv("SIM_LOG") != NULL };
    struct stage stage = { .many = many_new(seed, nodes, has_groups ? four : one) };
    stage.consumer = consumer_new(stage.many->world, seed, options);
    CHECK(follows(&stage));
    return stage;
}

static void stage_free(const struct stage *stage)
{
    consumer_free(stage->consumer);
    many_free(stage->many);
}

TEST(each_node_fails_and_restarts_in_turn)
{
    for (uint32_t nodes = 3; nodes <= 4; nodes++) {
        struct stage stage = stage_new(nodes, /* has_groups= */ nodes > 3);
        for (uint32_t i = 0; i < nodes; i++) {
            many_crash(stage.many, i, /* power_loss= */ i == 1);
            many_wait(stage.many, i == 0 ? 3000 : 100);
            many_boot(stage.many, i);
            many_settle(stage.many, nodes);
            many_wait(stage.many, 2000);
        }
        CHECK(follows(&stage));
        stage_free(&stage);
    }
}

TEST(leaders_hand_over_between_skewed_clocks)
{
    struct stage stage = stage_new(4, /* has_groups= */ true);
    skew_clock(stage.many->machines[1], 3600000);
    skew_clock(stage.many->machines[2], -3600000);
    for (uint32_t i = 0; i < 3; i++) {
        CHECK(ASK(connected(stage.many->machines[i]), "FAILOVER")[0] != '-');
        CHECK(follows(&stage));
    }
    skew_clock(stage.many->machines[1], -3600000);
    CHECK(follows(&stage));
    stage_free(&stage);
}

TEST(only_a_recovery_that_is_carried_out_ends_the_stream)
{
    struct stage stage = stage_new(3, /* has_groups= */ false);
    struct machine *last = stage.many->machines[0];
    const char *second = sim_node_name(stage.many->machines[1]->node);
    const char *third = sim_node_name(stage.many->machines[2]->node);
    many_crash(stage.many, 2, /* power_loss= */ false);
    await_all_know(stage.many);
    many_wait(stage.many, 3000);
    CHECK(begins(ASK(connected(last), "CLUSTER", "RECOVER", third), "-ERR every partition has"));
    CHECK(follows(&stage));
    many_crash(stage.many, 1, /* power_loss= */ false);
    many_wait(stage.many, 20000);
    CHECK(begins(ASK(connected(last), "CLUSTER", "RECOVER", second, third), "*6"));
    for (uint32_t i = 0; i < 600 && consumer_report(stage.consumer)->losses == 0; i++) {
        many_wait(stage.many, 100);
    }
    CHECK(consumer_report(stage.consumer)->losses > 0);
    stage_free(&stage);
}

static uint64_t entries_of(const struct shard *shard)
{
    uint64_t entries = 0;
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        entries += consensus_replica(shard->consensus, i)->applied;
    }
    return entries;
}

TEST(idle_groups_log_few_entries_for_small_changes_and_hold_up_no_large_ones)
{
    enum { WRITES = 60, LARGE_WRITES = 8 };
    static const char *const options[] = { "partitions", "16", "groups", "16", NULL };
    struct many *many = many_new(1, 3, options);
    struct machine *writer = connected(many->machines[0]);
    const struct shard *shard = &writer->minidb->shard;
    many_wait(many, 5000);
    (void)ASK(connected(many->machines[1]), "CHANGES");
    many_wait(many, 1000);
    uint64_t entries = entries_of(shard);
    for (uint32_t i = 0; i < WRITES; i++) {
        CHECK(ASK(writer, "INCR", "visits")[0] == ':');
        many_wait(many, 50);
    }
    entries = entries_of(shard) - entries;
    CHECK(entries / WRITES >= 3 && entries / WRITES < 5);

    char page[3000] = "";
    memset(page, 'x', sizeof(page) - 1);
    for (uint32_t i = 0; i < LARGE_WRITES; i++) {
        uint64_t before = shard->clock.now;
        CHECK(ASK(writer, "SET", "page", page)[0] == '+');
        many_wait(many, 100);
        for (uint32_t p = 0; p < shard->keyspace.count; p++) {
            CHECK(!replica_is_leader(consensus_replica(shard->consensus, p)) ||
                  shard_applied_stamp(shard, p) > before);
        }
    }
    many_free(many);
}

static enum backlog_status status_after(const struct shard *shard, uint32_t partition,
                                        uint64_t stamp)
{
    struct backlog_read read = { partition, stamp, .bytes_fair = SIZE_MAX, .bytes_max = SIZE_MAX };
    struct buffer records = { 0 };
    struct change_marks marks;
    enum backlog_status status = backlog_read(shard->backlog, &read, &records, &marks);
    buffer_free(&records);
    return status;
}

TEST(a_backlog_hides_neither_a_stamp_that_goes_back_nor_half_a_batch)
{
    struct stage stage = stage_new(3, /* has_groups= */ false);
    struct shard *shard = &stage.many->machines[0]->minidb->shard;
    uint64_t stamp = shard_applied_stamp(shard, 0);
    struct entry entry = { .kind = ENTRY_EFFECT, .stamp = stamp - 1 };
    CHECK_EQ(status_after(shard, 0, stamp), BACKLOG_ALL);
    backlog_begin(shard->backlog, &entry);
    backlog_end(shard->backlog, &entry);
    CHECK_EQ(status_after(shard, 0, stamp), BACKLOG_GONE);

    CHECK_EQ(status_after(shard, 1, stamp - 1), BACKLOG_ALL);
    shard->groups[1].is_damaged = true;
    backlog_miss(shard->backlog,
                 &(struct entry){ .kind = ENTRY_EFFECT, .group = 1, .stamp = stamp });
    CHECK_EQ(status_after(shard, 1, stamp - 1), BACKLOG_NONE);
    shard->groups[1].is_damaged = false;
    stage_free(&stage);
}

static void regroup(const struct stage *stage, const char *groups, uint32_t width)
{
    struct machine *machine = connected(stage->many->machines[0]);
    const struct keyspace *keyspace = &machine->minidb->shard.keyspace;
    CHECK(begins(ASK(machine, "CONFIG", "SET", "CLUSTER", "groups", groups), "+OK"));
    for (uint32_t i = 0; i < 600 && keyspace_group_width(keyspace) != width; i++) {
        many_wait(stage->many, 100);
    }
    CHECK_EQ(keyspace_group_width(keyspace), width);
    many_settle(stage->many, stage->many->count);
}

TEST(groups_split_and_merge)
{
    struct stage stage = stage_new(5, /* has_groups= */ false);
    regroup(&stage, "8", 2);
    CHECK(follows(&stage));
    regroup(&stage, "1", 16);
    CHECK(follows(&stage));
    stage_free(&stage);
}

TEST(new_nodes_join_and_all_old_ones_are_drained)
{
    struct stage stage = stage_new(3, /* has_groups= */ true);
    struct many *many = stage.many;
    while (many->count < 6) {
        (void)many_add(many);
    }
    many_settle(many, 6);
    CHECK(follows(&stage));
    for (uint32_t i = 0; i < 3; i++) {
        const char *name = sim_node_name(many->machines[i]->node);
        CHECK(ASK(connected(many->machines[5]), "CLUSTER", "DRAIN", name)[0] != '-');
        many_settle(many, 5 - i);
        CHECK(follows(&stage));
    }
    stage_free(&stage);
}

TEST_MAIN
