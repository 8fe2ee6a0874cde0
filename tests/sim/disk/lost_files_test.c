/*
 * lost_files_test.c — a node starts with only some of its files, or with bad records in its log.
 */
#include "support/corrupt_log.h"

#include "partition/snapshot/snapshot_transfer.h"
#include "storage/wal/aof_reader.h"

static void crash(const struct several *nodes, struct machine *machine)
{
    cut_off(nodes, machine);
    sim_node_crash(machine->node, /* power_loss= */ false);
    stop(machine);
}

/* The group's log goes on from the snapshots of its other partitions, which lack the key. */
TEST(a_partition_whose_snapshots_are_gone_does_not_start_empty)
{
    struct several nodes = several_new(1, 3);
    struct machine *machine = nodes.first;
    char prefix[SNAPSHOT_NAME_BYTES_MAX], value[1000] = "";
    memset(value, 'x', sizeof(value) - 1);
    CHECK(begins(ASK(nodes.leader, "SET", "k", "1"), "+OK"));
    for (uint32_t i = 0; i < 300; i++) { /* so the log with the key is given up */
        CHECK(begins(ASK(nodes.leader, "SET", "elsewhere", value), "+OK"));
        CHECK(i % 100 != 99 || begins(ASK(machine, "SAVE"), "+OK"));
    }
    wait_ms(&nodes, 2000);
    crash(&nodes, machine);
    (void)snprintf(prefix, sizeof(prefix), "snap-%05u-", nodes.partition);
    remove_all(machine, prefix);
    start(machine);
    CHECK(group_is_damaged(&machine->minidb->shard.groups[nodes.partition]));
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 10000);
    CHECK(begins(ASK(machine, "GET", "k", "ALL"), "$1\r\n1"));
    several_free(&nodes);
}

/* An earlier release or a damaged log may leave this: the log ends before the split, and only the
 * snapshots of other groups tell of it.  The old group's log has changed k all the same. */
TEST(a_partition_stands_where_its_former_group_has_left_it)
{
    struct several nodes = several_new(2, 3);
    struct machine *machine = nodes.first;
    const struct cluster *cluster = &machine->minidb->cluster;
    struct buffer log = { 0 };
    char path[PATH_BYTES], prefix[SNAPSHOT_NAME_BYTES_MAX];
    CHECK(begins(ASK(nodes.leader, "INCR", "k"), ":1"));
    CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "CLUSTER", "groups", "16"), "+OK"));
    for (uint32_t i = 0; i < 100000 && cluster->regrouping.tell_ms == 0; i++) {
        pass(machine, SECOND / 100000, /* until_answer= */ false);
    }
    CHECK_EQ(cluster->consensus->count, 1 + 1);
    CHECK(path_of(machine, "aof-0", 0, path));
    CHECK(sim_disk_read(machine->node, path, SIM_DISK_CACHE, &log));
    wait_ms(&nodes, 2000);
    CHECK(begins(ASK(nodes.leader, "SET", "elsewhere", "x"), "+OK"));
    wait_ms(&nodes, 100);
    CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    crash(&nodes, machine);
    (void)snprintf(prefix, sizeof(prefix), "snap-%05u-", nodes.partition);
    remove_all(machine, prefix);
    remove_all(machine, "aof-0");
    sim_disk_write(machine->node, path, buffer_slice(&log));
    buffer_free(&log);
    start(machine);
    CHECK_EQ(cluster->consensus->count, 16 + 1);
    struct kv *kv = keys_on(&nodes, machine);
    const struct kv_entry *entry = kv_peek(kv, slice_from("k"), kv_hash(kv, slice_from("k")));
    CHECK(entry != NULL &&
          kv_entry_version(entry) <= machine->minidb->shard.groups[nodes.partition].applied);
    CHECK(!replica_is_whole(replica_on(&nodes, machine)));
    several_free(&nodes);
}

/* Runs until the node has split.  The file operations that it begins between its vote and the split
 * do not return, which holds up its log.  Later ones work. */
