/*
 * outvoted_node_test.c — one node's wrong clock or stray maxmemory-policy costs no key, even while
 * that node leads.
 *
 * The judge of a key's remaining life is the simulator's own time.
 */
#include "support/small_cluster.h"

enum { HOUR_MS = 3600000, LIFE_MS = 600000, SLACK_MS = 200 };

static struct several cluster_with(uint32_t count, const char *name, const char *value)
{
    return several_with(1, count, (const char *const[]){ "groups", "1", name, value, NULL });
}

static bool says(struct machine *machine, const char *line)
{
    return strstr(ASK(machine, "INFO", "server"), line) != NULL;
}

static void make_leader(const struct several *nodes, struct machine *machine)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        struct machine *other = nodes->machines[i];
        if (other != machine && replica_is_leader(replica_on(nodes, other))) {
            CHECK(ASK(other, "FAILOVER", sim_node_name(machine->node))[0] != '-');
        }
    }
    wait_ms(nodes, 500);
    CHECK(replica_is_leader(replica_on(nodes, machine)));
}

/* ── clocks ──────────────────────────────────────────────────────────────────────────────────── */

static int64_t true_ms(const struct several *nodes)
{
    return (int64_t)(sim_world_now_ns(nodes->world) / (SECOND / 1000));
}

/* Returns the true time at which the key is to expire. */
static int64_t put(const struct several *nodes, struct machine *machine, const char *key)
{
    CHECK(begins(ASK(machine, "SET", key, "v", "PX", "600000"), "+OK"));
    return true_ms(nodes) + LIFE_MS;
}

static bool lives_until(const struct several *nodes, const char *key, int64_t end_ms)
{
    bool does = true;
    for (uint32_t i = 0; i < nodes->count; i++) {
        int64_t left_ms = number_of(ASK(nodes->machines[i], "PTTL", key));
        does &= llabs(true_ms(nodes) + left_ms - end_ms) < SLACK_MS;
    }
    return does;
}

static void lead_with_wrong_clock(uint32_t count, int64_t step_ms, bool restarts)
{
    struct several nodes = cluster_with(count, NULL, NULL);
    struct machine *wrong = nodes.leader;
    int64_t old_end_ms = put(&nodes, wrong, "old");
    if (restarts) {
        stop(wrong);
        sim_node_wall_step(wrong->node, step_ms);
        start(wrong);
        wait_ms(&nodes, 5000);
        make_leader(&nodes, wrong);
    } else {
        sim_node_wall_step(wrong->node, step_ms);
    }
    CHECK(begins(ASK(wrong, "APPEND", "old", "v"), ":2"));
    int64_t new_end_ms = put(&nodes, wrong, "new");
    CHECK(begins(ASK(wrong, "SET", "brief", "v", "PX", "1000"), "+OK"));
    wait_ms(&nodes, 5000);
    CHECK(begins(ASK(wrong, "DBSIZE"), ":2"));
    CHECK(lives_until(&nodes, "old", old_end_ms) && lives_until(&nodes, "new", new_end_ms));
    CHECK(says(wrong, "clock_overruled:1") && says(nodes.first, "clock_overruled:0"));
    make_leader(&nodes, nodes.first);
    sim_node_wall_step(wrong->node, -step_ms);
    wait_ms(&nodes, 2000);
    CHECK(says(wrong, "clock_overruled:0"));
    CHECK(lives_until(&nodes, "old", old_end_ms) && lives_until(&nodes, "new", new_end_ms));
    several_free(&nodes);
}

TEST(a_leader_with_a_wrong_clock_keeps_the_true_time)
{
    for (uint32_t count = 2; count <= 3; count++) {
        for (int64_t step_ms = -HOUR_MS; step_ms <= HOUR_MS; step_ms += 2 * HOUR_MS) {
            lead_with_wrong_clock(count, step_ms, /* restarts= */ false);
            lead_with_wrong_clock(count, step_ms, /* restarts= */ true);
        }
    }
}

/* The wrong clock soon passes the time of the last entry that the start has read. */
TEST(a_node_that_restarts_beside_a_late_clock_never_follows_it)
{
    struct several nodes = cluster_with(2, NULL, NULL);
    sim_node_wall_step(nodes.first->node, -30000);
    int64_t end_ms = put(&nodes, nodes.leader, "k");
    stop(nodes.leader);
    start(nodes.leader);
    wait_ms(&nodes, 60000);
    make_leader(&nodes, nodes.leader);
    CHECK(says(nodes.leader, "clock_overruled:0") && lives_until(&nodes, "k", end_ms));
    several_free(&nodes);
}

