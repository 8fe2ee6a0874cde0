/*
 * pipeline_order_test.c — pipelines: what a connection's next request waits for, which requests
 * share a commit, and when a request times out.
 */
#include "support/txn_cluster.h"

#include "request/front/pipeline_order.h"

/* ── the gate ────────────────────────────────────────────────────────────────────────────────── */

/* Requests that stay under way while the other nodes stand still. a and b are in two groups. */
static const struct {
    const char *text;
    uint64_t count;
    bool is_ordered;
} earlier[] = {
    { "SET a 1\r\n", 1, false },
    { "PUBLISH channel text\r\n", 1, false },
    { "MSET a 1 b 1\r\n", 1, false },
    { "SET a 1\r\nSET b 1\r\n", 2, true },
    { "CONSISTENCY QUORUM\r\nGET a\r\n", 2, false },
    { "WATCH a\r\n", 1, false },
};

/* For each of those, in order: W if this request waits for it, and a dot if it starts. */
static const struct {
    const char *text, *waits;
} next[ORDER_CLASSES] = {
    [ORDER_READ] = { "GET a\r\n", ".WW..." },
    [ORDER_WRITE] = { "INCR a\r\n", ".WW.W." },
    [ORDER_WIDE_READ] = { "MGET a b\r\n", ".W...." },
    [ORDER_WIDE_WRITE] = { "DEL a b\r\n", ".W..W." },
    [ORDER_QUEUED] = { "MULTI\r\n", ".W...." },
    [ORDER_EXEC] = { "EXEC 2 INCR a\r\n", ".W..WW" },
    [ORDER_LOCAL] = { "PING\r\n", ".W...." },
    [ORDER_SOLO_READ] = { "CLIENT ID\r\n", ".WWW.." },
    [ORDER_SOLO_WRITE] = { "WATCH a\r\n", ".WWWW." },
    [ORDER_PUBLISH] = { "PUBLISH channel text\r\n", "W.WWWW" },
    [ORDER_ALONE] = { "LASTSAVE\r\n", "WWWWWW" },
};

static struct sim_client *connect_to(const struct several *nodes, const struct machine *machine)
{
    struct sim_client *client = sim_client_connect(nodes->world, machine->node, PORT, NULL);
    wait_ms(nodes, 2);
    return client;
}

static void send_on(struct sim_client *client, const char *text)
{
    CHECK_EQ(sim_client_send(client, slice_from(text)), strlen(text));
}

static bool has_got(struct sim_client *client, const char *wanted)
{
    struct buffer got = { 0 };
    (void)sim_client_recv(client, &got);
    buffer_append_byte(&got, '\0');
    bool has = begins(got.data, wanted) && got.size == strlen(wanted) + 1;
    buffer_free(&got);
    return has;
}

/* The number of requests that have started on the node's newest connection. */
static uint64_t started_on_newest(const struct machine *machine)
{
    struct server *server = machine->minidb->server;
    struct conn *newest = NULL;
    for (struct conn *conn = NULL; (conn = server_next_conn(server, conn)) != NULL;) {
        newest = conn;
    }
    return newest != NULL ? conn_info(newest)->commands : 0;
}

TEST(each_class_waits_for_what_the_table_says)
{
    struct several nodes = several_with(
        1, 3, (const char *const[]){ "groups", "4", "strong-reads", "readindex", NULL });
    struct machine *here = nodes.machines[0];
    send_text(nodes.machines[1], "SUBSCRIBE channel\r\n");
    for (size_t before = 0; before < ARRAY_COUNT(earlier); before++) {
        CHECK(begins(ASK(here, "CONFIG", "SET", "ordered-pipelines",
                         earlier[before].is_ordered ? "yes" : "no"),
                     "+OK"));
        wait_ms(&nodes, 2000);
        sim_node_pause(nodes.machines[1]->node, SECOND / 10);
        sim_node_pause(nodes.machines[2]->node, SECOND / 10);
        struct sim_client *clients[ORDER_CLASSES];
        for (size_t class = 0; class < ORDER_CLASSES; class++) {
            clients[class] = connect_to(&nodes, here);
            send_on(clients[class], earlier[before].text);
            send_on(clients[class], next[class].text);
            wait_ms(&nodes, 2);
            uint64_t wanted = earlier[before].count + (next[class].waits[before] == '.');
            if (started_on_newest(here) != wanted) {
                printf("after %sthe gate is wrong for %s", earlier[before].text, next[class].text);
                CHECK_EQ(started_on_newest(here), wanted);
            }
        }
        wait_ms(&nodes, 2000);
        CHECK_EQ(started_on_newest(here), earlier[before].count + 1);
        for (size_t class = 0; class < ORDER_CLASSES; class++) {
            sim_client_close(clients[class]);
        }
    }
    several_free(&nodes);
}

