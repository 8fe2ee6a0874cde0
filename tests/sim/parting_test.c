/*
 * parting_test.c — clients lose or leave their node, and none of their work is lost or doubled: at
 * a stop, a cut, a change of Sentinel's master, and a standstill.
 */
#include "several.h"

#include "control/loop/member.h"
#include "request/exec/txn/coordinator/commit/commit.h"
#include "services/push/push.h"

enum { MS = 1000 * 1000, BACK_MS = REDELIVER_AFTER_MS + 3000, CLIENTS_MAX = 16 };
enum { REPLICA_PORT = 6380 };

struct scene {
    struct several nodes;
    /* The scene closes these at its end, unless they are NULL. */
    struct sim_client *clients[CLIENTS_MAX];
    uint32_t clients_count;
    /* This node's stop is complete. */
    struct machine *stopped;
    struct buffer heard;
};

static struct scene scene_with(uint32_t count, const char *name, const char *value)
{
    const char *const options[] = { "groups", "1", "redeliver", "q", name, value, NULL };
    return (struct scene){ .nodes = several_with(1, count, options) };
}

static void scene_free(struct scene *scene)
{
    for (uint32_t i = 0; i < scene->clients_count; i++) {
        if (scene->clients[i] != NULL) {
            sim_client_close(scene->clients[i]);
        }
    }
    for (uint32_t i = 0; i < scene->nodes.count; i++) {
        struct machine *machine = scene->nodes.machines[i];
        (machine == scene->stopped ? machine_forget : machine_remove)(machine);
    }
    sim_world_free(scene->nodes.world);
    buffer_free(&scene->heard);
}

static void run_ms(struct scene *scene, uint64_t ms)
{
    uint64_t until_ns = sim_world_now_ns(scene->nodes.world) + ms * MS;
    for (struct sim_turn turn; sim_world_step(scene->nodes.world, until_ns, &turn);) {
        struct machine *machine = turn.node != NULL ? sim_node_owner(turn.node) : NULL;
        if (machine != NULL && node_run_once(machine->minidb) <= 0) {
            sim_client_close(machine->client);
            node_deinit(machine->minidb);
            sim_node_crash(machine->node, /* power_loss= */ false);
            io_free(machine->io);
            scene->stopped = machine;
        }
    }
}

/* Returns what the client has got after so long. */
static const char *hear(struct scene *scene, struct sim_client *client, uint64_t ms)
{
    run_ms(scene, ms);
    scene->heard.size = 0;
    (void)sim_client_recv(client, &scene->heard);
    buffer_append_byte(&scene->heard, '\0');
    return scene->heard.data;
}

static void say(struct sim_client *client, const char *lines)
{
    CHECK_EQ(sim_client_send(client, slice_from(lines)), strlen(lines));
}

static const char *call(struct scene *scene, struct sim_client *client, const char *lines)
{
    say(client, lines);
    return hear(scene, client, 30);
}

static struct sim_client *client_by(struct scene *scene, const struct machine *machine,
                                    uint16_t port, const char *lines)
{
    struct sim_client *client = sim_client_connect(machine->world, machine->node, port, NULL);
    CHECK(scene->clients_count < CLIENTS_MAX);
    scene->clients[scene->clients_count++] = client;
    run_ms(scene, 5);
    (void)call(scene, client, lines);
    return client;
}

static struct sim_client *client_at(struct scene *scene, const struct machine *machine,
                                    const char *lines)
{
    return client_by(scene, machine, PORT, lines);
}

static void hang_up(struct scene *scene, struct sim_client *client)
{
    for (uint32_t i = 0; i < scene->clients_count; i++) {
        scene->clients[i] = scene->clients[i] == client ? NULL : scene->clients[i];
    }
    sim_client_close(client);
}

/* Asks a node to which nothing happens. */
static int64_t count_of(struct scene *scene, const char *line)
{
    return number_of(call(scene, scene->nodes.second->client, line));
}

static void begin_stop(struct machine *machine)
{
    node_stop(machine->minidb);
    io_wake(machine->io);
}

/* ── workers ─────────────────────────────────────────────────────────────────────────────────── */

static const char take_job[] = "RPUSH q job\r\nBRPOP q 1\r\n";

/* Celery claims on another connection, and RQ on a new one. */
TEST(a_stopping_node_serves_claims_and_begins_no_pop)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct scene scene = scene_with(3, NULL, NULL);
        struct machine *at = i == 0 ? scene.nodes.leader : scene.nodes.first;
        struct sim_client *worker = client_at(&scene, at, take_job);
        CHECK_EQ(count_of(&scene, "RPUSH q next\r\n"), 1);
        begin_stop(at);
        run_ms(&scene, REDELIVER_GRACE_MS);
        CHECK(begins(call(&scene, worker, "INCR claims\r\n"), ":1"));
        (void)client_at(&scene, at, "MULTI\r\nINCR claims\r\nEXEC\r\n");
        CHECK(begins(scene.heard.data, "+OK\r\n+QUEUED\r\n*1\r\n:2"));
        for (uint32_t step = 0; step < 4; step++) {
            run_ms(&scene, 200);
            CHECK(begins(call(&scene, worker, "INCR steps\r\n"), ":"));
        }
        say(worker, "RPOP q\r\n");
        CHECK_EQ(strlen(hear(&scene, worker, BACK_MS)), 0);
        CHECK(scene.stopped == at);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 1);
        scene_free(&scene);
    }
}

