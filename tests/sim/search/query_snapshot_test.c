/*
 * query_snapshot_test.c — a query that is paused while transactions commit shows none of them
 * (search/index_snapshot.h, storage/kv/read_view.h).
 */
#include "support/tiered_nodes.h"

#define EACH(count, calls) "EVAL \"for i = 1, " #count " do " calls " end return 1\" 0"
#define SUM "FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS s"
#define SUM_OF(digits, sum) "*2\r\n:1\r\n*2\r\n$1\r\ns\r\n$" #digits "\r\n" #sum "\r\n"
#define SUM_OF_SERIES "TS.MRANGE - + FILTER a=x GROUPBY a REDUCE sum"
#define SERIES_SUM(time, sum)                                                                      \
    "*1\r\n*3\r\n$3\r\na=x\r\n*0\r\n*1\r\n*2\r\n:" #time "\r\n+" #sum "\r\n"

/* Makes queries so slow that several commits fit into one. */
static struct machine *slowed(struct machine *machine)
{
    thresholds.search_slice_bytes = 128;
    sim_world_options(machine->world)->turn_min_ns = MS / 10;
    return machine;
}

static void end(struct machine *machine)
{
    CHECK_EQ(queries_held_bytes(queries_on(machine)), 0);
    thresholds.search_slice_bytes = PACE_SLICE_BYTES;
    machine_free(machine);
}

static void await_paused(const struct machine *machine)
{
    for (uint32_t i = 0; queries_on(machine)->jobs.paused_count == 0; i++) {
        ASSERT(i < 100000);
        turn(machine->world);
    }
}

/* Returns the reply to a query, during whose first run another client's write is acknowledged. */
static const char *ask_during(struct machine *machine, const char *query, const char *write)
{
    struct sim_client *writer = switch_to(machine, NULL);
    begin_saying(machine, query);
    await_paused(machine);
    struct sim_client *reader = switch_to(machine, writer);
    CHECK(say(machine, write)[0] != '-');
    CHECK_EQ(queries_on(machine)->count, 1);
    (void)switch_to(machine, reader);
    return heard(machine, 20000);
}

static struct machine *with_hashes(const char *fill)
{
    struct machine *machine = lone_new();
    CHECK(begins(say(machine, CREATE), "+OK"));
    CHECK(begins(say(machine, fill), ":1"));
    CHECK(begins(say(machine, SUM), "*2"));
    return slowed(machine);
}

TEST(an_aggregate_shows_nothing_of_what_commits_while_it_runs)
{
    struct machine *machine = with_hashes(FILL("d", 500, "'n', 1"));
    CHECK(begins(ask_during(machine, SUM, FILL("d", 600, "'n', 2")), SUM_OF(3, 500)));
    CHECK(begins(ask_during(machine, SUM, EACH(300, "redis.call('DEL', 'd' .. i)")),
                 SUM_OF(4, 1200)));
    CHECK(begins(ask_during(machine, SUM, EACH(600, "redis.call('SET', 'd' .. i, 1)")),
                 SUM_OF(3, 600)));
    end(machine);
}

TEST(a_large_value_that_is_edited_in_place_is_shown_as_it_was_and_not_copied)
{
    struct machine *machine = with_hashes(
        EACH(200, "for f = 1, 60 do redis.call('HSET', 'd' .. i, f, string.rep('x', 1000)) end "
                  "redis.call('HSET', 'd' .. i, 'n', 1)"));
    CHECK(begins(say(machine, "CONFIG SET maxmemory-clients 16mb"), "+OK"));
    CHECK(begins(ask_during(machine, SUM, FILL("d", 200, "'n', 2")), SUM_OF(3, 200)));
    /* Deleting them leaves more to the view than it may hold, so the query starts over. */
    CHECK(begins(ask_during(machine, SUM, EACH(199, "redis.call('DEL', 'd' .. i)")), SUM_OF(1, 2)));
    end(machine);
}

TEST(a_query_fails_if_too_much_changes_during_each_of_its_runs)
{
    const char *rewrite = EACH(5000, "redis.call('HINCRBY', 'd' .. i, 'n', 1)");
    struct machine *machine = with_hashes(FILL("d", 5000, "'n', 1, 'x', string.rep('x', 1900)"));
    CHECK(begins(say(machine, "CONFIG SET maxmemory-clients 64mb"), "+OK"));
    struct sim_client *writer = switch_to(machine, NULL);
    begin_saying(machine, SUM);
    struct sim_client *reader = switch_to(machine, writer);
    for (uint32_t i = 0; i < 3; i++) {
        await_paused(machine);
        CHECK(begins(say(machine, rewrite), ":1"));
        pass(machine, 5 * MS, /* until_answer= */ false);
        CHECK(queries_on(machine)->view_bytes < 1 << 20);
    }
    (void)switch_to(machine, reader);
    CHECK(begins(heard(machine, 1000), "-OOM too much data changed"));
    CHECK(begins(say(machine, SUM), SUM_OF(5, 20000)));
    end(machine);
}

