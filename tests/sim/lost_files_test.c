/*
 * lost_files_test.c — a member starts with only some of the files of a group of several partitions.
 */
#include "bad_files.h"
#include "several.h"

static void crash(const struct several *nodes, struct machine *machine)
{
    cut_off(nodes, machine);
    sim_node_crash(machine->node, /* power_loss= */ false);
    stop(machine);
}

static void remove_all(struct machine *machine, const char *prefix)
{
    char path[PATH_BYTES];
    for (uint32_t i = 0; i < 100 && path_of(machine, prefix, 0, path); i++) {
        CHECK(sim_disk_remove(machine->node, path));
    }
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

/* With a relaxed appendfsync a power loss may leave this: the log ends before the split, and only
 * the snapshots of other groups tell of it.  The old group's log has changed k all the same. */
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

TEST_MAIN
