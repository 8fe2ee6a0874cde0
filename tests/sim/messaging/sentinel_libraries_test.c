/*
 * sentinel_libraries_test.c — imitates what Lettuce, go-redis and StackExchange.Redis rely on to
 * find the master through Sentinel.  The drill runs the real libraries where they are installed.
 */
#include "support/redeliver_cluster.h"

enum { SENTINEL_PORT = 26379 };

static const char ask_address[] = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster\r\n";
static const char lettuce[] = "CLIENT SETINFO LIB-NAME Lettuce(spring-data-redis_v4)\r\n";
static const char go_redis[] = "CLIENT SETINFO LIB-NAME go-redis(,go1.26)\r\n";
static const char se_redis[] = "CLIENT SETINFO LIB-NAME SE.Redis\r\n";
static const char redis_py[] = "CLIENT SETINFO LIB-NAME redis-py\r\n";

static bool is_open(struct sim_client *client)
{
    return sim_client_state(client) == SIM_CLIENT_OPEN;
}

/* Returns true if the node's Sentinel port completes this handshake. */
static bool greets(struct scene *scene, const struct machine *machine, const char *greeting)
{
    struct sim_client *client = client_by(scene, machine, SENTINEL_PORT, greeting);
    bool is_greeted = strcmp(scene->heard.data, "+OK\r\n") == 0;
    CHECK_EQ(is_open(client), is_greeted);
    hang_up(scene, client);
    return is_greeted;
}

/* ── Lettuce asks only the first Sentinel that greets it ─────────────────────────────────────── */

TEST(a_sentinel_that_is_cut_off_turns_only_lettuce_away)
{
    struct scene scene = scene_with(3, "sentinel-port", "26379");
    struct machine *follower = scene.nodes.first;
    struct sim_client *early = client_by(&scene, follower, SENTINEL_PORT, lettuce);
    CHECK(greets(&scene, follower, lettuce));
    cut_off(&scene.nodes, follower);
    run_ms(&scene, 5000);
    CHECK(!greets(&scene, follower, lettuce));
    CHECK(greets(&scene, follower, redis_py));
    CHECK(greets(&scene, scene.nodes.second, lettuce));
    CHECK(begins(call(&scene, early, "SENTINEL MASTER mymaster\r\n"), "-NOQUORUM"));
    CHECK(is_open(client_at(&scene, follower, lettuce)));
    sim_net_heal(scene.nodes.world);
    run_ms(&scene, 5000);
    CHECK(greets(&scene, follower, lettuce));
    scene_free(&scene);
}

TEST(a_sentinel_that_starts_turns_lettuce_away_until_it_knows_the_master)
{
    struct scene scene = scene_with(3, "sentinel-port", "26379");
    struct machine *at = scene.nodes.first;
    stop(at);
    sim_net_block(scene.nodes.world, scene.nodes.leader->node, at->node, /* blocked= */ true);
    start(at);
    run_ms(&scene, 300);
    CHECK(!greets(&scene, at, lettuce));
    scene_free(&scene);
}

/* ── elections ───────────────────────────────────────────────────────────────────────────────── */

TEST(libraries_that_wait_are_told_the_winner_of_an_election)
{
    const char *const greetings[] = { go_redis, se_redis, lettuce };
    for (size_t i = 0; i < ARRAY_COUNT(greetings); i++) {
        struct scene scene = scene_with(3, "sentinel-port", "26379");
        struct machine *survivors[] = { scene.nodes.first, scene.nodes.second };
        struct sim_client *patient[2], *hasty[2];
        char named[2][64];
        for (size_t at = 0; at < 2; at++) {
            patient[at] = client_by(&scene, survivors[at], SENTINEL_PORT, greetings[i]);
            hasty[at] = client_by(&scene, survivors[at], SENTINEL_PORT, redis_py);
        }
        stop(scene.nodes.leader);
        run_ms(&scene, 3);
        for (size_t at = 0; at < 2; at++) {
            say(patient[at], ask_address);
            say(hasty[at], ask_address);
        }
        for (size_t at = 0; at < 2; at++) {
            (void)snprintf(named[at], sizeof(named[at]), "%s", hear(&scene, hasty[at], 2));
            CHECK(begins(named[at], "*2"));
        }
        CHECK(strcmp(named[0], named[1]) != 0);
        run_ms(&scene, 1500);
        size_t winner = replica_is_leader(replica_on(&scene.nodes, survivors[1]));
        for (size_t at = 0; at < 2; at++) {
            CHECK(strcmp(hear(&scene, patient[at], 0), named[winner]) == 0);
        }
        start(scene.nodes.leader);
        scene_free(&scene);
    }
}