/* The idle client never leaves, so the node waits for it as long as it may. */
TEST(a_node_that_sends_clients_away_accepts_claims)
{
    for (uint32_t is_balanced = 0; is_balanced < 2; is_balanced++) {
        struct scene scene = scene_with(3, "moving-endpoint", is_balanced ? "balancer" : "peer");
        struct machine *at = scene.nodes.first;
        struct sim_client *idle =
            client_at(&scene, at, "HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS ON\r\n");
        struct sim_client *worker = client_at(&scene, at, take_job);
        CHECK_EQ(count_of(&scene, "RPUSH q next\r\n"), 1);
        begin_stop(at);
        (void)client_at(&scene, at, "INCR claims\r\n");
        CHECK(begins(scene.heard.data, ":1"));
        run_ms(&scene, STOP_JOBS_MS_MAX);
        CHECK(strstr(call(&scene, idle, "PING\r\n"), "MOVING") != NULL);
        CHECK_EQ(*call(&scene, worker, "RPOP q\r\n") == '\0', is_balanced);
        if (!is_balanced) {
            (void)client_at(&scene, at, "INCR claims\r\n");
            CHECK(begins(scene.heard.data, ":2"));
        }
        run_ms(&scene, BACK_MS);
        CHECK(scene.stopped == at);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), is_balanced);
        scene_free(&scene);
    }
}

enum claim_fate { CLAIM_NONE, CLAIM_SERVED, CLAIM_TIMES_OUT, CLAIM_ABANDONED };

/* The worker's node is back before the leader would return the job. */
static int64_t returned_after_cut(enum claim_fate claim, bool is_at_leader)
{
    struct scene scene = scene_with(3, "request-timeout", claim == CLAIM_SERVED ? "20000" : "1000");
    struct machine *at = is_at_leader ? scene.nodes.leader : scene.nodes.first;
    struct sim_client *other = client_at(&scene, at, "GET k\r\n");
    struct sim_client *worker = client_at(&scene, at, take_job);
    other = claim == CLAIM_ABANDONED ? worker : other;
    cut_off(&scene.nodes, at);
    say(other, claim == CLAIM_NONE ? "BRPOP q 1\r\n" : "INCR claims\r\n");
    run_ms(&scene, 500);
    if (claim == CLAIM_ABANDONED) {
        hang_up(&scene, other);
    }
    run_ms(&scene, claim == CLAIM_ABANDONED ? 200 : 2000);
    sim_net_heal(scene.nodes.world);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    if (claim == CLAIM_SERVED || claim == CLAIM_TIMES_OUT) {
        CHECK(begins(hear(&scene, other, 0), claim == CLAIM_SERVED ? ":1" : "-"));
    }
    int64_t count = count_of(&scene, "LLEN q\r\n");
    scene_free(&scene);
    return count;
}

TEST(a_short_cut_returns_a_job_only_if_a_claim_may_have_failed)
{
    for (uint32_t is_at_leader = 0; is_at_leader < 2; is_at_leader++) {
        CHECK_EQ(returned_after_cut(CLAIM_TIMES_OUT, is_at_leader), 1);
        CHECK_EQ(returned_after_cut(CLAIM_ABANDONED, is_at_leader), 1);
        CHECK_EQ(returned_after_cut(CLAIM_NONE, is_at_leader), 0);
    }
    CHECK_EQ(returned_after_cut(CLAIM_SERVED, /* is_at_leader= */ false), 0);
}

enum mishap { MISHAP_NONE, MISHAP_CRASH, MISHAP_CUT };

/* The worker's node leads the queue, so its probes are prompt.  Only the claim is slow. */
static int64_t returned_after_slow_claim(bool is_slow, enum mishap mishap)
{
    static const char *const options[] = { "groups", "4", "redeliver", "{k}q", NULL };
    struct scene scene = { .nodes = several_with(1, 3, options) };
    struct machine *at = scene.nodes.leader;
    const struct shard *shard = &at->minidb->shard;
    char key[] = "claims-a", claim[48];
    while (
        key[7] < 'z' &&
        consensus_replica(shard->consensus, keyspace_partition(&shard->keyspace, slice_from(key)))
                ->leader != scene.nodes.first->minidb->shard.consensus->options.node) {
        key[7]++;
    }
    (void)snprintf(claim, sizeof(claim), "MULTI\r\nINCR %s\r\nEXEC\r\n", key);
    struct sim_client *other = client_at(&scene, at, "PING\r\n");
    (void)client_at(&scene, at, "RPUSH {k}q job\r\nBRPOP {k}q 1\r\n");
    sim_net_block(scene.nodes.world, at->node, scene.nodes.first->node, is_slow);
    say(other, claim);
    CHECK_EQ(strstr(hear(&scene, other, 700), ":1") == NULL, is_slow);
    if (mishap == MISHAP_CRASH) {
        sim_node_crash(at->node, /* power_loss= */ false);
        stop(at);
        start(at);
    } else if (mishap == MISHAP_CUT) {
        cut_off(&scene.nodes, at);
        run_ms(&scene, 6000);
    }
    sim_net_heal(scene.nodes.world);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    int64_t count = count_of(&scene, "LLEN {k}q\r\n");
    scene_free(&scene);
    return count;
}

TEST(a_claim_that_waits_for_another_group_keeps_its_pop_unsettled)
{
    CHECK_EQ(returned_after_slow_claim(/* is_slow= */ true, MISHAP_CRASH), 1);
    CHECK_EQ(returned_after_slow_claim(/* is_slow= */ true, MISHAP_CUT), 1);
    CHECK_EQ(returned_after_slow_claim(/* is_slow= */ true, MISHAP_NONE), 0);
    CHECK_EQ(returned_after_slow_claim(/* is_slow= */ false, MISHAP_CRASH), 0);
}

