/*
 * shortcuts_test.c — each shortcut on the path of a request earns its place: on some load the
 * cluster is clearly slower without it, or sends clearly more bytes between its nodes.
 *
 * A mutant or a threshold switches a shortcut off, so this program exists only in the build of
 * mutants.  Work takes no time here, and a sync and a round trip take a millisecond each.
 * docs/internals/REQUESTS.md quotes the factors that are printed.
 */
#include "support/capacity_model.h"

#include "base/large_value_thresholds.h"
#include "mutants/mutant.h"

#define INCR_SCRIPT "EVAL \"return redis.call('INCR', KEYS[1])\" 1 "
#define TURNS(...)                                                                                 \
    .turns = (const char *const[])                                                                 \
    {                                                                                              \
        __VA_ARGS__, NULL                                                                          \
    }

static const struct hardware waits = { .sync_ns = MS, .trip_ns = MS };

enum groups { ONE_GROUP, FOUR_GROUPS };

struct result {
    double per_second;
    /* The nodes have sent each other so many bytes during the whole load. */
    double bytes;
};

/* Returns three nodes with one group, or six with four. */
static struct many *cluster_of(enum groups groups)
{
    struct many *many =
        cluster_at_rest(groups == ONE_GROUP ? 3 : 6,
                        (const char *const[]){ "partitions", "16", "groups",
                                               groups == ONE_GROUP ? "1" : "4", "zone", "", NULL });
    CHECK(begins(ASK(connected(many->machines[0]), "SET", "shared", "v"), "+OK"));
    CHECK_EQ(number_of(ASK(many->machines[0], "SETRANGE", "kilobyte", "999", "x")), 1000);
    CHECK(begins(ASK(many->machines[0], "EVAL",
                     "for i = 1, 2000 do redis.call('SADD', KEYS[1], 'member' .. i) end return 1",
                     "1", "large"),
                 ":1"));
    return many;
}

static double bytes_sent(const struct many *many)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < many->count; i++) {
        bytes += peers_stats(cluster_on(many->machines[i])->peers)->bytes_out;
    }
    return (double)bytes;
}

static struct result run(enum groups groups, struct load load)
{
    struct many *many = cluster_of(groups);
    double before = bytes_sent(many);
    struct capacity found = capacity_of(many, waits, load);
    CHECK_EQ(found.errors, 0);
    struct result result = { found.per_second, bytes_sent(many) - before };
    many_free(many);
    return result;
}

static struct result run_with(struct thresholds chosen, struct load load)
{
    struct thresholds usual = thresholds;
    thresholds = chosen;
    struct result result = run(FOUR_GROUPS, load);
    thresholds = usual;
    return result;
}

/* Returns the factors by which the shortcut raises the rate, and lowers the bytes. */
static struct result gain_between(const char *name, struct result with, struct result without)
{
    struct result gain = { with.per_second / without.per_second, without.bytes / with.bytes };
    printf("%-32s is slower by a factor of %.2f, and sends %.2f times the bytes\n", name,
           gain.per_second, gain.bytes);
    return gain;
}

/* A load runs one pipeline of all its turns at a time at each node, unless it says otherwise. */
static struct result gain_over(const char *mutant, enum groups groups, struct load load)
{
    uint32_t turns = 0;
    while (load.turns[turns] != NULL) {
        turns++;
    }
    load.pipeline = load.pipeline != 0 ? load.pipeline : turns;
    load.keys = load.keys != 0 ? load.keys : 20000;
    load.clients = load.clients != 0 ? load.clients : 1;
    load.requests = 2000;
    struct result with = run(groups, load);
    const char *usual = mutant_choose(mutant);
    struct result without = run(groups, load);
    (void)mutant_choose(usual);
    return gain_between(mutant, with, without);
}

#define GAIN(mutant, groups, ...) gain_over(#mutant, groups, (struct load){ __VA_ARGS__ })

/* ── one group ───────────────────────────────────────────────────────────────────────────────── */

TEST(a_write_that_changes_nothing_waits_for_no_commit)
{
    CHECK(GAIN(MUT_NO_NOOP_WRITES, ONE_GROUP, TURNS("RPOP #")).per_second > 1.1);
}

TEST(a_script_that_changes_nothing_stays_at_its_node)
{
    CHECK(GAIN(MUT_NO_READ_ONLY_ATTEMPTS, ONE_GROUP,
               TURNS("EVAL \"return redis.call('SET', KEYS[1], 1, 'NX')\" 1 shared"), .clients = 8)
              .per_second > 1.1);
}