/* Stops the leader.  The survivors reach each other, but their votes wait for their disks. */
static void begin_slow_election(struct scene *scene)
{
    (void)client_at(scene, scene->nodes.first, "FAULT DISK DELAY 10000\r\n");
    (void)client_at(scene, scene->nodes.second, "FAULT DISK DELAY 10000\r\n");
    stop(scene->nodes.leader);
    run_ms(scene, 3);
}

TEST(a_question_waits_only_briefly_for_an_election)
{
    struct scene scene = scene_with(3, "chaos", "yes");
    struct sim_client *client = client_at(&scene, scene.nodes.first, go_redis);
    begin_slow_election(&scene);
    say(client, ask_address);
    CHECK_EQ(strlen(hear(&scene, client, 700)), 0);
    CHECK(begins(hear(&scene, client, 290), "*"));
    start(scene.nodes.leader);
    scene_free(&scene);
}

/* ── a master that is cut off ────────────────────────────────────────────────────────────────── */

TEST(a_master_that_is_cut_off_disconnects_the_libraries_that_would_stay)
{
    struct scene scene = scene_with(3, "replica-port", "6380");
    struct machine *master = scene.nodes.leader;
    struct sim_client *idle = client_by(&scene, master, REPLICA_PORT, se_redis);
    struct sim_client *blocked = client_by(&scene, master, REPLICA_PORT, lettuce);
    struct sim_client *other = client_by(&scene, master, REPLICA_PORT, redis_py);
    struct sim_client *direct = client_at(&scene, master, go_redis);
    (void)call(&scene, blocked, "BLPOP jobs 0\r\n");
    cut_off(&scene.nodes, master);
    run_ms(&scene, 2000);
    CHECK(is_open(idle));
    CHECK(begins(hear(&scene, blocked, 10000), "-NOQUORUM"));
    CHECK(!is_open(idle));
    CHECK(!is_open(blocked));
    CHECK(is_open(other) && is_open(direct));
    struct sim_client *later = client_by(&scene, master, REPLICA_PORT, se_redis);
    run_ms(&scene, 1000);
    CHECK(is_open(later));
    scene_free(&scene);
}

/* The library would send an unanswered write again, and a transaction without its WATCH. */
TEST(a_master_that_is_cut_off_first_answers_what_has_begun)
{
    struct scene scene = scene_with(3, "replica-port", "6380");
    struct machine *master = scene.nodes.leader;
    struct sim_client *writer = client_by(&scene, master, REPLICA_PORT, go_redis);
    struct sim_client *watcher = client_by(&scene, master, REPLICA_PORT, lettuce);
    CHECK(begins(call(&scene, watcher, "WATCH k\r\n"), "+OK"));
    cut_off(&scene.nodes, master);
    say(writer, "INCR k\r\n");
    CHECK(begins(hear(&scene, writer, 12000), "-UNKNOWN"));
    CHECK(!is_open(writer));
    CHECK(begins(call(&scene, watcher, "UNWATCH\r\n"), "+OK"));
    (void)hear(&scene, watcher, 1000);
    CHECK(!is_open(watcher));
    scene_free(&scene);
}

/* The client would find no other master, and could not return. */
TEST(a_node_that_reaches_most_members_keeps_its_clients_without_a_leader)
{
    const char *const options[] = { "groups", "1", "chaos", "yes", "replica-port", "6380", NULL };
    struct scene scene = { .nodes = several_with(1, 3, options) };
    struct sim_client *client = client_by(&scene, scene.nodes.first, REPLICA_PORT, go_redis);
    begin_slow_election(&scene);
    run_ms(&scene, 8000);
    CHECK(is_open(client) && begins(call(&scene, client, ask_address), "*-1"));
    start(scene.nodes.leader);
    scene_free(&scene);
}

TEST_MAIN