TEST(an_abandoned_first_transaction_may_be_a_claim_and_a_pop_is_none)
{
    for (uint32_t claims = 0; claims < 2; claims++) {
        struct scene scene = scene_with(3, NULL, NULL);
        struct machine *at = scene.nodes.first;
        (void)client_at(&scene, at, take_job);
        cut_off(&scene.nodes, at);
        struct sim_client *other =
            client_at(&scene, at, claims ? "MULTI\r\nINCR claims\r\nEXEC\r\n" : "LPOP q\r\n");
        run_ms(&scene, 500);
        hang_up(&scene, other);
        run_ms(&scene, 300);
        sim_net_heal(scene.nodes.world);
        run_ms(&scene, 2 * (uint64_t)BACK_MS);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), claims);
        scene_free(&scene);
    }
}

/* The node stands still right after the worker has closed, or already before. */
TEST(a_standstill_makes_no_abandoned_claim_seem_younger)
{
    for (uint32_t is_before = 0; is_before < 2; is_before++) {
        struct scene scene = scene_with(3, NULL, NULL);
        struct machine *at = scene.nodes.first;
        (void)client_at(&scene, at, take_job);
        cut_off(&scene.nodes, at);
        struct sim_client *other = client_at(&scene, at, "MULTI\r\nINCR claims\r\nEXEC\r\n");
        run_ms(&scene, 500);
        hang_up(&scene, other);
        run_ms(&scene, is_before ? 0 : 2);
        sim_node_pause(at->node, 900 * (uint64_t)MS);
        run_ms(&scene, 1000);
        sim_net_heal(scene.nodes.world);
        run_ms(&scene, 2 * (uint64_t)BACK_MS);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 1);
        scene_free(&scene);
    }
}

/* A process exits with a transaction under way, as RQ does when another node has failed. */
TEST(a_transaction_from_after_the_grace_period_is_no_claim)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = scene.nodes.first;
    (void)client_at(&scene, at, take_job);
    cut_off(&scene.nodes, at);
    (void)client_at(&scene, at, "GET unanswered\r\n"); /* So the node probes. */
    run_ms(&scene, 700);
    hang_up(&scene, client_at(&scene, at, "MULTI\r\nINCR other\r\nEXEC\r\n"));
    run_ms(&scene, 300);
    CHECK(server_stats(at->minidb->server)->given_up > 0);
    sim_net_heal(scene.nodes.world);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 0);
    scene_free(&scene);
}

/* The pop is answered long after the cut, and no request fails. */
static int64_t returned_after_close(bool subscribes, bool closes, uint64_t after_ms)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = scene.nodes.first;
    (void)client_at(&scene, at, subscribes ? "SUBSCRIBE control\r\n" : "PING\r\n");
    struct sim_client *worker = client_at(&scene, at, "BRPOP q 0\r\n");
    cut_off(&scene.nodes, at);
    run_ms(&scene, 10000);
    sim_net_heal(scene.nodes.world);
    run_ms(&scene, after_ms);
    CHECK_EQ(count_of(&scene, "RPUSH q job\r\n"), 1);
    CHECK(strstr(hear(&scene, worker, 1000), "job") != NULL);
    if (closes) {
        hang_up(&scene, worker);
    }
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    int64_t count = count_of(&scene, "LLEN q\r\n");
    scene_free(&scene);
    return count;
}

TEST(a_worker_that_starts_over_with_its_subscription_gets_its_job_back)
{
    CHECK_EQ(returned_after_close(/* subscribes= */ true, /* closes= */ true, 10000), 1);
    CHECK_EQ(returned_after_close(/* subscribes= */ true, /* closes= */ true, POP_DOUBT_MS), 0);
    CHECK_EQ(returned_after_close(/* subscribes= */ true, /* closes= */ false, 10000), 0);
    CHECK_EQ(returned_after_close(/* subscribes= */ false, /* closes= */ true, 10000), 0);
}

TEST(a_job_that_may_be_unread_when_subscribers_are_disconnected_goes_back)
{
    for (uint32_t waits_again = 0; waits_again < 2; waits_again++) {
        struct scene scene = scene_with(3, NULL, NULL);
        struct machine *at = scene.nodes.first;
        (void)client_at(&scene, at, "SUBSCRIBE control\r\n");
        struct sim_client *worker = client_at(&scene, at, take_job);
        say(worker, waits_again ? "BRPOP q 1\r\n" : "PING\r\n");
        run_ms(&scene, 2 * (uint64_t)REDELIVER_SETTLE_MS);
        CHECK_EQ(push_disconnect_all(at->minidb->dispatch.push, /* is_cut_off= */ false), 1);
        run_ms(&scene, BACK_MS);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), !waits_again);
        scene_free(&scene);
    }
}

TEST(a_job_that_is_unread_when_its_worker_follows_the_master_goes_back)
{
    for (uint32_t reads = 0; reads < 2; reads++) {
        struct scene scene = scene_with(3, "replica-port", "6380");
        struct sim_client *worker =
            client_by(&scene, scene.nodes.leader, REPLICA_PORT,
                      "CLIENT SETINFO LIB-NAME node-redis\r\nBRPOP q 0\r\n");
        cut_off(&scene.nodes, scene.nodes.leader);
        run_ms(&scene, 1500);
        sim_net_heal(scene.nodes.world);
        run_ms(&scene, 1000);
        CHECK_EQ(count_of(&scene, "RPUSH q job\r\n"), 1);
        run_ms(&scene, 700);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 0);
        CHECK(!reads || strstr(hear(&scene, worker, 0), "job") != NULL);
        hang_up(&scene, worker);
        run_ms(&scene, 2 * (uint64_t)BACK_MS);
        CHECK_EQ(count_of(&scene, "LLEN q\r\n"), !reads);
        scene_free(&scene);
    }
}

