/*
 * known_queues_test.c — redelivery with no option set: which lists it covers, and when a job goes
 * back.  redeliver_faults_test.c has the same among faults.
 */
#include "support/redeliver_cluster.h"

#include "services/push/push.h"

static struct scene scene_of(const char *patterns)
{
    const char *const options[] = { "groups", "1", "redeliver", patterns, NULL };
    return (struct scene){ .nodes = several_with(1, 3, options) };
}

static struct scene scene_alone(void)
{
    struct machine *alone = machine_make(1);
    option(alone, "appendfsync", "always");
    start(alone);
    return (struct scene){ .nodes = { .world = alone->world,
                                      .count = 1,
                                      .machines = { alone },
                                      .leader = alone,
                                      .second = alone } };
}

static void cut_clients(const struct machine *machine, bool cuts)
{
    sim_net_block(machine->world, machine->node, NULL, cuts);
}

static void crash(struct scene *scene, struct machine *machine)
{
    stop(machine);
    cut_clients(machine, false);
    start(machine);
    run_ms(scene, 2 * (uint64_t)BACK_MS);
}

static int64_t ask_about(struct scene *scene, const char *command, const char *key,
                         const char *more)
{
    char line[128];
    (void)snprintf(line, sizeof(line), "%s %s %s\r\n", command, key, more);
    return count_of(scene, line);
}

static void say_about(struct sim_client *client, const char *command, const char *key)
{
    char line[128];
    (void)snprintf(line, sizeof(line), "%s %s\r\n", command, key);
    say(client, line);
}

static const struct {
    const char *key;
    bool is_known, is_claimed;
} lists[] = {
    { "queue:default", true, false },
    { "resque:queue:mail", true, false },
    { "huey.redis.shop", true, false },
    { "rq:queue:high", true, true },
    { "celery", true, true },
    { "\"celery\\x06\\x169\"", true, true },
    { "\"celery\\x06\\x16x\"", false, true },
    { "celery-slots", false, true },
    { "myqueue:tokens", false, true },
    { "queues:default:notify", false, true },
    { "Queue:a", false, true },
    { "none", false, true },
    { "mail", false, true },
};

/* Pops an element of each list, and crashes the node.  If `after_ms` is 0, no reply arrives. */
static void pop_all_and_crash(struct scene *scene, struct machine *at, uint64_t after_ms)
{
    struct sim_client *worker = client_at(scene, at, "PING\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
        CHECK_EQ(ask_about(scene, "RPUSH", lists[i].key, "job"), 1);
    }
    cut_clients(at, after_ms == 0);
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
        say_about(worker, "LPOP", lists[i].key);
    }
    run_ms(scene, after_ms == 0 ? 500 : after_ms);
    crash(scene, at);
}

TEST(a_crash_returns_the_jobs_of_the_known_queues_and_of_the_patterns)
{
    static const struct {
        const char *patterns;
        bool has_default, has_mail;
    } cases[] = {
        { "", true, false },
        { "mai*", true, true },
        { "none", false, false },
        { "mail none", false, true },
    };
    for (size_t c = 0; c < ARRAY_COUNT(cases); c++) {
        struct scene scene = scene_of(cases[c].patterns);
        pop_all_and_crash(&scene, c % 2 == 0 ? scene.nodes.leader : scene.nodes.first, 0);
        for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
            bool is_mail = strcmp(lists[i].key, "mail") == 0;
            CHECK_EQ(ask_about(&scene, "LLEN", lists[i].key, ""),
                     is_mail ? cases[c].has_mail : lists[i].is_known && cases[c].has_default);
        }
        CHECK_EQ(scene.nodes.second->minidb->cluster.members.settings.texts.redeliver.is_set,
                 c > 0);
        scene_free(&scene);
    }
}

TEST(only_a_job_that_may_be_claimed_has_a_grace_period)
{
    for (uint32_t has_star = 0; has_star < 2; has_star++) {
        struct scene scene = scene_of(has_star ? "*" : "");
        pop_all_and_crash(&scene, scene.nodes.first, 4 * (uint64_t)REDELIVER_PROMPT_MS);
        for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
            CHECK_EQ(ask_about(&scene, "LLEN", lists[i].key, ""),
                     lists[i].is_claimed && (lists[i].is_known || has_star));
        }
        scene_free(&scene);
    }
}