TEST(commands_share_an_entry)
{
    CHECK(GAIN(MUT_NO_SHARED_ENTRIES, ONE_GROUP, TURNS("SET # v"), .pipeline = 16).bytes > 1.1);
}

/* An overlay would have to wait until the other client's INCR is applied. */
TEST(an_mset_needs_no_overlay)
{
    CHECK(GAIN(MUT_MSET_OVER_OVERLAY, ONE_GROUP, TURNS("INCR count", "MSET count 1 # v"),
               .pipeline = 1, .clients = 8)
              .per_second > 1.1);
}

TEST(scripts_run_over_entries_that_are_not_applied)
{
    CHECK(GAIN(MUT_NO_SPECULATION, ONE_GROUP, TURNS(INCR_SCRIPT "#"), .clients = 2).per_second >
          1.1);
}

TEST(a_plain_write_shares_the_overlay_of_the_script_after_it)
{
    CHECK(GAIN(MUT_NO_GUESTS, ONE_GROUP, TURNS("SET # 1", INCR_SCRIPT "#")).per_second > 1.1);
}

TEST(a_blocking_pop_shares_the_commit_of_its_pipeline)
{
    CHECK(GAIN(MUT_NO_POP_BATCHES, ONE_GROUP, TURNS("LPUSH # job", "BRPOP # 1", "SET shared 1"))
              .per_second > 1.1);
}

TEST(a_message_shares_the_commit_of_its_pipeline)
{
    CHECK(GAIN(MUT_NO_LOGGED_MESSAGES, ONE_GROUP, TURNS("SET # 1", "PUBLISH c m", "SET # 2"))
              .per_second > 1.1);
}

TEST(a_write_does_not_wait_for_the_read_before_it)
{
    CHECK(GAIN(MUT_NO_LOGGED_READS, ONE_GROUP, TURNS("GET #", "SET # 1", "GET #", "DEL #"))
              .per_second > 1.1);
}

TEST(a_follower_answers_reads_itself)
{
    CHECK(GAIN(MUT_NO_FOLLOWER_READS, ONE_GROUP, TURNS("GET kilobyte"), .clients = 8).bytes > 1.1);
}

/* Returns the rate at which single jobs get from the leader's client to a waiting worker. */
static struct result jobs_run(bool waits_at_leader, const char *pop)
{
    enum { JOBS = 50 };
    struct many *many = cluster_of(ONE_GROUP);
    hardware_install(many, waits);
    uint32_t leader = 0;
    while (!replica_is_leader(consensus_whole(many->machines[leader]->minidb->shard.consensus))) {
        leader++;
    }
    struct machine *producer = connected(many->machines[leader]);
    struct machine worker = *many->machines[(leader + !waits_at_leader) % many->count];
    worker.answer = (struct buffer){ 0 };
    worker.client = sim_client_connect(many->world, worker.node, PORT, NULL);
    many_wait(many, 20);
    double before = bytes_sent(many);
    uint64_t took_ns = 0;
    for (uint32_t i = 0; i < JOBS; i++) {
        send_text(&worker, pop);
        many_wait(many, 20);
        uint64_t began_ns = sim_world_now_ns(many->world);
        send_text(producer, "LPUSH {q}waiting job\r\n");
        worker.answer.size = 0;
        pass(&worker, SECOND, /* until_answer= */ true);
        CHECK(memmem(worker.answer.data, worker.answer.size, "job", 3) != NULL);
        took_ns += sim_world_now_ns(many->world) - began_ns;
    }
    struct result result = { (double)JOBS * 1e9 / (double)took_ns, bytes_sent(many) - before };
    buffer_free(&worker.answer);
    sim_client_close(worker.client);
    many_free(many);
    return result;
}

static struct result gain_for_jobs(const char *mutant, bool waits_at_leader, const char *pop)
{
    struct result with = jobs_run(waits_at_leader, pop);
    const char *usual = mutant_choose(mutant);
    struct result without = jobs_run(waits_at_leader, pop);
    (void)mutant_choose(usual);
    return gain_between(mutant, with, without);
}