TEST(a_split_keeps_no_job_in_doubt_for_a_later_failure_to_return)
{
    struct scene scene = scene_with(3, "replica-port", "6380");
    struct machine *asked = scene.nodes.leader;
    /* Balancing leaves the new master alone for a minute. */
    CHECK(begins(call(&scene, asked->client, "FAILOVER\r\n"), "+OK"));
    run_ms(&scene, 2000);
    bool is_first = replica_is_leader(replica_on(&scene.nodes, scene.nodes.first));
    struct machine *master = is_first ? scene.nodes.first : scene.nodes.second;
    struct sim_client *worker = client_by(&scene, master, REPLICA_PORT,
                                          "CLIENT SETINFO LIB-NAME node-redis\r\nBRPOP q 0\r\n");
    (void)client_at(&scene, asked, "CONFIG SET CLUSTER groups 4\r\n");
    run_ms(&scene, 3000);
    CHECK_EQ(master->minidb->shard.consensus->count - 1, 4);
    CHECK_EQ(number_of(call(&scene, asked->client, "RPUSH q job\r\n")), 1);
    CHECK(strstr(hear(&scene, worker, 50), "job") != NULL);
    say(worker, "BRPOP q 0\r\n");
    run_ms(&scene, 1000);
    cut_off(&scene.nodes, master);
    run_ms(&scene, BACK_MS);
    CHECK_EQ(number_of(call(&scene, asked->client, "LLEN q\r\n")), 0);
    scene_free(&scene);
}

TEST(close_on_timeout_closes_in_the_place_of_the_error)
{
    static const struct {
        const char *sent, *heard;
        bool is_closed;
    } rows[] = {
        { "PING\r\nSET k v\r\nPING\r\n", "+PONG\r\n", true },
        { "GET k\r\n", "", true },
        { "SET k 1\r\nSET k 2\r\n", "-NOQUORUM", true },
        { "BRPOP q 1\r\n", "", true },
        { "EVAL \"return 1\" 1 k\r\n", "", true },
        { "PUBLISH c m\r\n", "", true },
        { "MULTI\r\nINCR n\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n", true },
        { "WATCH k\r\n", "-NOQUORUM", false },
        { "CONFIG SET CLUSTER redeliver r\r\n", "-NOQUORUM", false },
        { "{\"type\":\"CLIENT\",\"command\":\"GET k\"}\n", "NOQUORUM", false },
    };
    struct scene scene = scene_with(3, "close-on-timeout", "yes");
    (void)client_at(&scene, scene.nodes.first,
                    "GET k\r\nEVAL \"return {err='UNKNOWN in times'}\" 0\r\n");
    CHECK(strstr(scene.heard.data, "-UNKNOWN in times") != NULL);
    char locked[256];
    (void)snprintf(locked, sizeof(locked), "EVAL \"return {err='%s'}\" 0\r\n", txn_locked);
    CHECK(sim_client_state(client_at(&scene, scene.nodes.first, locked)) != SIM_CLIENT_OPEN);
    cut_off(&scene.nodes, scene.nodes.first);
    run_ms(&scene, 10000);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const struct machine *at = scene.nodes.first;
        struct sim_client *client = sim_client_connect(at->world, at->node, PORT, NULL);
        run_ms(&scene, 5);
        say(client, rows[i].sent);
        const char *heard = hear(&scene, client, 10000);
        CHECK(strstr(rows[i].heard, "NOQUORUM") == NULL ? strcmp(heard, rows[i].heard) == 0
                                                        : strstr(heard, rows[i].heard) != NULL);
        CHECK_EQ(sim_client_state(client) != SIM_CLIENT_OPEN, rows[i].is_closed);
        sim_client_close(client);
    }
    scene_free(&scene);
}

TEST(failures_at_a_node_that_is_in_touch_return_no_job)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = scene.nodes.first;
    struct sim_client *worker = client_at(&scene, at, take_job);
    CHECK(begins(call(&scene, worker, "EVAL \"return {err='NOQUORUM x'}\" 0\r\n"), "-NOQUORUM"));
    CHECK(server_stats(at->minidb->server)->given_up > 0);
    run_ms(&scene, BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 0);
    scene_free(&scene);
}

TEST(an_impatient_client_returns_no_job_while_another_node_fails)
{
    struct scene scene = scene_with(3, "election-timeout-ms", "1000");
    struct sim_client *impatient = client_at(&scene, scene.nodes.first, "GET k\r\n");
    (void)client_at(&scene, scene.nodes.first, take_job);
    cut_off(&scene.nodes, scene.nodes.leader);
    say(impatient, "INCR k\r\n");
    run_ms(&scene, 500);
    hang_up(&scene, impatient);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 0);
    scene_free(&scene);
}

TEST(a_claim_that_is_abandoned_in_a_standstill_returns_its_job)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct sim_client *worker = client_at(&scene, scene.nodes.first, take_job);
    sim_node_pause(scene.nodes.first->node, 2 * SECOND);
    say(worker, "INCR claims\r\n");
    hang_up(&scene, worker);
    run_ms(&scene, 2 * (uint64_t)BACK_MS);
    CHECK_EQ(count_of(&scene, "EXISTS claims\r\n"), 0);
    CHECK_EQ(count_of(&scene, "LLEN q\r\n"), 1);
    scene_free(&scene);
}

/* ── transactions ────────────────────────────────────────────────────────────────────────────── */

static void begin_drain(struct scene *scene, const struct machine *machine)
{
    char line[64];
    (void)snprintf(line, sizeof(line), "CLUSTER DRAIN %s\r\n", sim_node_name(machine->node));
    (void)client_at(scene, scene->nodes.second, line);
}