static void split_with_stalled_log(const struct several *nodes, const struct machine *machine)
{
    const struct cluster *cluster = &machine->minidb->cluster;
    struct sim_options *options = sim_world_options(nodes->world);
    uint64_t until_ns = sim_world_now_ns(nodes->world) + 5 * SECOND;
    uint32_t before = cluster->consensus->count;
    struct sim_turn turn;
    options->disk_stall_max_ns = 100000 * SECOND;
    while (cluster->consensus->count == before && sim_world_step(nodes->world, until_ns, &turn)) {
        if (turn.node != NULL) {
            const struct machine *running = sim_node_owner(turn.node);
            bool stalls = running == machine && cluster->regrouping.state == REGROUPING_READY;
            options->disk_stall_ppm = stalls ? 1000000 : 0;
            CHECK(node_run_once(running->minidb) > 0);
        }
    }
    options->disk_stall_ppm = 0;
}

/* A node is offered snapshots of new groups while its log still lacks the split.  With one of them
 * on its disk it would start among the new groups, and without those that only it holds. */
TEST(a_received_snapshot_does_not_get_ahead_of_the_split_in_the_log)
{
    static const char *const options[] = { "replication-factor", "1", "groups", "4", NULL };
    struct several nodes = several_with(1, 4, options);
    struct machine *machine = nodes.machines[2], *other = nodes.machines[3];
    const struct cluster *cluster = &machine->minidb->cluster;
    char key[16];
    for (uint32_t i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        CHECK(begins(ASK(other, "SET", key, "1"), "+OK"));
    }
    CHECK(begins(ASK(other, "CONFIG", "SET", "CLUSTER", "groups", "16"), "+OK"));
    uint64_t fetched = snapshot_transfers_stats(cluster->transfers).fetched;
    split_with_stalled_log(&nodes, machine);
    CHECK_EQ(cluster->consensus->count, 16 + 1);
    uint64_t recorded = aof_recorded(cluster->shard->aof);
    wait_ms(&nodes, 2000);
    CHECK(aof_synced(cluster->shard->aof) <= recorded);
    CHECK(cluster->consensus->wanted_count > 0 ||
          snapshot_transfers_stats(cluster->transfers).fetched > fetched);
    crash(&nodes, machine);
    start(machine);
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 20000);
    bool has_all = true;
    for (uint32_t i = 0; i < 100 && has_all; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        has_all = begins(ASK(other, "GET", key), "$1\r\n1");
    }
    CHECK(has_all);
    several_free(&nodes);
}

/* The replica drops all entries behind its last commit hint, and has acknowledged one of them. */
TEST(a_replica_whose_log_raft_refuses_does_not_vote)
{
    struct several nodes = several_new(3, 3);
    struct machine *machine = nodes.first;
    const struct replica *replica = replica_on(&nodes, machine);
    stop(nodes.second);
    CHECK(begins(ASK(nodes.leader, "INCR", "k"), ":1"));
    stop(nodes.leader);
    uint64_t index = raft_last_index(replica->raft);
    struct entry malformed = { .kind = ENTRY_CONFIG,
                               .group = (uint16_t)replica->group,
                               .body = slice_from("\x7f") };
    log_behind(machine, replica, 1, malformed);
    stop(machine);
    start(machine);
    CHECK(raft_last_index(replica_on(&nodes, machine)->raft) < index);
    start(nodes.second);
    wait_ms(&nodes, 5000);
    CHECK(begins(ASK(machine, "GET", "k"), "-NOQUORUM"));
    start(nodes.leader);
    wait_ms(&nodes, 5000);
    stop(machine);
    start(machine);
    CHECK(!raft_is_suspect(replica_on(&nodes, machine)->raft));
    wait_ms(&nodes, 5000);
    CHECK(begins(ASK(machine, "GET", "k", "ALL"), "$1\r\n1"));
    several_free(&nodes);
}