/* The GETSET goes straight to its group, since nothing follows it yet.  Its reply shows that it ran
 * after the witness's writes, so what follows it has to see them too. */
TEST(neither_scan_nor_watch_overtakes_a_write_to_another_group)
{
    static const char *const laters[][2] = {
        { "SCAN 0 MATCH *new COUNT 9999", "}new\r\n" },
        { "WATCH {%p}new\r\nEXEC 2 GET {%p}new", "*1\r\n" },
    };
    struct scene scene = scene_new(55);
    for (uint32_t i = 0; i < ARRAY_COUNT(laters); i++) {
        CHECK(begins(request(&scene, scene.witness, "DEL {%p}new", 100), ":"));
        delay(&scene, scene.coordinator, scene.home);
        (void)request(&scene, scene.coordinator, "GETSET %h mine", 5);
        (void)request(&scene, scene.coordinator, laters[i][0], 15);
        CHECK(begins(request(&scene, scene.witness, "SET {%p}new 1", 30), "+OK"));
        CHECK(begins(request(&scene, scene.witness, "SET %h theirs", 30), "+OK"));
        CHECK(begins(heard(scene.coordinator, 500), "$6\r\ntheirs"));
        CHECK(strstr(heard(scene.coordinator, 0), laters[i][1]) != NULL);
    }
    several_free(&scene.nodes);
}

TEST(all_groups_take_writes_when_a_promotion_is_answered)
{
    struct scene scene = scene_new(56);
    CHECK(begins(request(&scene, scene.coordinator, "STANDBY BEGIN 7", 500), "*"));
    wait_ms(&scene.nodes, 100);
    CHECK(begins(request(&scene, scene.coordinator, "SET %p 1", 100), "-READONLY"));
    (void)request(&scene, scene.coordinator, "STANDBY PROMOTE FORCE", 0);
    for (int us = 0; heard(scene.coordinator, 0)[0] == '\0'; us += 10) {
        CHECK(us < 1000 * 1000);
        pass(scene.coordinator, 10 * 1000, /* until_answer= */ true);
    }
    CHECK(begins(heard(scene.coordinator, 0), "+OK"));
    const struct machine *machines[] = { scene.coordinator, scene.home, scene.part };
    for (size_t m = 0; m < ARRAY_COUNT(machines); m++) {
        const struct shard *shard = &machines[m]->minidb->shard;
        for (uint32_t p = 0; p < shard->keyspace.count; p++) {
            CHECK(!replica_is_leader(consensus_replica(shard->consensus, p)) ||
                  !kv_is_standby(shard->keyspace.partitions[p]));
        }
    }
    several_free(&scene.nodes);
}

TEST(a_write_waits_for_a_subscribe_and_runs_even_if_its_client_leaves_meanwhile)
{
    struct several nodes = several_new(5, 3);
    for (uint32_t stays = 0; stays < 2; stays++) {
        sim_node_pause(nodes.second->node, 2 * SECOND);
        struct sim_client *client = connect_to(&nodes, nodes.first);
        send_on(client, "HELLO 3\r\nSUBSCRIBE c\r\nINCR k\r\n");
        wait_ms(&nodes, 1500);
        CHECK_EQ(started_on_newest(nodes.first), 2);
        wait_ms(&nodes, stays * 2000);
        sim_client_close(client);
        wait_ms(&nodes, 3000);
        CHECK_EQ(number_of(ASK(nodes.leader, "DEL", "k")), 1);
    }
    several_free(&nodes);
}

TEST(a_connection_does_not_wait_for_another)
{
    struct several nodes = several_new(2, 3);
    struct sim_client *slow = connect_to(&nodes, nodes.leader);
    send_on(slow, "WAIT 9 3000\r\nDBSIZE\r\nROLE\r\n");
    wait_ms(&nodes, 10);
    send_text(nodes.leader, "SET k 1\r\nLASTSAVE\r\nSET k 2\r\nGET k\r\n");
    CHECK(strstr(answers(nodes.leader, 100), "+OK\r\n$1\r\n2\r\n") != NULL);
    CHECK(has_got(slow, ""));
    sim_client_close(slow);
    several_free(&nodes);
}