/* One client never ends its WATCH, so the node would have time to begin the other's next one. */
TEST(a_node_that_stops_or_leaves_ends_transactions_and_begins_none)
{
    for (uint32_t i = 0; i < 3; i++) {
        bool is_drained = i == 2;
        struct scene scene = scene_with(is_drained ? 4 : 3, NULL, NULL);
        struct machine *at = i == 0 ? scene.nodes.first : scene.nodes.leader;
        struct sim_client *client = client_at(&scene, at, "WATCH k\r\n");
        (void)client_at(&scene, at, "WATCH forgotten\r\n");
        if (is_drained) {
            begin_drain(&scene, at);
        } else {
            begin_stop(at);
        }
        for (uint32_t step = 0; step < 6000 && !at->minidb->cluster.is_stopping; step++) {
            run_ms(&scene, 10);
        }
        run_ms(&scene, STOP_TRANSACTIONS_MS_MAX / 2);
        CHECK(begins(call(&scene, at->client, "GET k\r\n"), "$-1"));
        CHECK(begins(call(&scene, client, "MULTI\r\nINCR k\r\nEXEC\r\n"),
                     "+OK\r\n+QUEUED\r\n*1\r\n:1"));
        say(client, "WATCH k\r\n");
        CHECK_EQ(strlen(hear(&scene, client, 3000)), 0);
        CHECK(scene.stopped == at);
        scene_free(&scene);
    }
}

/* ── a new master ────────────────────────────────────────────────────────────────────────────── */

enum { SENTINEL_PORT = 26379 };
enum handover { BY_FAILOVER, BY_STOP, BY_DRAIN, HANDOVERS };

static struct sim_client *listener_at(struct scene *scene, uint16_t port)
{
    struct sim_client *client =
        client_by(scene, scene->nodes.second, port, "SUBSCRIBE +switch-master\r\n");
    run_ms(scene, 200);
    return client;
}

/* As go-redis: the writer closes at the event, and would send its unanswered write again. */
static void write_until_switch(struct scene *scene, struct sim_client *writer,
                               struct sim_client *events)
{
    int64_t answered = 0;
    for (uint32_t i = 0; *hear(scene, events, 1) == '\0'; i++) {
        ASSERT(i < 60000);
        if (*hear(scene, writer, 0) != '\0') {
            answered++;
            say(writer, "INCR k\r\n");
        }
    }
    hang_up(scene, writer);
    run_ms(scene, 3000);
    say(scene->nodes.second->client, "INCRBY k 0\r\n");
    CHECK_EQ(number_of(hear(scene, scene->nodes.second->client, 1000)), answered);
}

static void follow_master(enum handover how, uint16_t port, const char *subscription)
{
    struct scene scene = scene_with(how == BY_DRAIN ? 4 : 3, "sentinel-port", "26379");
    struct machine *master = scene.nodes.leader;
    struct sim_client *events = client_by(&scene, scene.nodes.second, port, subscription);
    run_ms(&scene, 200);
    struct sim_client *writer = client_at(&scene, master, "SET k 0\r\n");
    if (how == BY_DRAIN) {
        begin_drain(&scene, master);
    }
    say(writer, "INCR k\r\n");
    run_ms(&scene, 1);
    if (how == BY_FAILOVER) {
        say(master->client, "FAILOVER\r\n");
    } else if (how == BY_STOP) {
        begin_stop(master);
    }
    write_until_switch(&scene, writer, events);
    scene_free(&scene);
}

TEST(no_write_has_run_that_is_unanswered_when_the_master_changes)
{
    for (enum handover how = 0; how < HANDOVERS; how++) {
        follow_master(how, PORT, "SUBSCRIBE +switch-master\r\n");
    }
    follow_master(BY_FAILOVER, SENTINEL_PORT, "SUBSCRIBE +switch-master\r\n");
    follow_master(BY_FAILOVER, SENTINEL_PORT, "PSUBSCRIBE switch-master +slave\r\n");
}

/* The meta group has no sessions, so its commands cannot be sent again. */
TEST(a_change_of_users_outlasts_a_handover)
{
    struct scene scene = scene_with(3, NULL, NULL);
    sim_world_options(scene.nodes.world)->disk_mean_ns = 3 * (uint64_t)MS;
    for (uint32_t round = 0; round < 30; round++) {
        struct machine *leader = NULL;
        for (uint32_t i = 0; i < 3; i++) {
            struct machine *at = scene.nodes.machines[i];
            leader = replica_is_leader(consensus_replica(at->minidb->shard.consensus, GROUP_META))
                         ? at
                         : leader;
        }
        CHECK(leader != NULL);
        struct sim_client *client = client_at(&scene, scene.nodes.machines[round % 3], "PING\r\n");
        say(client, round % 2 == 0 ? "ACL SETUSER shop on\r\n" : "ACL SETUSER shop off\r\n");
        run_ms(&scene, round / 3);
        say(leader->client, "FAILOVER\r\n");
        CHECK(begins(hear(&scene, client, 3000), "+OK"));
        CHECK(begins(hear(&scene, leader->client, 0), "+OK"));
        hang_up(&scene, client);
        scene.clients_count = 0;
    }
    scene_free(&scene);
}

/* After each FAILOVER another node is the master, so at least one is not where the ring puts it. */
/* The master's vote for itself waits for its disk, for longer than an election timeout. */
TEST(a_slow_disk_costs_the_master_no_election_at_a_split)
{
    for (uint32_t delay_ms = 20; delay_ms <= 100; delay_ms += 40) {
        struct scene scene = scene_with(3, "chaos", "yes");
        struct machine *master = scene.nodes.leader;
        const struct consensus *consensus = master->minidb->shard.consensus;
        char line[64];
        (void)snprintf(line, sizeof(line), "FAULT DISK DELAY %u\r\n", delay_ms);
        CHECK(begins(call(&scene, master->client, line), "+OK"));
        say(master->client, "CONFIG SET CLUSTER groups 4\r\n");
        for (uint32_t ms = 0; consensus->count == 2 || consensus->replicas[0]->leader == 0; ms++) {
            ASSERT(ms < 20000);
            run_ms(&scene, 1);
        }
        CHECK(replica_is_leader(consensus->replicas[0]));
        scene_free(&scene);
    }
}