/* The second pop names a queue, but takes a token. */
TEST(the_default_covers_lists_in_all_databases_and_nothing_else)
{
    struct scene scene = scene_of("");
    struct sim_client *worker = client_at(&scene, scene.nodes.first,
                                          "SELECT 3\r\nRPUSH queue:l job\r\nRPUSH tokens t\r\nSADD "
                                          "queue:s t\r\nZADD queue:z 1 t\r\n");
    cut_clients(scene.nodes.first, true);
    say(worker,
        "BRPOP queue:l 0\r\nBRPOP queue:l tokens 0\r\nSPOP queue:s\r\nBZPOPMIN queue:z 0\r\n");
    run_ms(&scene, 500);
    crash(&scene, scene.nodes.first);
    (void)client_at(&scene, scene.nodes.second, "SELECT 3\r\nKEYS *\r\n");
    CHECK(begins(scene.heard.data, "+OK\r\n*1\r\n$7\r\nqueue:l"));
    scene_free(&scene);
}

enum leaving { CLOSES_AT_ONCE, VANISHES, FALLS_SILENT, IS_KILLED, LEAVINGS };

static int64_t returned_after_leaving(const char *patterns, const char *key, enum leaving how)
{
    struct scene scene = scene_of(patterns);
    struct machine *at = scene.nodes.first;
    struct sim_client *worker = client_at(&scene, at, "PING\r\n");
    CHECK_EQ(ask_about(&scene, "RPUSH", key, "job"), 1);
    run_ms(&scene, REDELIVER_RENEW_MS); /* The first election is long over then. */
    if (how == CLOSES_AT_ONCE || how == IS_KILLED) {
        sim_world_options(scene.nodes.world)->sync_ns = 100 * (uint64_t)MS;
    } else {
        cut_clients(at, true);
    }
    say_about(worker, "LPOP", key);
    run_ms(&scene, how == FALLS_SILENT ? 2 * (uint64_t)BACK_MS : 30);
    if (how == IS_KILLED) {
        char kill[64];
        (void)snprintf(kill, sizeof(kill), "CLIENT KILL TYPE normal ON %s\r\n", at->config.node_id);
        (void)client_at(&scene, at, kill);
    }
    hang_up(&scene, worker);
    cut_clients(at, false);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    sim_world_options(scene.nodes.world)->sync_ns = MS;
    struct sim_client *judge = client_at(&scene, scene.nodes.second, "PING\r\n");
    say_about(judge, "LLEN", key);
    int64_t count = number_of(hear(&scene, judge, 500));
    scene_free(&scene);
    return count;
}

TEST(a_client_that_leaves_returns_a_job_only_under_a_pattern)
{
    for (enum leaving how = 0; how < LEAVINGS; how++) {
        CHECK_EQ(returned_after_leaving("", "queue:a", how), 0);
        CHECK_EQ(returned_after_leaving("mail", "celery", how), 0);
        CHECK_EQ(returned_after_leaving("queue:*", "queue:a", how), 1);
    }
}

/* The cut is over before the leader would take the job back by itself. */
TEST(a_client_that_gives_up_on_a_node_without_a_leader_loses_no_job)
{
    for (uint32_t is_answered = 0; is_answered < 2; is_answered++) {
        struct scene scene = scene_of("");
        struct machine *at = scene.nodes.first;
        struct sim_client *worker = client_at(&scene, at, "RPUSH queue:a job\r\n");
        if (is_answered) {
            cut_clients(at, true);
        } else {
            sim_net_block(scene.nodes.world, scene.nodes.leader->node, at->node, true);
        }
        say(worker, "LPOP queue:a\r\n");
        run_ms(&scene, 30);
        cut_off(&scene.nodes, at);
        run_ms(&scene, 2000);
        hang_up(&scene, worker);
        run_ms(&scene, 100);
        sim_net_heal(scene.nodes.world);
        CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 0);
        run_ms(&scene, 2 * (uint64_t)BACK_MS);
        CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 1);
        scene_free(&scene);
    }
}