TEST(paused_writes_run_in_their_order_unless_their_client_has_gone)
{
    struct several nodes = several_new(3, 3);
    struct machine *here = nodes.leader;
    CHECK(begins(ASK(here, "CONFIG", "SET", "timeout", "1"), "+OK"));
    struct sim_client *clients[3];
    for (size_t i = 0; i < ARRAY_COUNT(clients); i++) {
        clients[i] = connect_to(&nodes, here);
    }
    CHECK(begins(ASK(here, "CLIENT", "PAUSE", "4000", "WRITE"), "+OK"));
    for (size_t i = ARRAY_COUNT(clients); i-- > 0;) {
        send_on(clients[i], "INCR k\r\n");
        wait_ms(&nodes, 10);
    }
    sim_client_close(clients[1]);
    wait_ms(&nodes, 4100); /* a client that waits is not idle */
    CHECK(has_got(clients[2], ":1\r\n"));
    CHECK(has_got(clients[0], ":2\r\n"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$1\r\n2\r\n"));
    sim_client_close(clients[0]);
    sim_client_close(clients[2]);
    several_free(&nodes);
}

/* The cluster's leader is still deciding one, and has to put the others off. */
TEST(commands_for_the_cluster_come_from_all_nodes_at_once)
{
    struct several nodes = several_new(8, 3);
    for (uint32_t i = 0; i < nodes.count; i++) {
        char text[64];
        (void)snprintf(text, sizeof(text), "ACL SETUSER user%u on\r\n", i);
        send_text(nodes.machines[i], text);
    }
    wait_ms(&nodes, 3000);
    CHECK(begins(ASK(nodes.machines[0], "ACL", "USERS"), "*4\r\n"));
    several_free(&nodes);
}

/* ── shared commits ──────────────────────────────────────────────────────────────────────────── */

static const char script[] = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 k\r\n";

/* Sends rounds of a script, a read, a write and a pop, and returns the entries that they took. */
static uint64_t entries_of_mixed(const struct several *nodes, struct machine *machine, int rounds)
{
    struct buffer sent = { 0 }, wanted = { 0 };
    CHECK(begins(ASK(machine, "SET", "k", "1000"), "+OK"));
    for (int i = 0; i < rounds; i++) {
        buffer_printf(&sent, "%sGET k\r\nINCR k\r\nRPUSH list %d\r\nLPOP list\r\n", script, i % 10);
        buffer_printf(&wanted, ":%d\r\n$4\r\n%d\r\n:%d\r\n:1\r\n$1\r\n%d\r\n", 1001 + 2 * i,
                      1001 + 2 * i, 1002 + 2 * i, i % 10);
    }
    buffer_append_byte(&sent, '\0');
    buffer_append_byte(&wanted, '\0');
    uint64_t before = replica_on(nodes, nodes->leader)->applied;
    send_text(machine, sent.data);
    CHECK(begins(answers(machine, 3000), wanted.data));
    buffer_free(&sent);
    buffer_free(&wanted);
    return replica_on(nodes, nodes->leader)->applied - before;
}

TEST(scripts_and_plain_commands_of_a_connection_share_commits)
{
    struct several nodes = several_new(4, 3);
    CHECK(entries_of_mixed(&nodes, nodes.leader, 100) < 50);
    CHECK(entries_of_mixed(&nodes, nodes.first, 100) < 50);
    several_free(&nodes);
}

TEST(json_is_told_versions_between_scripts)
{
    static const char incr[] =
        "{\"type\":\"CLIENT\",\"command\":\"EVAL \\\"return redis.call('INCR', 'k')\\\" 1 k\"}\n";
    struct several nodes = several_new(5, 3);
    struct machine *machines[] = { nodes.leader, nodes.first };
    for (size_t i = 0; i < ARRAY_COUNT(machines); i++) {
        struct sim_client *client = connect_to(&nodes, machines[i]);
        struct buffer got = { 0 };
        send_on(client, incr);
        send_on(client, "{\"type\":\"CLIENT\",\"command\":\"GET k\"}\n");
        send_on(client, incr);
        wait_ms(&nodes, 200);
        (void)sim_client_recv(client, &got);
        buffer_append_byte(&got, '\0');
        const char *second = strchr(got.data, '\n');
        const char *version = second != NULL ? strstr(second, "\"version\"") : NULL;
        CHECK(version != NULL && version < strchr(second + 1, '\n'));
        buffer_free(&got);
        sim_client_close(client);
    }
    several_free(&nodes);
}

/* After a write, the connection has seen more of the log than its node's replica has applied. */
TEST(a_flushed_script_does_not_run_at_a_follower_that_is_behind)
{
    static const char call[] = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 k\r\n";
    struct several nodes = several_with(9, 3, (const char *const[]){ "groups", "4", NULL });
    for (uint32_t i = 0; i < nodes.count; i++) {
        struct machine *here = nodes.machines[i];
        CHECK(begins(ASK(here, "EVAL", "return 1", "1", "k"), ":1"));
        CHECK(begins(ASK(nodes.machines[(i + 1) % nodes.count], "SCRIPT", "FLUSH"), "+OK"));
        wait_ms(&nodes, 200);
        halt_followers(&nodes, true);
        CHECK(begins(ASK(here, "SCRIPT", "LOAD", "return 2"), "$40"));
        send_text(here, call);
        CHECK(begins(answers(here, 300), "-NOSCRIPT"));
        halt_followers(&nodes, false);
        wait_ms(&nodes, 2000);
    }
    several_free(&nodes);
}

/* The split sends the MSET to the coordinator, which has no room for it until after the merge. */
TEST(a_write_stays_behind_a_transaction_through_a_split_and_a_merge)
{
    enum { ALL_ROOM = 1 << 20 };
    static const struct {
        const char *pipeline, *b;
    } rows[] = {
        { "MSET a 1 b 1\r\nAPPEND b 2\r\n", "$2\r\n12\r\n" },
        { "MSET a 1 b 1\r\nWATCH x\r\nAPPEND b 2\r\n", "$2\r\n12\r\n" },
        { "MSET a 1 b 1\r\nSET c 1\r\nFLUSHALL\r\nAPPEND b 2\r\n", "$1\r\n2\r\n" },
    };
    for (size_t i = 0; i < 2 * ARRAY_COUNT(rows); i++) {
        struct several nodes = several_with(
            11, 3, (const char *const[]){ "ordered-pipelines", i % 2 == 0 ? "yes" : "no", NULL });
        struct txns *txns = nodes.first->minidb->cluster.txns;
        struct sim_client *client = connect_to(&nodes, nodes.first);
        txns->batch_classes[BATCH_CLASS_KEYS].room_used += ALL_ROOM;
        CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "CLUSTER", "groups", "16"), "+OK"));
        for (uint32_t k = 0; k < 100000 && !replica_on(&nodes, nodes.leader)->is_frozen; k++) {
            pass(nodes.leader, SECOND / 20000, /* until_answer= */ false);
        }
        send_on(client, rows[i / 2].pipeline);
        wait_ms(&nodes, 1000);
        CHECK(!list_is_empty(&txns->waiting));
        CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "CLUSTER", "groups", "1"), "+OK"));
        wait_ms(&nodes, 2000);
        CHECK(consensus_whole(nodes.first->minidb->shard.consensus) != NULL);
        txns->batch_classes[BATCH_CLASS_KEYS].room_used -= ALL_ROOM;
        txns->may_launch = true;
        wait_ms(&nodes, 500);
        CHECK(begins(ASK(nodes.second, "GET", "b"), rows[i / 2].b));
        sim_client_close(client);
        several_free(&nodes);
    }
}

