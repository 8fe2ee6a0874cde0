/*
 * cross_group_batch_test.c — pipelines across groups: steps by group, and batches that clients
 * share.
 */
#include "support/txn_cluster.h"

enum { GROUPS = 8, KEYS = 48, CLIENTS = 20 };

static struct scene scene_grouped(uint64_t seed)
{
    return scene_of_groups(seed, "8", "readindex");
}

/* "COMMAND k0", "COMMAND k1" ... as one pipeline. */
static void send_for_all(struct machine *machine, const char *command)
{
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < KEYS; i++) {
        buffer_printf(&text, "%s k%u\r\n", command, i);
    }
    machine->answer.size = 0;
    CHECK_EQ(sim_client_send(machine->client, buffer_slice(&text)), text.size);
    buffer_free(&text);
}

static uint32_t count_of(const char *text, const char *part)
{
    uint32_t count = 0;
    for (const char *at = text; (at = strstr(at, part)) != NULL; at++) {
        count++;
    }
    return count;
}

/* In the logs of all groups together. */
static uint64_t entries_of(const struct scene *scene)
{
    uint64_t entries = 0;
    for (uint32_t i = 0; i < scene->nodes.count; i++) {
        const struct consensus *consensus = scene->nodes.machines[i]->minidb->shard.consensus;
        for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) {
            const struct replica *replica = consensus->replicas[slot];
            entries += replica_is_leader(replica) ? replica->window_last : 0;
        }
    }
    return entries;
}

static void check_no_records(const struct scene *scene)
{
    for (uint32_t i = 0; i < scene->nodes.count; i++) {
        const struct keyspace *keyspace = &scene->nodes.machines[i]->minidb->shard.keyspace;
        for (uint32_t p = 0; p < keyspace->count; p++) {
            CHECK_EQ(prepared_all(keyspace->partitions[p]).left.size, 0);
        }
    }
}

static void connect_all(const struct scene *scene, struct sim_client *clients[CLIENTS])
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        clients[i] = sim_client_connect(scene->nodes.world, scene->witness->node, PORT, NULL);
    }
    wait_ms(&scene->nodes, 10);
}

/* Each has keys of its own in two groups.  The last one's second key is `last` instead. */
static void send_pairs(const struct scene *scene, struct sim_client *clients[CLIENTS],
                       const char *last)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        char own[32], line[128];
        (void)snprintf(own, sizeof(own), "{%s}%u", scene->p, i);
        (void)snprintf(line, sizeof(line), "INCR {%s}%u\r\nINCR %s\r\n", scene->h, i,
                       i + 1 < CLIENTS ? own : last);
        CHECK_EQ(sim_client_send(clients[i], slice_from(line)), strlen(line));
    }
}

static void check_and_close(struct sim_client *client, const char *wanted)
{
    struct buffer answer = { 0 };
    (void)sim_client_recv(client, &answer);
    buffer_append_byte(&answer, '\0');
    CHECK(begins(answer.data, wanted));
    buffer_free(&answer);
    sim_client_close(client);
}

/* Of the key p, for a transaction that is older than any other. */
static struct holder *lock_for_ever(const struct scene *scene)
{
    struct participant *participant = &scene->part->minidb->cluster.txns->participant;
    const struct keyspace *keyspace = &scene->part->minidb->shard.keyspace;
    struct holder *stuck = holder_new(
        participant, keyspace_partition(keyspace, slice_from(scene->p)), (struct txn_id){ 1, 1 });
    hash_set_add(&stuck->own.lock.keys.writes, keyspace_hash(keyspace, slice_from(scene->p)));
    stuck->due_ms = UINT64_MAX;
    return stuck;
}

TEST(a_pipeline_takes_two_entries_in_each_group)
{
    struct scene scene = scene_grouped(1);
    uint64_t entries = entries_of(&scene), rounds = stats_of(&scene)->rounds;
    /* A pipeline that arrives in two segments is two batches. */
    sim_world_options(scene.nodes.world)->segment_bytes_max = UINT32_MAX;
    send_for_all(scene.coordinator, "INCR");
    CHECK_EQ(count_of(heard(scene.coordinator, 50), ":1\r\n"), KEYS);
    CHECK_EQ(entries_of(&scene) - entries, 2 * GROUPS);
    CHECK_EQ(stats_of(&scene)->rounds - rounds, 3);
    send_for_all(scene.witness, "GET");
    CHECK_EQ(count_of(heard(scene.witness, 50), "$1\r\n1\r\n"), KEYS);
    wait_ms(&scene.nodes, 1000);
    check_no_records(&scene);
    several_free(&scene.nodes);
}