static void hand_over_in_split(enum handover how, uint32_t late_ms)
{
    struct scene scene = scene_with(3, "chaos", "yes");
    struct machine *master = scene.nodes.leader;
    struct sim_client *events = client_at(&scene, master, "SUBSCRIBE +switch-master\r\n");
    struct sim_client *writer = client_at(&scene, master, "SET k 0\r\n");
    struct sim_client *admin = client_at(&scene, master, "FAULT DISK DELAY 60 ON ALL\r\n");
    const struct consensus *consensus = master->minidb->shard.consensus;
    say(master->client, "CONFIG SET CLUSTER groups 4\r\n");
    for (uint32_t ms = 0; !consensus->replicas[0]->is_frozen; ms++) {
        ASSERT(ms < 20000);
        run_ms(&scene, 1);
    }
    if (how == BY_STOP) {
        run_ms(&scene, late_ms);
        begin_stop(master);
        /* Its own subscriber hears of the successor only if the node stays for the handover. */
        CHECK(strstr(hear(&scene, events, 8000), "+switch-master") != NULL);
    } else {
        say(writer, "INCR k\r\n");
        run_ms(&scene, 1 + late_ms);
        CHECK(begins(call(&scene, admin, "FAILOVER\r\n"), "+OK"));
        write_until_switch(&scene, writer, events);
    }
    scene_free(&scene);
}

TEST(a_handover_in_the_middle_of_a_split_follows_the_split)
{
    for (uint32_t late_ms = 0; late_ms <= 120 && test_failures == 0; late_ms += 30) {
        hand_over_in_split(BY_FAILOVER, late_ms);
        hand_over_in_split(BY_STOP, late_ms);
    }
}

TEST(a_split_and_a_merge_leave_the_master_in_place)
{
    struct scene scene = scene_with(3, NULL, NULL);
    for (uint32_t round = 0; round < 2; round++) {
        struct machine **master = scene.nodes.machines;
        while (!replica_is_leader(replica_on(&scene.nodes, *master))) {
            master++;
        }
        CHECK(begins(call(&scene, (*master)->client, "FAILOVER\r\n"), "+OK"));
        run_ms(&scene, 2000);
        struct sim_client *events = listener_at(&scene, PORT);
        for (uint32_t merges = 0; merges < 2; merges++) {
            (void)client_at(&scene, *master,
                            merges ? "CONFIG SET CLUSTER groups 1\r\n"
                                   : "CONFIG SET CLUSTER groups 4\r\n");
            const struct consensus *consensus = (*master)->minidb->shard.consensus;
            for (uint32_t ms = 0;
                 consensus->count - 1 != (merges ? 1U : 4U) || consensus->replicas[0]->leader == 0;
                 ms++) {
                ASSERT(ms < 20000);
                run_ms(&scene, 1);
            }
            CHECK_EQ(strlen(hear(&scene, events, 5)), 0);
            (void)hear(&scene, events, 70000);
        }
    }
    scene_free(&scene);
}

/* node-redis does not subscribe again at a Sentinel that still answers. */
TEST(a_sentinel_closes_its_subscribers_only_when_it_is_cut_off)
{
    struct scene scene = scene_with(3, "sentinel-port", "26379");
    struct sim_client *events = listener_at(&scene, SENTINEL_PORT);
    struct sim_client *messages = client_at(&scene, scene.nodes.second, "SUBSCRIBE c\r\n");
    sim_node_pause(scene.nodes.second->node, 10 * SECOND);
    run_ms(&scene, 5000);
    say(scene.nodes.leader->client, "PUBLISH c missed\r\n");
    (void)hear(&scene, messages, 10000);
    CHECK(sim_client_state(messages) != SIM_CLIENT_OPEN);
    CHECK(sim_client_state(events) == SIM_CLIENT_OPEN);
    cut_off(&scene.nodes, scene.nodes.second);
    (void)hear(&scene, events, 10000);
    CHECK(sim_client_state(events) != SIM_CLIENT_OPEN);
    scene_free(&scene);
}

TEST(a_follower_that_is_cut_off_never_names_itself_as_the_master)
{
    static const char question[] = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster\r\n";
    struct scene scene = scene_with(3, NULL, NULL);
    struct sim_client *client = client_at(&scene, scene.nodes.first, question);
    char master[64];
    (void)snprintf(master, sizeof(master), "%s", scene.heard.data);
    cut_off(&scene.nodes, scene.nodes.first);
    for (uint32_t i = 0; i < 300; i++) {
        const char *named = call(&scene, client, question);
        CHECK(strcmp(named, master) == 0 || begins(named, "*-1"));
    }
    CHECK(begins(scene.heard.data, "*-1"));
    scene_free(&scene);
}

