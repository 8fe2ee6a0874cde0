/*
 * tiering_overhead_test.c — a start, a lower limit and a backup neither stop the writes of a node
 * with `max-data`, nor take more memory or disk than the manual says (partition/disk_tier/tier.h).
 */
#include "support/corrupt_files.h"
#include "support/tiered_nodes.h"

enum { COUNT = 1600, DATA_BYTES = COUNT * ITEM_BYTES };

/* ── starts ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the memory of its partitions after the replay, before the loop has freed anything. */
static uint64_t restart_bytes(const struct several *nodes, struct machine *machine)
{
    char error[512] = "";
    uint64_t bytes = 0;
    wait_ms(nodes, 2000);
    stop(machine);
    machine->io = io_chaos_new(sim_node_boot(machine->node));
    CHECK_EQ(node_start(machine->minidb, &machine->config, machine->io, machine->log, error,
                        sizeof(error)),
             0);
    const struct keyspace *keyspace = &machine->minidb->shard.keyspace;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        bytes += kv_stats(keyspace->partitions[i])->memory_bytes;
    }
    io_wake(machine->io);
    machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
    wait_ms(nodes, 1000);
    return bytes;
}

/* Logs a write for each item that changes nothing.  Item 0 is the busy key. */
static void look_at_cold_items(const struct several *nodes)
{
    items_put(nodes->leader, 0, COUNT, 0);
    cool_all(nodes);
    for (uint32_t i = 0; i < COUNT; i++) {
        char line[80];
        (void)snprintf(line, sizeof(line), "DELIFEQ item:%u no\r\nDELIFEQ item:0 no", i);
        CHECK(replies(nodes->leader, line, ":0\r\n:0\r\n"));
    }
}

TEST(a_start_unloads_the_values_that_its_log_has_only_looked_at)
{
    for (uint32_t count = 1; count <= 3; count += 2) {
        struct several nodes = tiered(1, count);
        struct machine *machine = count > 1 ? nodes.first : nodes.leader;
        look_at_cold_items(&nodes);
        items_put(nodes.leader, 0, 32, 1);
        option(machine, "maxmemory", "1mb");
        CHECK(restart_bytes(&nodes, machine) < 1 << 20);
        uint64_t reads = tier_on(machine)->files.stats.blocking_reads;
        CHECK(reads > COUNT / 2 && reads < COUNT + COUNT / 16); /* the busy key mostly stays */
        CHECK(items_are(machine, 0, 32, 1, "ANY") && items_are(machine, 32, COUNT, 0, "ANY"));
        several_free(&nodes);
    }
}

/* A thread whose partition has all keys is in this position.  The busy key is read again after each
 * walk of the keys. */
TEST(a_start_whose_keys_exceed_their_share_seldom_walks_them)
{
    struct several nodes = tiered(1, 1);
    look_at_cold_items(&nodes);
    option(nodes.leader, "maxmemory", "16kb");
    CHECK(restart_bytes(&nodes, nodes.leader) < DATA_BYTES / 2);
    uint64_t reads = tier_on(nodes.leader)->files.stats.blocking_reads;
    CHECK(reads > COUNT / 2 && reads < COUNT + COUNT / 8);
    several_free(&nodes);
}

TEST(a_start_frees_what_its_log_has_flushed)
{
    struct several nodes = TIERED(2, 1, "max-data", "0");
    for (uint32_t round = 0; round < 10; round++) {
        CHECK(replies(nodes.leader, "FLUSHALL", "+OK"));
        items_put(nodes.leader, 0, COUNT / 10, round);
    }
    CHECK(restart_bytes(&nodes, nodes.leader) < DATA_BYTES / 3);
    CHECK(items_are(nodes.leader, 0, COUNT / 10, 9, ""));
    end_well(&nodes);
}

/* ── the disk ────────────────────────────────────────────────────────────────────────────────── */

TEST(the_log_is_released_without_a_round)
{
    for (uint32_t count = 1; count <= 3; count += 2) {
        struct several nodes =
            TIERED(3, count, "aof-segment-size", "64kb", "appendfsync", "always");
        struct machine *machine = nodes.leader;
        set_room(machine, SMALL_ROOM);
        uint64_t rounds = snapshots_round(&machine->minidb->snapshots);
        items_put(machine, 0, COUNT, 0);
        wait_ms(&nodes, 1000);
        CHECK_EQ(snapshots_round(&machine->minidb->snapshots), rounds);
        CHECK(aof_stats(machine->minidb->shard.aof).log_bytes < DATA_BYTES / 2);

        CHECK(replies(machine, "SET k ant", "+OK")); /* its record says that all is committed */
        cut_off(&nodes, machine);
        sim_node_crash(machine->node, /* power_loss= */ true);
        stop(machine);
        start(machine);
        CHECK(items_are(machine, 0, COUNT, 0, "ANY"));
        end_well(&nodes);
    }
}