/* As after a merge, the one group has a write that is prepared and not yet committed. */
TEST(a_backup_of_one_group_waits_for_prepared_writes_in_any_partition)
{
    struct scene scene = scene_grouped(5);
    (void)request(&scene, scene.witness, "CONFIG SET CLUSTER groups 1", 1000);
    wait_ms(&scene.nodes, 10000);
    for (uint32_t i = 0; i < scene.nodes.count; i++) {
        if (consensus_leads_whole(scene.nodes.machines[i]->minidb->shard.consensus)) {
            scene.part = scene.nodes.machines[i];
        }
    }
    CHECK(consensus_leads_whole(scene.part->minidb->shard.consensus));
    struct holder *prepared = lock_for_ever(&scene);
    prepared->own.lock.hides = true;
    CHECK_EQ(strlen(request(&scene, scene.witness, "READOUT %h ALL", 100)), 0);
    holder_free(&scene.part->minidb->cluster.txns->participant, prepared);
    CHECK(strstr(heard(scene.witness, 100), "ticket") != NULL);
    several_free(&scene.nodes);
}

TEST(a_prepared_batch_outlives_a_split_a_merge_and_a_leader)
{
    static const char *const changes[] = { "CONFIG SET CLUSTER groups 32",
                                           "CONFIG SET CLUSTER groups 2", NULL };
    for (uint32_t i = 0; i < ARRAY_COUNT(changes); i++) {
        struct scene scene = scene_grouped(2 + i);
        uint32_t pipelines = 0;
        if (changes[i] != NULL) {
            (void)request(&scene, scene.witness, changes[i], 0);
        }
        while (pipelines < 2000 && scene.home->minidb->shard.consensus->count == GROUPS + 1) {
            char wanted[16];
            (void)snprintf(wanted, sizeof(wanted), ":%u\r\n", ++pipelines);
            send_for_all(scene.coordinator, "INCR");
            if (changes[i] == NULL) {
                await_holder(&scene, scene.part, HOLDER_FINISHING);
                sim_node_crash(scene.part->node, /* power_loss= */ true);
                stop(scene.part);
                start(scene.part);
            }
            for (uint32_t ms = 0; ms < 3000 && count_of(heard(scene.coordinator, 1), "\n") < KEYS;
                 ms++) {
            }
            CHECK_EQ(count_of(heard(scene.coordinator, 0), wanted), KEYS);
            if (changes[i] == NULL) {
                break;
            }
        }
        CHECK(pipelines < 2000);
        char wanted[16];
        (void)snprintf(wanted, sizeof(wanted), ":%u\r\n", pipelines + 1);
        send_for_all(scene.home, "INCR");
        CHECK_EQ(count_of(heard(scene.home, 5000), wanted), KEYS);
        check_no_records(&scene);
        several_free(&scene.nodes);
    }
}

TEST(only_requests_for_the_same_group_follow_each_other_without_a_transaction)
{
    struct scene scene = scene_grouped(5);
    uint64_t rounds = stats_of(&scene)->rounds;
    delay(&scene, scene.coordinator, scene.home);
    (void)request(&scene, scene.coordinator, "INCR %h\r\nINCR {%h}a", 5);
    (void)request(&scene, scene.coordinator, "INCR {%h}b", 5);
    CHECK_EQ(stats_of(&scene)->running, 0);
    (void)request(&scene, scene.coordinator, "INCR %p", 20);
    CHECK(begins(request(&scene, scene.part, "GET %p", 30), "$1\r\n0"));
    CHECK_EQ(count_of(heard(scene.coordinator, 300), ":1\r\n"), 4);
    CHECK_EQ(stats_of(&scene)->rounds, rounds);
    several_free(&scene.nodes);
}

TEST(unrelated_pipelines_share_their_rounds)
{
    struct scene scene = scene_grouped(6);
    struct sim_client *clients[CLIENTS];
    const struct txn_stats *stats = txns_stats(scene.witness->minidb->cluster.txns);
    uint64_t rounds = stats->rounds;
    connect_all(&scene, clients);
    send_pairs(&scene, clients, scene.p);
    wait_ms(&scene.nodes, 50);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        check_and_close(clients[i], ":1\r\n:1\r\n");
    }
    CHECK(stats->rounds - rounds < CLIENTS); /* each alone would take three */
    several_free(&scene.nodes);
}