TEST(a_query_keeps_its_snapshot_when_its_index_is_dropped_but_not_beyond_a_flush)
{
    struct machine *machine = with_hashes(FILL("d", 2000, "'n', 1"));
    struct sim_client *writer = switch_to(machine, NULL);
    for (uint32_t flushes = 0; flushes < 2; flushes++) {
        begin_saying(machine, SUM);
        await_paused(machine);
        struct sim_client *reader = switch_to(machine, writer);
        CHECK(begins(say(machine, "FT.DROPINDEX i"), "+OK"));
        pass(machine, 120 * MS, /* until_answer= */ false);
        CHECK_EQ(indexes_count(machine->minidb->shard.keyspace.indexes), 0);
        CHECK_EQ(queries_on(machine)->jobs.paused_count, 1);
        CHECK(say(machine, flushes > 0 ? "FLUSHALL" : FILL("d", 2000, "'n', 2"))[0] != '-');
        (void)switch_to(machine, reader);
        CHECK(begins(heard(machine, 5000), flushes > 0 ? "-i: no such index" : SUM_OF(4, 2000)));
        CHECK(begins(say(machine, CREATE), "+OK"));
        CHECK(begins(say(machine, COUNT("*")), "*1"));
    }
    end(machine);
}

TEST(a_value_that_is_deleted_while_it_is_on_disk_is_read_from_its_old_file)
{
    struct several nodes = tiered(1, 1);
    struct machine *machine = nodes.leader;
    CHECK(replies(machine, CREATE "\r\n" FILL("d", 2000, "'n', 1, 'x', string.rep('x', 200)"),
                  "+OK\r\n:1"));
    CHECK(replies(machine, SUM, SUM_OF(4, 2000)));
    cool(machine);
    struct sim_client *writer = switch_to(slowed(machine), NULL);
    begin_saying(machine, SUM);
    await_paused(machine);
    struct sim_client *reader = switch_to(machine, writer);
    CHECK(replies(machine, EACH(2000, "redis.call('DEL', 'd' .. i)"), ":1"));
    cool(machine);
    CHECK_EQ(queries_on(machine)->count, 1);
    uint64_t reads = blocking_reads(&nodes);
    (void)switch_to(machine, reader);
    CHECK(begins(heard(machine, 20000), SUM_OF(4, 2000)));
    CHECK(blocking_reads(&nodes) > reads);
    end(machine);
}

TEST(a_query_by_labels_shows_the_samples_labels_and_names_of_one_moment)
{
    struct machine *machine = lone_new();
    const char *query = SUM_OF_SERIES;
    CHECK(begins(say(machine, EACH(500, "redis.call('TS.ADD', 's' .. i, 1, 1, 'DUPLICATE_POLICY', "
                                        "'SUM', 'LABELS', 'a', 'x')")),
                 ":1"));
    CHECK(begins(say(machine, query), SERIES_SUM(1, 500)));
    CHECK(
        begins(ask_during(slowed(machine), query, EACH(500, "redis.call('TS.ADD', 's'..i, 1, 1)")),
               SERIES_SUM(1, 500)));
    CHECK(begins(ask_during(machine, query, EACH(500, "redis.call('RENAME', 's'..i, 'r'..i)")),
                 SERIES_SUM(1, 1000)));
    CHECK(begins(ask_during(machine, "TS.QUERYINDEX a=x",
                            EACH(250, "redis.call('TS.ALTER', 'r' .. i, 'LABELS', 'a', 'y')")),
                 "*500\r\n"));
    CHECK(begins(ask_during(machine, "TS.QUERYINDEX a=x", "FLUSHALL"), "*0\r\n"));
    end(machine);
}

/* The write closes each bucket and opens the next, after the round that has read the open ones. */
TEST(open_buckets_are_of_the_same_moment_as_their_series)
{
    struct machine *machine = lone_new();
    const char *query = "TS.MRANGE 10 + LATEST FILTER a=x GROUPBY a REDUCE sum";
    CHECK(begins(say(machine, EACH(300, "redis.call('TS.CREATE', 's' .. i) "
                                        "redis.call('TS.CREATE', 'c' .. i, 'LABELS', 'a', 'x') "
                                        "redis.call('TS.CREATERULE', 's' .. i, 'c' .. i, "
                                        "'AGGREGATION', 'sum', 10) "
                                        "redis.call('TS.ADD', 's' .. i, 1, 1)")),
                 ":1"));
    CHECK(begins(say(machine, "TS.QUERYINDEX a=x"), "*300\r\n"));
    struct sim_client *writer = switch_to(slowed(machine), NULL);
    begin_saying(machine, query);
    const struct query_part *part = NULL;
    while (part == NULL || part->call->kind != ROUND_OPEN_BUCKETS) {
        turn(machine->world);
        await_paused(machine);
        part = OWNER_OF(queries_on(machine)->jobs.paused.next, struct query_part, job.in_jobs);
    }
    struct sim_client *reader = switch_to(machine, writer);
    CHECK(begins(say(machine, EACH(300, "redis.call('TS.ADD', 's' .. i, 11, 2)")), ":1"));
    (void)switch_to(machine, reader);
    CHECK(begins(heard(machine, 20000), SERIES_SUM(10, 600)));
    end(machine);
}

TEST_MAIN