/* The rule is that of SIZING.md.  At this scale the reserve and spare segments count too. */
static void check_sized_disk(uint64_t seed)
{
    enum { KEYS = 80, VALUE = 100000, ROOM = 2 << 20, LOG = 256 << 10, RESERVE = 3 << 19 };
    struct several nodes =
        TIERED(seed, 1, "snapshot-log-size", "256kb", "aof-segment-size", "128kb");
    set_room(nodes.leader, ROOM);
    sim_disk_capacity_set(nodes.leader->node, 3 * (KEYS * VALUE + ROOM + LOG) + RESERVE);
    for (uint32_t i = 0; i < 3 * KEYS && test_failures == 0; i++) {
        char line[128];
        (void)snprintf(line, sizeof(line),
                       "EVAL \"redis.call('SET', KEYS[1], string.rep('%u', %d))\" 1 {k}%u",
                       i / KEYS, (int)VALUE, i % KEYS);
        CHECK(replies(nodes.leader, line, "$-1"));
    }
    end_well(&nodes);
}

/* It holds for any seed.  With the first two, a snapshot begins before the log has happened to sync
 * the directory, and needs the blocks of a deleted generation.  With the last, the partition that
 * holds the scripts keeps so much log that its release cannot wait for the end of the round. */
TEST(a_disk_that_is_sized_by_the_manual_takes_one_tag)
{
    check_sized_disk(1);
    check_sized_disk(4);
    check_sized_disk(24);
}

static void count_warning(void *owner, const char *event, const struct log_field *fields)
{
    (void)fields;
    *(uint32_t *)owner += strcmp(event, "disk_too_small") == 0;
}

TEST(a_disk_without_room_for_the_log_is_too_small)
{
    uint32_t warnings = 0;
    struct log_options options = { .fd = -1, .tap = count_warning, .tap_owner = &warnings };
    struct machine *machine = machine_make(5);
    log_close(machine->log);
    CHECK_EQ(log_open(&options, &machine->log), 0);
    option(machine, "aof-segment-size", "64kb");
    sim_disk_capacity_set(machine->node, UINT64_C(220) << 30);
    start(machine);
    CHECK(replies(machine, "CONFIG SET max-data 64gb maxmemory 8gb", "+OK") && warnings == 0);
    CHECK(replies(machine, "CONFIG SET maxmemory 9gb", "+OK") && warnings == 1);
    machine_free(machine);
}

/* ── less memory ─────────────────────────────────────────────────────────────────────────────── */

/* The writer never pauses, and the disk is slower than it. */
static void check_writes_go_on(struct several nodes, const char *change)
{
    enum { ROOM = DATA_BYTES / 2, ALL = 2 * COUNT };
    items_put(nodes.leader, 0, ALL, 0);
    wait_ms(&nodes, 100);
    sim_world_options(nodes.world)->disk_min_ns = 5 * (uint64_t)MS;
    for (uint32_t i = 0; i < nodes.count; i++) {
        /* The room changes in the same turn as the limit. */
        struct node *node = nodes.machines[i]->minidb;
        option(nodes.machines[i], change, "1gb");
        set_room(nodes.machines[i], ROOM);
        node_sample_memory(node);
    }
    uint64_t unsaved = (uint64_t)ALL * ITEM_BYTES;
    uint32_t end = ALL;
    for (; unsaved > ROOM && end < 2 * ALL; end += ITEMS_AT_ONCE) {
        uint64_t before = unsaved;
        unsaved = items_put_watching(nodes.leader, end, end + ITEMS_AT_ONCE, 0, nodes.leader);
        CHECK(before < unsaved + DATA_BYTES / 2); /* no write waits for more than a few files */
    }
    CHECK(unsaved <= ROOM);
    CHECK(items_are(nodes.leader, ALL - 64, ALL + 64, 0, ""));
    end_well(&nodes);
}

TEST(writes_go_on_while_the_room_is_lowered)
{
    check_writes_go_on(TIERED(6, 1, "max-data", "0"), "max-data");
    check_writes_go_on(TIERED(7, 3, "maxmemory", "2gb"), "maxmemory");
}