/* As ioredis with failoverDetector, which repeats only what gets no reply. */
TEST(a_client_that_half_closes_at_the_event_gets_no_error)
{
    static const char *const held[] = { "INCR k\r\n", "WATCH k\r\n", "GET k\r\nINCR k\r\n" };
    struct scene scene = scene_with(3, NULL, NULL);
    struct sim_client *clients[ARRAY_COUNT(held)];
    (void)listener_at(&scene, PORT);
    for (size_t i = 0; i < ARRAY_COUNT(held); i++) {
        clients[i] = client_at(&scene, scene.nodes.leader, "GET k\r\n");
    }
    CHECK(begins(call(&scene, scene.nodes.leader->client, "FAILOVER\r\n"), "+OK"));
    for (size_t i = 0; i < ARRAY_COUNT(held); i++) {
        (void)call(&scene, clients[i], held[i]);
        sim_client_shut_down(clients[i]);
    }
    for (size_t i = 0; i < ARRAY_COUNT(held); i++) {
        CHECK(strstr(hear(&scene, clients[i], SWITCHOVER_MS_MAX), "disconnected") == NULL);
        CHECK(sim_client_state(clients[i]) != SIM_CLIENT_OPEN);
    }
    CHECK_EQ(count_of(&scene, "EXISTS k\r\n"), 0);
    scene_free(&scene);
}