/* ── deadlines ───────────────────────────────────────────────────────────────────────────────── */

/* OBJECT is no guest of an overlay, and DBSIZE waits for the drain.  So each script takes a commit,
 * and each commit a pause. */
TEST(a_pipeline_that_makes_progress_does_not_time_out)
{
    static const char counting[] =
        "EVAL \"redis.call('DBSIZE') return redis.call('INCR', KEYS[1])\" 1 k\r\n";
    enum { ROUNDS = 150, PAUSE_MS = 40 };
    struct several nodes =
        several_with(6, 3, (const char *const[]){ "request-timeout", "500", NULL });
    struct machine *machines[] = { nodes.leader, nodes.first };
    for (size_t m = 0; m < ARRAY_COUNT(machines); m++) {
        struct buffer got = { 0 };
        struct sim_client *client = connect_to(&nodes, machines[m]);
        uint64_t waited_ms = 0;
        CHECK(begins(ASK(machines[m], "SET", "k", "0"), "+OK"));
        for (int i = 0; i < ROUNDS; i++) {
            send_on(client, counting);
            send_on(client, "OBJECT REFCOUNT k\r\n");
        }
        for (; waited_ms < 20000 && (got.size == 0 || !memmem(got.data, got.size, ":150\r\n", 6));
             waited_ms += PAUSE_MS + 1) {
            sim_node_pause(nodes.leader->node, PAUSE_MS * (SECOND / 1000));
            wait_ms(&nodes, PAUSE_MS + 1);
            buffer_append_byte(&got, ' ');
            (void)sim_client_recv(client, &got);
        }
        CHECK(waited_ms > 1000);
        CHECK(waited_ms < 20000);
        CHECK(memchr(got.data, '-', got.size) == NULL);
        sim_client_close(client);
        buffer_free(&got);
    }
    several_free(&nodes);
}