/* A standalone node logs a record for each partition.  No key may show its value from before. */
TEST(a_transaction_with_a_broken_record_is_not_served_in_part)
{
    static const char *const keys[] = { "a", "b", "c" };
    for (uint32_t i = 0; i < 2 * 3; i++) {
        struct machine *machine = machine_make(i);
        option(machine, "partitions", "16");
        option(machine, "aof-segment-size", "64kb");
        start(machine);
        CHECK(begins(ASK(machine, "MSET", "a", "0", "b", "0", "c", "0"), "+OK"));
        uint64_t first = aof_recorded(machine->minidb->shard.aof) + 1;
        CHECK(begins(ASK(machine, "EXEC", "2", "INCR", "a", "2", "INCR", "b", "2", "INCR", "c"),
                     "*3"));
        CHECK_EQ(aof_recorded(machine->minidb->shard.aof), first + 2);
        CHECK(begins(ASK(machine, "MSET", "{a}2", "1", "{b}2", "1", "{c}2", "1"), "+OK"));
        pass(machine, 3 * SECOND, /* until_answer= */ false); /* The watermark is written. */
        stop(machine);
        harm_record(machine, first + i / 2, i % 2 * AOF_RECORD_HEADER_BYTES);
        start(machine);
        uint32_t refused = 0;
        for (uint32_t key = 0; key < 3; key++) {
            const char *answer = ASK(machine, "GET", keys[key]);
            refused += answer[0] == '-';
            CHECK(begins(answer, answer[0] == '-' ? "-CLUSTERDOWN" : "$1\r\n1"));
        }
        CHECK_EQ(refused, 1);
        machine_free(machine);
    }
}

static uint64_t last_layout_record(const struct machine *machine)
{
    struct aof_reader *reader = NULL;
    struct aof_record record;
    uint64_t sequence = 0;
    CHECK_EQ(aof_reader_open(machine->io, "/data", /* identity= */ 0, &reader), 0);
    while (aof_reader_next(reader, &record) == AOF_READ_RECORD) {
        sequence = record.type == AOF_LAYOUT ? record.sequence : sequence;
    }
    aof_reader_close(reader);
    return sequence;
}

/* A split is one batch: the layout, and a log begin and a hard state for each group.  The
 * member must not help to elect the one who has missed the write after it. */
TEST(a_member_recovers_from_a_broken_record_in_a_split)
{
    for (uint32_t i = 0; i < 2 * (1 + 2 * 2); i++) {
        struct several nodes = several_new(4, 3);
        struct machine *machine = nodes.first;
        CHECK(begins(ASK(nodes.leader, "INCR", "k"), ":1"));
        CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "CLUSTER", "groups", "2"), "+OK"));
        wait_ms(&nodes, 2000);
        CHECK_EQ(machine->minidb->shard.consensus->count, 2 + 1);
        stop(nodes.second);
        wait_ms(&nodes, 2000);
        CHECK(begins(ASK(nodes.leader, "INCR", "k"), ":2"));
        wait_ms(&nodes, i % 2 * 2000); /* With a commit hint, the next start applies the write. */
        uint64_t first = last_layout_record(machine);
        stop(nodes.leader);
        stop(machine);
        harm_record(machine, first + i / 2, AOF_RECORD_HEADER_BYTES);
        start(machine);
        start(nodes.second);
        wait_ms(&nodes, 5000);
        const char *answer = ASK(nodes.second, "GET", "k");
        CHECK(begins(answer, answer[0] == '-' ? "-NOQUORUM" : "$1\r\n2"));
        start(nodes.leader);
        wait_ms(&nodes, 10000);
        CHECK_EQ(verify_stats(verify_on(machine)).keys_wrong, 0);
        stop(machine);
        start(machine);
        CHECK(!raft_is_suspect(replica_on(&nodes, machine)->raft));
        wait_ms(&nodes, 5000);
        CHECK(begins(ASK(machine, "GET", "k", "ALL"), "$1\r\n2"));
        several_free(&nodes);
    }
}

TEST_MAIN