TEST(a_pop_is_logged_with_the_push_that_wakes_it)
{
    CHECK(gain_for_jobs("MUT_NO_PIGGYBACKED_POPS", /* waits_at_leader= */ true,
                        "BRPOP {q}waiting 0\r\n")
              .per_second > 1.1);
}

TEST(the_leader_runs_the_pop_of_a_worker_at_a_follower)
{
    CHECK(gain_for_jobs("MUT_NO_LEADER_SIDE_POPS", /* waits_at_leader= */ false,
                        "BLMOVE {q}waiting {q}active RIGHT LEFT 0\r\n")
              .per_second > 1.1);
}

/* ── several groups ──────────────────────────────────────────────────────────────────────────── */

TEST(leaders_run_the_plain_commands_of_a_pipeline)
{
    CHECK(GAIN(MUT_NO_PLAIN_BATCHES, FOUR_GROUPS, TURNS("SETRANGE # 999 x"), .keys = 1000,
               .pipeline = 4)
              .bytes > 1.1);
}

TEST(leaders_run_their_parts_of_a_read_by_key)
{
    CHECK(GAIN(MUT_NO_READS_BY_KEY, FOUR_GROUPS, TURNS("EXISTS kilobyte a# b# c#")).bytes > 1.1);
}

TEST(reads_across_groups_take_no_locks)
{
    CHECK(GAIN(MUT_READS_ALWAYS_LOCK, FOUR_GROUPS, TURNS("SUNION a# b# c#")).per_second > 1.1);
}

TEST(a_large_value_stays_at_its_leader)
{
    struct load load = { TURNS("SMOVE # large member"), .keys = 20000, .pipeline = 1, .clients = 1,
                         .requests = 500 };
    struct thresholds without = thresholds;
    without.travel_cost = UINT32_MAX;
    CHECK(
        gain_between("copying every value", run(FOUR_GROUPS, load), run_with(without, load)).bytes >
        1.1);
}

TEST(bundles_spare_the_scripts_of_one_group_their_locks)
{
    CHECK(GAIN(MUT_NO_GROUP_BUNDLES, FOUR_GROUPS, TURNS(INCR_SCRIPT "{a}#"), .pipeline = 8,
               .clients = 4)
              .per_second > 1.1);
}

TEST(readers_of_one_key_share_its_lock)
{
    CHECK(GAIN(MUT_NO_READ_LOCKS, FOUR_GROUPS,
               TURNS("EVAL \"return redis.call('SET', KEYS[2], redis.call('GET', KEYS[1]))\" 2 "
                     "shared #"))
              .per_second > 1.1);
}

TEST(a_delegate_merges_what_all_nodes_do_with_one_key)
{
    struct load load = { TURNS("MSET shared v # v"), .keys = 20000, .pipeline = 1, .clients = 8,
                         .requests = 2000 };
    struct thresholds without = thresholds;
    without.contended_waits = UINT32_MAX;
    CHECK(gain_between("having no delegate", run(FOUR_GROUPS, load), run_with(without, load))
              .per_second > 1.1);
}

/* Each node has 128 of 20,000 keys under way, so most of its batches meet another one. */
TEST(pipelines_that_meet_by_chance_skip_the_locked_keys)
{
    struct load load = { .keys = 20000, .pipeline = 4, .clients = 32, .requests = 8000 };
    struct thresholds without = thresholds;
    without.skipping_requests = UINT32_MAX;
    struct result skipping = run(FOUR_GROUPS, load);
    CHECK(gain_between("waiting for locked keys", skipping, run_with(without, load)).per_second >
          1.4);
    load.keys = UINT32_MAX;
    double apart = run(FOUR_GROUPS, load).per_second;
    CHECK(skipping.per_second > 0.7 * apart);

    /* Among few keys there is nothing to skip to, and one node runs all. */
    struct thresholds uncounted = thresholds;
    uncounted.contended_waits = UINT32_MAX;
    load.keys = 100;
    CHECK(run_with(uncounted, load).per_second > 0.5 * apart);
}

TEST(counting_contention_keeps_the_other_requests_from_the_delegate)
{
    struct load load = { .keys = UINT32_MAX, .pipeline = 4, .clients = 2, .requests = 2000 };
    struct thresholds without = thresholds;
    without.contended_waits = without.skipping_requests = 0;
    CHECK(gain_between("always delegating and skipping", run(FOUR_GROUPS, load),
                       run_with(without, load))
              .per_second > 1.1);
}

TEST_MAIN