TEST(a_pipeline_that_stands_still_times_out_all_at_once)
{
    struct several nodes =
        several_with(7, 3, (const char *const[]){ "request-timeout", "500", NULL });
    cut_off(&nodes, nodes.leader);
    for (int i = 0; i < 15; i++) {
        send_text(nodes.leader, script);
        send_text(nodes.leader, "OBJECT REFCOUNT k\r\n");
    }
    uint32_t errors = 0;
    for (const char *at = answers(nodes.leader, 1200); (at = strchr(at, '\n')) != NULL; at++) {
        errors++;
    }
    CHECK_EQ(errors, 30);
    several_free(&nodes);
}

/* The script waits in the leader's queue until that node steps down, and then for a leader. */
TEST(a_request_keeps_its_deadline_from_one_executor_to_the_next)
{
    struct several nodes =
        several_with(7, 3, (const char *const[]){ "request-timeout", "2000", NULL });
    struct sim_client *other = connect_to(&nodes, nodes.leader);
    cut_off(&nodes, nodes.leader);
    send_on(other, "SET k 1\r\n");
    wait_ms(&nodes, 2);
    send_text(nodes.leader, script);
    CHECK_EQ(strlen(answers(nodes.leader, 1950)), 0);
    CHECK(!replica_is_leader(replica_on(&nodes, nodes.leader)));
    CHECK(begins(answers(nodes.leader, 100), "-NOQUORUM"));
    sim_client_close(other);
    several_free(&nodes);
}

TEST(a_read_before_a_script_is_confirmed_by_its_commit)
{
    static const char requests[] = "GET k\r\nEVAL \"return redis.call('INCR', KEYS[1])\" 1 k\r\n";
    struct several nodes = several_with(
        1, 3, (const char *const[]){ "chaos", "yes", "strong-reads", "readindex", NULL });
    sim_world_options(nodes.world)->segment_bytes_max = UINT32_MAX;
    CHECK(begins(ASK(nodes.leader, "SET", "k", "1"), "+OK"));
    uint64_t asked = replica_on(&nodes, nodes.leader)->sent_read_id;
    send_text(nodes.leader, requests);
    CHECK(begins(answers(nodes.leader, 50), "$1\r\n1\r\n:2\r\n"));
    CHECK_EQ(replica_on(&nodes, nodes.leader)->sent_read_id, asked);
    cut_off(&nodes, nodes.leader);
    send_text(nodes.leader, requests);
    CHECK(begins(answers(nodes.leader, 10000), "-NOQUORUM"));
    several_free(&nodes);
}

TEST(a_read_of_a_key_that_is_being_written_does_not_hold_up_the_script_behind_it)
{
    struct several nodes =
        several_with(1, 3, (const char *const[]){ "strong-reads", "readindex", NULL });
    static const char counts[] = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 k\r\n";
    sim_world_options(nodes.world)->segment_bytes_max = UINT32_MAX;
    send_text(nodes.leader, counts);
    CHECK(begins(answers(nodes.leader, 20), ":1\r\n"));
    sim_world_options(nodes.world)->sync_ns = SECOND / 10;
    send_text(nodes.first, "INCR hot\r\n");
    wait_ms(&nodes, 5);
    uint64_t logged = replica_on(&nodes, nodes.leader)->window_last;
    char requests[128];
    (void)snprintf(requests, sizeof(requests), "GET hot\r\n%s", counts);
    send_text(nodes.leader, requests);
    CHECK(begins(answers(nodes.leader, 10), "$-1\r\n"));
    CHECK_EQ(replica_on(&nodes, nodes.leader)->window_last, logged + 1);
    CHECK(begins(answers(nodes.leader, 500), ":2\r\n"));
    several_free(&nodes);
}

TEST_MAIN