TEST(a_step_of_all_clocks_takes_effect)
{
    for (uint32_t count = 2; count <= 3; count++) {
        struct several nodes = cluster_with(count, NULL, NULL);
        int64_t end_ms = put(&nodes, nodes.leader, "k");
        for (uint32_t i = 0; i < count; i++) {
            sim_node_wall_step(nodes.machines[i]->node, LIFE_MS / 2);
            wait_ms(&nodes, 2000);
            CHECK(lives_until(&nodes, "k", i == 0 ? end_ms : end_ms - LIFE_MS / 2));
        }
        several_free(&nodes);
    }
}

TEST(without_a_tolerance_or_before_the_upgrade_the_leaders_clock_counts)
{
    static const char *const options[][2] = { { "clock-tolerance-ms", "0" },
                                              { "initial-cluster-version", "0.8" } };
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        struct several nodes = cluster_with(3, options[i][0], options[i][1]);
        (void)put(&nodes, nodes.leader, "k");
        sim_node_wall_step(nodes.leader->node, HOUR_MS);
        wait_ms(&nodes, 2000);
        CHECK(!holds(&nodes, nodes.first, "k"));
        several_free(&nodes);
    }
}

/* ── eviction ────────────────────────────────────────────────────────────────────────────────── */

/* Returns how many of a lasting and an expiring key outlive a limit that leaves no room. */
static int64_t survivors(const struct several *nodes)
{
    CHECK(begins(ASK(nodes->leader, "SET", "lasting", "v"), "+OK"));
    (void)put(nodes, nodes->leader, "expiring");
    CHECK(begins(ASK(nodes->leader, "CONFIG", "SET", "maxmemory", "1"), "+OK"));
    wait_ms(nodes, 3000);
    int64_t count = number_of(ASK(nodes->first, "DBSIZE"));
    CHECK(count == 0 || begins(ASK(nodes->leader, "SET", "more", "v"), "-OOM"));
    CHECK_EQ(number_of(ASK(nodes->first, "EXISTS", "lasting")), count > 0);
    return count;
}

TEST(a_policy_reaches_as_far_as_the_majoritys)
{
    static const struct {
        const char *leader, *first, *second; /* `second` is NULL in a pair */
        int64_t survivors;
    } rows[] = {
        { "allkeys-lru", "noeviction", "noeviction", 2 },
        { "volatile-ttl", "noeviction", "noeviction", 2 },
        { "allkeys-lru", "noeviction", NULL, 2 },
        { "allkeys-lru", "volatile-lfu", "noeviction", 1 },
        { "volatile-lru", "allkeys-lru", "allkeys-lru", 1 },
        { "allkeys-lru", "allkeys-random", "noeviction", 0 },
    };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint32_t count = rows[i].second != NULL ? 3 : 2;
        struct several nodes = cluster_with(count, "maxmemory-policy", rows[i].first);
        option(nodes.leader, "maxmemory-policy", rows[i].leader);
        if (count == 3) {
            option(nodes.second, "maxmemory-policy", rows[i].second);
        }
        wait_ms(&nodes, 500);
        CHECK_EQ(survivors(&nodes), rows[i].survivors);
        several_free(&nodes);
    }
}

TEST(a_policy_from_config_set_needs_no_majority)
{
    struct several nodes = cluster_with(3, NULL, NULL);
    option(nodes.leader, "maxmemory-policy", "allkeys-lru");
    CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), "+OK"));
    CHECK_EQ(survivors(&nodes), 0);
    several_free(&nodes);
}

TEST(a_cache_evicts_while_a_node_is_away)
{
    struct several nodes = cluster_with(3, "maxmemory-policy", "allkeys-lru");
    cut_off(&nodes, nodes.second);
    stop(nodes.leader);
    start(nodes.leader);
    wait_ms(&nodes, 8000);
    CHECK_EQ(survivors(&nodes), 0);
    several_free(&nodes);
}

TEST(a_sole_voter_hears_the_others_before_it_evicts)
{
    struct several nodes = cluster_with(3, "replication-factor", "1");
    CHECK(begins(ASK(nodes.leader, "SET", "k", "v"), "+OK"));
    stop(nodes.leader);
    option(nodes.leader, "maxmemory-policy", "allkeys-lru");
    option(nodes.leader, "maxmemory", "1");
    cut_off(&nodes, nodes.leader);
    start(nodes.leader);
    wait_ms(&nodes, 1000);
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 5000);
    CHECK(holds(&nodes, nodes.leader, "k"));
    several_free(&nodes);
}

TEST_MAIN