/* The client is gone before the answer, so it cannot have the job. */
TEST(nor_does_one_that_gives_up_soon_after_an_election)
{
    struct scene scene = scene_of("");
    struct machine *at = scene.nodes.first;
    struct sim_client *worker = client_at(&scene, at, "RPUSH queue:a job\r\n");
    run_ms(&scene, REDELIVER_RENEW_MS);
    (void)call(&scene, scene.nodes.leader->client, "FAILOVER\r\n");
    run_ms(&scene, 500);
    sim_world_options(scene.nodes.world)->sync_ns = 100 * (uint64_t)MS;
    say(worker, "LPOP queue:a\r\n");
    run_ms(&scene, 30);
    hang_up(&scene, worker);
    run_ms(&scene, 1000);
    CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 0);
    run_ms(&scene, BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 1);
    scene_free(&scene);
}

TEST(a_stop_returns_a_job_that_has_not_arrived)
{
    for (uint32_t leaves = 0; leaves < 2; leaves++) {
        struct scene scene = scene_of("");
        struct sim_client *worker =
            client_at(&scene, scene.nodes.first, "RPUSH queue:a one two\r\nLPOP queue:a\r\n");
        run_ms(&scene, REDELIVER_RENEW_MS); /* The first election is long over then. */
        if (leaves) {
            sim_world_options(scene.nodes.world)->sync_ns = 100 * (uint64_t)MS;
        } else {
            cut_clients(scene.nodes.first, true);
        }
        say(worker, "LPOP queue:a\r\n");
        run_ms(&scene, 30);
        begin_stop(scene.nodes.first);
        if (leaves) {
            hang_up(&scene, worker);
            run_ms(&scene, 300);
            sim_world_options(scene.nodes.world)->sync_ns = MS;
        }
        run_ms(&scene, 3 * (uint64_t)BACK_MS);
        CHECK(scene.stopped == scene.nodes.first);
        CHECK(begins(call(&scene, scene.nodes.second->client, "LRANGE queue:a 0 -1\r\n"),
                     "*1\r\n$3\r\ntwo"));
        scene_free(&scene);
    }
}

/* Only Celery drops a job when its subscription ends. */
TEST(disconnected_subscribers_cast_doubt_only_on_the_jobs_of_celery)
{
    static const char *const keys[] = { "celery", "queue:a", "rq:queue:a" };
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        struct scene scene = scene_of("");
        struct machine *at = scene.nodes.first;
        (void)client_at(&scene, at, "SUBSCRIBE control\r\n");
        struct sim_client *worker = client_at(&scene, at, "PING\r\n");
        CHECK_EQ(ask_about(&scene, "RPUSH", keys[i], "job"), 1);
        CHECK_EQ(push_disconnect_all(at->minidb->dispatch.push, /* is_cut_off= */ false), 1);
        say_about(worker, "LPOP", keys[i]);
        CHECK(strstr(hear(&scene, worker, 30), "job") != NULL);
        hang_up(&scene, worker);
        run_ms(&scene, BACK_MS);
        CHECK_EQ(ask_about(&scene, "LLEN", keys[i], ""), i == 0);
        scene_free(&scene);
    }
}

TEST(so_it_is_with_the_jobs_of_just_before)
{
    struct scene scene = scene_of("");
    struct machine *at = scene.nodes.first;
    (void)client_at(&scene, at, "SUBSCRIBE control\r\n");
    (void)client_at(&scene, at,
                    "RPUSH celery a b\r\nRPUSH rq:queue:a a b\r\nLPOP celery\r\nLPOP rq:queue:a\r\n"
                    "LPOP celery\r\nLPOP rq:queue:a\r\n");
    run_ms(&scene, 150);
    CHECK_EQ(push_disconnect_all(at->minidb->dispatch.push, /* is_cut_off= */ false), 1);
    run_ms(&scene, BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN celery\r\n"), 2);
    CHECK_EQ(count_of(&scene, "LLEN rq:queue:a\r\n"), 0);
    scene_free(&scene);
}

/* Its machine does not acknowledge the reply, as when it resets the connection. */
TEST(a_client_that_leaves_after_a_slow_answer_brings_no_job_back)
{
    struct scene scene = scene_alone();
    struct machine *at = scene.nodes.leader;
    struct sim_client *worker = client_at(&scene, at, "RPUSH queue:a job\r\n");
    run_ms(&scene, REDELIVER_RENEW_MS);
    sim_world_options(scene.nodes.world)->sync_ns = 1600 * (uint64_t)MS;
    cut_clients(at, true);
    say(worker, "LPOP queue:a\r\n");
    run_ms(&scene, 100);
    sim_world_options(scene.nodes.world)->sync_ns = MS;
    run_ms(&scene, 1700);
    hang_up(&scene, worker);
    cut_clients(at, false);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 0);
    scene_free(&scene);
}