TEST(a_node_that_starts_and_has_not_met_the_master_names_none)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = scene.nodes.first;
    stop(at);
    sim_net_block(scene.nodes.world, scene.nodes.leader->node, at->node, /* blocked= */ true);
    start(at);
    run_ms(&scene, 300);
    CHECK(begins(call(&scene, at->client, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster\r\n"), "*-1"));
    scene_free(&scene);
}

TEST(a_transaction_ends_before_the_master_changes)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct sim_client *events = listener_at(&scene, PORT);
    struct sim_client *client = client_at(&scene, scene.nodes.leader, "WATCH k\r\n");
    struct sim_client *shared = client_at(&scene, scene.nodes.leader, "GET k\r\n");
    say(scene.nodes.leader->client, "FAILOVER\r\n");
    CHECK_EQ(strlen(hear(&scene, events, 200)), 0);
    CHECK(begins(call(&scene, shared, "PING\r\nGET k\r\n"), "+PONG\r\n$-1"));
    CHECK(
        begins(call(&scene, client, "MULTI\r\nINCR k\r\nEXEC\r\n"), "+OK\r\n+QUEUED\r\n*1\r\n:1"));
    CHECK(strstr(hear(&scene, events, 100), "+switch-master") != NULL);
    scene_free(&scene);
}

TEST(a_client_that_stays_waits_briefly_and_only_if_somebody_listens)
{
    for (uint32_t listens = 0; listens < 2; listens++) {
        struct scene scene = scene_with(3, "sentinel-port", "26379");
        struct sim_client *client = client_at(&scene, scene.nodes.leader, "GET k\r\n");
        (void)client_at(&scene, scene.nodes.leader, "WATCH forgotten\r\n");
        if (listens) {
            (void)listener_at(&scene, PORT);
        }
        CHECK(begins(call(&scene, scene.nodes.leader->client, "FAILOVER\r\n"), "+OK"));
        say(client, "INCR k\r\n");
        CHECK(begins(hear(&scene, client, listens ? SWITCHOVER_MS_MAX : 50), ":1"));
        CHECK(!replica_is_leader(replica_on(&scene.nodes, scene.nodes.leader)));
        scene_free(&scene);
    }
}

TEST(a_library_that_will_follow_the_master_is_given_more_time)
{
    static const char greeting[] = "CLIENT SETINFO LIB-NAME node-redis\r\nGET k\r\n";
    struct scene scene = scene_with(3, "replica-port", "6380");
    struct machine *master = scene.nodes.leader;
    struct sim_client *late = client_by(&scene, master, REPLICA_PORT, greeting);
    struct sim_client *deaf = client_by(&scene, master, REPLICA_PORT, greeting);
    struct sim_client *direct = client_at(&scene, master, greeting);
    struct sim_client *other = client_by(&scene, master, REPLICA_PORT, "GET k\r\n");
    (void)listener_at(&scene, PORT);
    CHECK(begins(call(&scene, master->client, "FAILOVER\r\n"), "+OK"));
    say(late, "INCR late\r\n");
    say(direct, "INCR direct\r\n");
    say(other, "INCR other\r\n");
    CHECK(begins(hear(&scene, direct, SWITCHOVER_MS_MAX), ":1"));
    CHECK(begins(hear(&scene, other, 0), ":1"));
    CHECK(begins(call(&scene, deaf, "GET k\r\nCLIENT ID\r\n"), "$-1\r\n:"));
    say(deaf, "INCR deaf\r\n");
    run_ms(&scene, SWITCHOVER_MS_MAX);
    hang_up(&scene, late);
    CHECK(begins(hear(&scene, deaf, SWITCHOVER_MS_MAX), ":1"));
    CHECK_EQ(count_of(&scene, "EXISTS late\r\n"), 0);
    scene_free(&scene);
}

/* Its connection is new, or so busy that it has never been silent. */
TEST(a_library_is_held_from_its_first_write_on)
{
    struct scene scene = scene_with(3, "replica-port", "6380");
    struct machine *master = scene.nodes.leader;
    struct sim_client *named = client_at(&scene, master, "CLIENT SETINFO LIB-NAME ioredis\r\n");
    struct sim_client *sent = client_by(&scene, master, REPLICA_PORT, "PING\r\n");
    struct sim_client *piped = client_at(&scene, master, "PING\r\n");
    (void)listener_at(&scene, PORT);
    CHECK(begins(call(&scene, master->client, "FAILOVER\r\n"), "+OK"));
    run_ms(&scene, 100);
    CHECK(begins(call(&scene, named, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster\r\n"), "*2"));
    say(named, "INCR named\r\n");
    say(sent, "INCR sent\r\n");
    say(piped, "INCR piped\r\n");
    hang_up(&scene, named);
    hang_up(&scene, sent);
    hang_up(&scene, piped);
    run_ms(&scene, 3000);
    CHECK_EQ(count_of(&scene, "EXISTS named\r\n"), 0);
    CHECK_EQ(count_of(&scene, "EXISTS sent\r\n"), 0);
    CHECK_EQ(count_of(&scene, "EXISTS piped\r\n"), 1);
    scene_free(&scene);
}

/* ── which input is dropped ──────────────────────────────────────────────────────────────────── */

enum occasion { STANDSTILL, SHORT_STANDSTILL, AFTER_SWITCH, BEFORE_SWITCH };

/* The first client has given up its write.  The others send and close on purpose. */
static void check_closes(enum occasion event, bool drops)
{
    static const char *const lines[][2] = {
        { "GET k\r\n", "INCR abandoned\r\n" },
        { "PING\r\n", "INCR k\r\nINCR k\r\n" },
        { "PING\r\n", "SELECT 0\r\nGET k\r\nROLE\r\nINCR k\r\n" },
        { "PING\r\n", "INCR k\r\nROLE\r\nINCR k\r\n" },
        { "GET k\r\nCLIENT REPLY OFF\r\n", "INCR k\r\n" },
        { "GET k\r\n", "CLIENT REPLY OFF\r\nINCR k\r\n" },
    };
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = event == STANDSTILL ? scene.nodes.first : scene.nodes.leader;
    struct sim_client *clients[ARRAY_COUNT(lines)];
    sim_world_options(scene.nodes.world)->segment_bytes_max = UINT32_MAX;
    (void)listener_at(&scene, PORT);
    for (size_t i = 0; i < ARRAY_COUNT(lines); i++) {
        clients[i] = client_at(&scene, at, lines[i][0]);
    }
    if (event == STANDSTILL || event == SHORT_STANDSTILL) {
        sim_node_pause(at->node, event == STANDSTILL ? 2 * SECOND : SECOND / 5);
    } else {
        say(at->client, "FAILOVER\r\n");
    }
    run_ms(&scene, event == BEFORE_SWITCH ? 5 : 100);
    for (size_t i = 0; i < ARRAY_COUNT(lines); i++) {
        say(clients[i], lines[i][1]);
        hang_up(&scene, clients[i]);
    }
    run_ms(&scene, 5000);
    CHECK_EQ(count_of(&scene, "EXISTS abandoned\r\n"), !drops);
    CHECK_EQ(count_of(&scene, "INCRBY k 0\r\n"), 7);
    CHECK_EQ(server_stats(at->minidb->server)->input_dropped, drops);
    scene_free(&scene);
}

TEST(a_standstill_drops_only_what_was_abandoned)
{
    check_closes(STANDSTILL, /* drops= */ true);
    check_closes(SHORT_STANDSTILL, /* drops= */ false);
}

TEST(a_new_master_drops_only_what_was_abandoned)
{
    check_closes(AFTER_SWITCH, /* drops= */ true);
    check_closes(BEFORE_SWITCH, /* drops= */ false);
}

TEST(what_is_given_up_before_the_master_changes_does_not_run)
{
    struct scene scene = scene_with(3, NULL, NULL);
    struct machine *at = scene.nodes.leader;
    (void)listener_at(&scene, PORT);
    (void)client_at(&scene, at, "WATCH forgotten\r\n");
    struct sim_client *worker = client_at(&scene, at, "RPUSH plain job\r\n");
    struct sim_client *writer = client_at(&scene, at, "GET k\r\n");
    (void)call(&scene, at->client, "FAILOVER\r\n");
    (void)call(&scene, worker, "LPOP plain\r\n");
    hang_up(&scene, worker);
    say(writer, "INCR k\r\n");
    run_ms(&scene, 300);
    hang_up(&scene, writer);
    run_ms(&scene, 3000);
    CHECK_EQ(count_of(&scene, "LLEN plain\r\n"), 1);
    CHECK_EQ(count_of(&scene, "EXISTS k\r\n"), 0);
    scene_free(&scene);
}

/* The first piece of one file ends within a request, and that of the other with a block. */
TEST(a_standstill_drops_nothing_of_a_file_that_is_piped_in)
{
    struct scene scene = scene_with(3, NULL, NULL);
    char block[1024 + 1];
    (void)snprintf(block, sizeof(block), "SET a %01016d\r\n", 0);
    sim_world_options(scene.nodes.world)->segment_bytes_max = UINT32_MAX;
    struct sim_client *cut = client_at(&scene, scene.nodes.first, "SET a 1\r\nINCR");
    struct sim_client *whole = client_at(&scene, scene.nodes.first, block);
    sim_node_pause(scene.nodes.first->node, 2 * SECOND);
    say(cut, " k\r\n");
    say(whole, "INCR k\r\n");
    hang_up(&scene, cut);
    hang_up(&scene, whole);
    run_ms(&scene, 5000);
    CHECK_EQ(count_of(&scene, "INCRBY k 0\r\n"), 2);
    scene_free(&scene);
}

/* The scene plays the keepalive thread, which misses its turns while the process is stopped. */
TEST(a_long_command_hides_no_standstill)
{
    for (uint32_t stands = 0; stands < 2; stands++) {
        struct scene scene = scene_with(3, NULL, NULL);
        struct machine *at = scene.nodes.first;
        struct sim_client *client = client_at(&scene, at, "GET k\r\n");
        sim_node_pause(at->node, 2 * SECOND);
        say(client, "INCR k\r\n");
        hang_up(&scene, client);
        for (uint32_t step = 1; step < 20; step++) {
            run_ms(&scene, 100);
            if (!stands || step == 1 || step == 19) {
                member_stand_in(&at->minidb->cluster);
            }
        }
        run_ms(&scene, 3000);
        CHECK_EQ(count_of(&scene, "EXISTS k\r\n"), !stands);
        scene_free(&scene);
    }
}

TEST_MAIN