TEST(a_stuck_key_holds_up_neither_a_batch_nor_its_other_keys)
{
    struct scene scene = scene_grouped(7);
    struct sim_client *clients[CLIENTS];
    struct holder *stuck = lock_for_ever(&scene);
    connect_all(&scene, clients);
    wait_ms(&scene.nodes, 500);
    send_pairs(&scene, clients, scene.p);
    wait_ms(&scene.nodes, 50);
    for (uint32_t i = 0; i + 1 < CLIENTS; i++) {
        check_and_close(clients[i], ":1\r\n:1\r\n");
    }
    CHECK(begins(request(&scene, scene.home, "INCR {%h}19", 50), ":1"));
    CHECK(begins(request(&scene, scene.witness, "MSET {%h}19 5 {%p}x 1", 50), "+OK"));
    (void)request(&scene, scene.home, "INCR {%h}z\r\nINCR {%p}z\r\nINCR %p", 0);
    wait_ms(&scene.nodes, 2000);
    (void)request(&scene, scene.coordinator, "INCR {%h}y\r\nINCR %p\r\nINCR {%h}y", 0);
    wait_ms(&scene.nodes, 4000);
    check_and_close(clients[CLIENTS - 1], ":6\r\n-TRYAGAIN");
    CHECK(begins(heard(scene.home, 0), ":1\r\n:1\r\n-TRYAGAIN"));
    holder_free(&scene.part->minidb->cluster.txns->participant, stuck);
    CHECK(begins(heard(scene.coordinator, 200), ":1\r\n:1\r\n:2\r\n"));
    several_free(&scene.nodes);
}

TEST(a_batch_that_waits_for_long_does_not_slow_its_pool)
{
    struct scene scene = scene_grouped(11);
    struct sim_client *clients[CLIENTS];
    char other[16], line[64];
    connect_all(&scene, clients);
    key_find(scene.witness, NULL, other);
    struct holder *stuck = lock_for_ever(&scene);
    stuck->own.lock.hides = true;
    stuck->is_shared = true; /* so it never counts as stuck */
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < KEYS; i++) {
        buffer_printf(&text, "EXISTS %s\r\nEXISTS {%s}x\r\n", scene.p, scene.h);
    }
    CHECK_EQ(sim_client_send(clients[0], buffer_slice(&text)), text.size);
    wait_ms(&scene.nodes, 1000);
    (void)snprintf(line, sizeof(line), "GET %%h\r\nGET %s", other);
    for (uint32_t i = 0; i < 3; i++) {
        CHECK(begins(request(&scene, scene.witness, line, 20), "$1\r\n0\r\n"));
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        sim_client_close(clients[i]);
    }
    buffer_free(&text);
    several_free(&scene.nodes);
}

TEST(a_disputed_partition_fails_only_its_own_reads)
{
    struct scene scene = scene_grouped(8);
    const struct keyspace *keyspace = &scene.part->minidb->shard.keyspace;
    uint32_t partition = keyspace_partition(keyspace, slice_from("k0")), there = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[8];
        (void)snprintf(key, sizeof(key), "k%u", i);
        there += keyspace_partition(keyspace, slice_from(key)) == partition;
    }
    stop_comparing(&scene.nodes); /* A comparison would end the dispute. */
    for (uint32_t i = 0; i < scene.nodes.count; i++) {
        shard_set_disputed(&scene.nodes.machines[i]->minidb->shard, partition, /* disputed= */ 1);
    }
    send_for_all(scene.coordinator, "EXISTS");
    const char *answer = heard(scene.coordinator, 100);
    CHECK_EQ(count_of(answer, "-CLUSTERDOWN"), there);
    CHECK_EQ(count_of(answer, ":0\r\n"), KEYS - there);
    several_free(&scene.nodes);
}

TEST(a_long_reply_leaves_its_batch_and_nothing_is_done_twice)
{
    struct scene scene = scene_grouped(9);
    CHECK(begins(request(&scene, scene.witness, "SETRANGE {%p}long 599999 x", 500), ":600000"));
    (void)request(&scene, scene.coordinator,
                  "INCR %h\r\nINCR %p\r\nGET {%p}long\r\nINCR %h\r\nINCR %p", 0);
    for (uint32_t i = 0; i < 20; i++) {
        (void)heard(scene.coordinator, 10);
    }
    const struct buffer *answer = &scene.coordinator->answer;
    CHECK(begins(answer->data, ":1\r\n:1\r\n$600000\r\n"));
    CHECK(answer->size > 600000 && begins(answer->data + answer->size - 11, "x\r\n:2\r\n:2\r\n"));
    check_both(&scene, 2);
    several_free(&scene.nodes);
}

/* Most requests queue behind it at the coordinator.  These go to their groups by themselves. */
TEST(watch_and_scan_wait_for_their_connections_transaction)
{
    struct scene scene = scene_new(70);
    CHECK(
        begins(request(&scene, scene.coordinator, "CONFIG SET ordered-pipelines no", 100), "+OK"));
    (void)request(&scene, scene.coordinator,
                  "MSET %h 1 %p 1\r\nWATCH %h %p\r\nMULTI\r\nINCR %p\r\nEXEC", 0);
    CHECK(begins(heard(scene.coordinator, 1000), "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n"));
    (void)request(&scene, scene.coordinator, "RENAME %h {%p}new\r\nSCAN 0 MATCH {%p}n* COUNT 1000",
                  0);
    CHECK(strstr(heard(scene.coordinator, 1000), "}new") != NULL);
    several_free(&scene.nodes);
}

TEST_MAIN