/* A follower that catches up fills 9/8 of its room, and a rolling restart then makes it lead.  Its
 * start may have left it so many more eighths that do not count. */
static void check_new_leader(uint64_t excused_eighths)
{
    enum { ITEMS = 4096 };
    struct several nodes = TIERED(8, 3, "partitions", "64");
    struct machine *next = nodes.first;
    char failover[32];
    items_put(nodes.leader, 0, ITEMS, 0);
    wait_ms(&nodes, 100);
    sim_world_options(nodes.world)->disk_min_ns = 5 * (uint64_t)MS;
    uint64_t full = values_on(next).unsaved_bytes;
    uint64_t room = full / (9 + excused_eighths) * 8;
    set_room(next, room);
    tier_on(next)->inherited_bytes = room / 8 * (6 + excused_eighths);
    (void)snprintf(failover, sizeof(failover), "FAILOVER %s", next->config.node_id);
    begin_saying(nodes.leader, failover);
    for (uint32_t ms = 0; ms < 1000 && !replica_is_leader(replica_on(&nodes, next)); ms++) {
        wait_ms(&nodes, 1);
    }
    uint64_t unsaved = values_on(next).unsaved_bytes;
    CHECK(replica_is_leader(replica_on(&nodes, next)) && unsaved > room);
    for (uint32_t end = ITEMS; end < 2 * ITEMS; end += ITEMS_AT_ONCE) {
        uint64_t before = unsaved;
        unsaved = items_put_watching(next, end, end + ITEMS_AT_ONCE, 0, next);
        CHECK(unsaved <= full && before < unsaved + room / 16); /* That is four files at most. */
    }
    CHECK(unsaved <= room / 8 * 7 + 2 * ITEMS_AT_ONCE * ITEM_BYTES);
    end_well(&nodes);
}

TEST(writes_go_on_at_a_new_leader_whose_room_is_full)
{
    check_new_leader(0);
    check_new_leader(2);
}

/* ── backups ─────────────────────────────────────────────────────────────────────────────────── */

TEST(a_backup_holds_no_value_in_memory_if_descriptors_are_spare)
{
    enum { CLIENTS = 100, PARTITIONS = 16 };
    for (uint32_t files = 2; files <= 3; files++) {
        struct several nodes = TIERED(8, 1, "maxclients", "100");
        struct machine *machine = nodes.leader;
        sim_world_options(nodes.world)->connections_max = CLIENTS + files * PARTITIONS;
        items_put(machine, 0, 320, 0);
        cool(machine);
        items_put(machine, 0, 160, 1);
        wait_ms(&nodes, 1000);
        CHECK(begins(say(machine, "READOUT k GROUP"), "*"));
        for (uint32_t round = 0; round < 3; round++) {
            items_put(machine, 320, 480, round);
            CHECK(replies(machine, "SAVE", "+OK") && replies(machine, "DEBUG UNLOAD", ":"));
            CHECK_EQ(values_on(machine).movable_bytes == 0, files == 3);
        }
        CHECK_EQ(tier_on(machine)->files.count, files * PARTITIONS);
        end_well(&nodes);
    }
}

/* The disk is small, or has a quota that the node cannot see. */
TEST(a_backup_keeps_no_second_file_on_a_disk_without_room_for_it)
{
    enum { PARTITIONS = 16, ALL = 2 * COUNT, ALL_BYTES = ALL * ITEM_BYTES };
    for (uint32_t has_quota = 0; has_quota <= 1; has_quota++) {
        struct several nodes =
            TIERED(9, 1, "maxclients", "100", "snapshot-log-percent", has_quota ? "0" : "100");
        struct machine *machine = nodes.leader;
        if (!has_quota) {
            sim_disk_capacity_set(machine->node, UINT64_C(4) * ALL_BYTES);
        }
        items_put(machine, 0, ALL, 0);
        wait_ms(&nodes, 1000);
        CHECK(tier_on(machine)->has_spare_descriptors);
        CHECK(begins(say(machine, "READOUT k GROUP"), "*"));
        for (uint32_t round = 0; round < 2; round++) {
            items_put(machine, ALL, ALL + 160, round);
            CHECK(replies(machine, "SAVE", "+OK"));
        }
        wait_ms(&nodes, 100);
        CHECK_EQ(tier_on(machine)->files.count, PARTITIONS);
        end_well(&nodes);
    }
}

TEST_MAIN