/* Without its directory a node refuses even the writes that free memory. */
TEST(nor_does_a_long_refusal_of_writes)
{
    struct scene scene = scene_alone();
    struct machine *at = scene.nodes.leader;
    struct sim_client *worker = client_at(&scene, at, "RPUSH celery job\r\n");
    cut_clients(at, true);
    say(worker, "LPOP celery\r\n");
    run_ms(&scene, 30);
    sim_disk_move_dir(at->node, "/data", "/away");
    run_ms(&scene, 2000);
    cut_clients(at, false);
    run_ms(&scene, 2 * (uint64_t)POP_DOUBT_MS);
    sim_disk_move_dir(at->node, "/away", "/data");
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    CHECK(begins(call(&scene, at->client, "SET k v\r\n"), "+OK"));
    CHECK_EQ(count_of(&scene, "LLEN celery\r\n"), 0);
    scene_free(&scene);
}

TEST(the_default_refuses_no_pop_of_a_client_that_does_not_read)
{
    enum { AT_ONCE = 1024 };
    struct scene scene = scene_of("");
    struct machine *at = scene.nodes.leader;
    struct sim_client *greedy = client_at(
        &scene, at, "EVAL \"for i = 1, 20000 do redis.call('rpush', 'queue:a', i) end\" 0\r\n");
    run_ms(&scene, 500);
    cut_clients(at, true);
    for (uint32_t i = 0; i < REDELIVER_UNACKED_MAX + AT_ONCE; i++) {
        say(greedy, "LPOP queue:a\r\n");
        run_ms(&scene, i % AT_ONCE == 0 ? 50 : 0);
    }
    run_ms(&scene, 100);
    CHECK_EQ(count_of(&scene, "LLEN queue:a\r\n"), 20000 - REDELIVER_UNACKED_MAX - AT_ONCE);
    scene_free(&scene);
}

/* Without such workers, the node closes its ports before it sends clients to the balancer. */
TEST(a_stopping_node_accepts_connections_only_for_workers_that_may_claim)
{
    for (uint32_t has_rq = 0; has_rq < 2; has_rq++) {
        const char *const options[] = { "groups", "1", "moving-endpoint", "balancer", NULL };
        struct scene scene = { .nodes = several_with(1, 3, options) };
        struct machine *at = scene.nodes.first;
        (void)client_at(&scene, at, "HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS ON\r\n");
        (void)client_at(&scene, at,
                        has_rq ? "RPUSH rq:queue:a job\r\nBLPOP rq:queue:a 1\r\n"
                               : "RPUSH queue:a job\r\nBLPOP queue:a 1\r\n");
        begin_stop(at);
        run_ms(&scene, 5);
        struct sim_client *late = sim_client_connect(at->world, at->node, PORT, NULL);
        run_ms(&scene, 5);
        CHECK_EQ(sim_client_state(late) == SIM_CLIENT_OPEN, has_rq);
        sim_client_close(late);
        scene_free(&scene);
    }
}

TEST(lists_that_are_used_once_push_no_queue_out_of_the_checkup)
{
    struct scene scene = scene_of("");
    struct sim_client *client = client_at(&scene, scene.nodes.second, "PING\r\n");
    for (uint32_t i = 0; i < 10 * UNCOVERED_LISTS_MAX; i++) {
        char line[160];
        (void)snprintf(line, sizeof(line), "BLPOP reply:%060u %s 0.001\r\n", i,
                       i % 4 == 0 ? "mail" : "celery");
        (void)call(&scene, client, line);
    }
    const char *info = call(&scene, client, "INFO checkup\r\n");
    CHECK(strstr(info, "lists_without_redeliver:32\r") != NULL);
    CHECK(strstr(info, " mail ") != NULL && strstr(info, "celery") == NULL);
    scene_free(&scene);
}

TEST_MAIN
