/*
 * force_new_cluster_test.c — a member with damaged files founds a new cluster: force-new-cluster
 * and salvage.
 *
 * The judge is two counters in different partitions of one group.  They begin with what the files
 * have left, and from then on no increment may be lost.
 */
#include "support/corrupt_log.h"

#include "storage/wal/aof_reader.h"

enum { WRITES = 20 };

struct scene {
    struct several nodes;
    struct machine *survivor;
    struct sim_node *shelf;
    int64_t k, elsewhere;
    uint64_t unfit_index; /* of the last entry that cannot be applied; 0: none */
};

/* What happens to the new cluster. */
enum fate {
    RESTARTS,
    CRASHES_AT_ONCE,
    FINDS_DISK_FULL,
    CRASHES_WHILE_SAVING,
    GROWS,
    IS_REFOUNDED,
    FATES
};

static void count_up(struct scene *scene, uint32_t times)
{
    for (uint32_t i = 0; i < times && test_failures == 0; i++) {
        scene->k++;
        scene->elsewhere++;
        CHECK_EQ(number_of(ASK(scene->survivor, "INCR", "k")), scene->k);
        CHECK_EQ(number_of(ASK(scene->survivor, "INCR", "elsewhere")), scene->elsewhere);
    }
    wait_ms(&scene->nodes, 1100); /* The commit hint is written. */
}

static void save(const struct scene *scene)
{
    CHECK(begins(ASK(scene->survivor, "SAVE"), "+OK"));
}

static void refound(struct scene *scene, enum fate fate)
{
    struct machine *machine = scene->survivor;
    option(machine, "force-new-cluster", "yes");
    option(machine, "recover", "salvage");
    if (fate == FINDS_DISK_FULL) {
        fill_disk(machine);
    }
    /* The meta file may tell of the new cluster, but the log does not. */
    if (fate == CRASHES_AT_ONCE || fate == FINDS_DISK_FULL) {
        char error[512];
        struct io *io = sim_node_boot(machine->node);
        int status =
            node_start(machine->minidb, &machine->config, io, machine->log, error, sizeof(error));
        CHECK(status == 0 ? machine->minidb->cluster.meta.has_refounded
                          : status == -ENOSPC && fate == FINDS_DISK_FULL);
        sim_disk_capacity_set(machine->node, UINT64_MAX);
        sim_node_crash(machine->node, /* power_loss= */ false);
        node_deinit(machine->minidb);
        io_free(io);
    }
    start(machine);
    /* Records with lower numbers would count as the old cluster's, and so as committed. */
    CHECK(machine->minidb->cluster.log_began >= machine->minidb->cluster.meta.refounded_sequence);
    option(machine, "force-new-cluster", "no");
    option(machine, "recover", "strict");
    /* A follower would get a mapped entry from the log on disk. */
    CHECK(log_map_find(&replica_on(&scene->nodes, machine)->map, scene->unfit_index) == NULL);
}

static void grow(struct scene *scene)
{
    /* The survivor is to go on without the joiner. */
    CHECK(begins(
        ASK(scene->survivor, "CONFIG", "SET", "CLUSTER", "groups", "1", "replication-factor", "1"),
        "+OK"));
    /* The shelf has the fourth address. */
    struct machine *joiner = member_start(scene->nodes.world, 5, (const char *const[]){ NULL });
    wait_ms(&scene->nodes, 10000);
    CHECK(holds(&scene->nodes, joiner, "k"));
    CHECK_EQ(verify_stats(verify_on(joiner)).keys_wrong, 0);
    machine_remove(joiner);
}

/* `damage` stops the survivor, and sets the counters to what is left. */
static struct scene refounded_after(void (*damage)(struct scene *), enum fate fate)
{
    struct scene scene = { .nodes = several_new(1, 3) };
    scene.survivor = scene.nodes.machines[0];
    scene.shelf = sim_node_new(scene.nodes.world, "shelf");
    count_up(&scene, WRITES);
    damage(&scene);
    while (scene.nodes.count > 1) {
        machine_remove(scene.nodes.machines[--scene.nodes.count]);
    }
    refound(&scene, fate);
    return scene;
}

static void play(void (*damage)(struct scene *))
{
    for (unsigned fate = 0; fate < FATES && test_failures == 0; fate++) {
        struct scene scene = refounded_after(damage, (enum fate)fate);
        struct machine *survivor = scene.survivor;
        count_up(&scene, WRITES / 2);
        if (fate == GROWS) {
            grow(&scene);
        } else if (fate == IS_REFOUNDED) {
            stop(survivor);
            start(survivor); /* Only a start without the option lets it work again. */
            stop(survivor);
            refound(&scene, RESTARTS);
            count_up(&scene, 1);
        } else if (fate == CRASHES_WHILE_SAVING) {
            sim_disk_copy(scene.shelf, survivor->node, /* is_volume= */ true);
            save(&scene);
        }
        stop(survivor);
        if (fate == CRASHES_WHILE_SAVING) {
            keep_only_snapshot(survivor, scene.shelf, scene.nodes.partition);
        }
        start(survivor);
        count_up(&scene, 1);
        CHECK(replica_is_leader(consensus_replica(survivor->minidb->shard.consensus, GROUP_META)));
        save(&scene);
        stop(survivor);
        start(survivor);
        count_up(&scene, 1);
        if (test_failures > 0) {
            printf("fate %u\n", fate);
        }
        several_free(&scene.nodes);
    }
}

static void put_partition_ahead(struct scene *scene)
{
    sim_disk_copy(scene->shelf, scene->survivor->node, /* is_volume= */ true);
    count_up(scene, WRITES);
    save(scene);
    stop(scene->survivor);
    keep_only_snapshot(scene->survivor, scene->shelf, scene->nodes.partition);
    scene->elsewhere -= WRITES;
}

TEST(a_partition_is_ahead_of_the_log)
{
    play(put_partition_ahead);
}

static void put_partition_ahead_of_tail(struct scene *scene)
{
    scene->elsewhere++;
    CHECK_EQ(number_of(ASK(scene->survivor, "INCR", "elsewhere")), scene->elsewhere);
    wait_ms(&scene->nodes, 5);
    put_partition_ahead(scene);
}

TEST(a_partition_is_ahead_of_a_write_without_commit_hint)
{
    play(put_partition_ahead_of_tail);
}

static void empty_log(struct scene *scene)
{
    char path[PATH_BYTES];
    save(scene);
    stop(scene->survivor);
    CHECK(path_of(scene->survivor, "aof-0", INT32_MAX, path));
    sim_disk_write(scene->survivor->node, path, slice_from(""));
}

TEST(the_newest_file_of_the_log_is_empty)
{
    play(empty_log);
}

/* The log itself shows no damage. */
static void put_log_back(struct scene *scene)
{
    char path[PATH_BYTES];
    struct buffer log = { 0 };
    CHECK(path_of(scene->survivor, "aof-0", INT32_MAX, path));
    CHECK(sim_disk_read(scene->survivor->node, path, SIM_DISK_CACHE, &log));
    count_up(scene, WRITES);
    save(scene);
    sim_node_crash(scene->survivor->node, /* power_loss= */ false);
    stop(scene->survivor);
    sim_disk_write(scene->survivor->node, path, buffer_slice(&log));
    buffer_free(&log);
}

TEST(all_partitions_are_ahead_of_the_log)
{
    play(put_log_back);
}

static void lose_log(struct scene *scene)
{
    save(scene);
    stop(scene->survivor);
    remove_all(scene->survivor, "aof-0");
}

TEST(only_snapshots_are_left)
{
    play(lose_log);
}

static void lose_partition(struct scene *scene)
{
    char prefix[SNAPSHOT_NAME_BYTES_MAX], value[1000] = "";
    memset(value, 'x', sizeof(value) - 1);
    for (uint32_t i = 1; i <= 300; i++) { /* The log with the counters is given up. */
        CHECK(begins(ASK(scene->survivor, "SET", "{elsewhere}filler", value), "+OK"));
        if (i % 100 == 0) {
            save(scene);
        }
    }
    wait_ms(&scene->nodes, 2000);
    stop(scene->survivor);
    (void)snprintf(prefix, sizeof(prefix), "snap-%05u-", scene->nodes.partition);
    remove_all(scene->survivor, prefix);
    scene->k = 0;
}

TEST(the_snapshots_of_a_partition_are_gone)
{
    play(lose_partition);
}

/* The new cluster uses the indexes of the entries behind the hole again. */
static void lose_entry(struct scene *scene)
{
    CHECK(begins(ASK(scene->survivor, "SET", "lost", "1"), "+OK"));
    uint64_t sequence = aof_recorded(scene->survivor->minidb->shard.aof);
    count_up(scene, WRITES);
    stop(scene->survivor);
    harm_record(scene->survivor, sequence, AOF_RECORD_HEADER_BYTES);
    scene->k = scene->elsewhere = WRITES;
}

TEST(the_log_has_a_hole)
{
    play(lose_entry);
}

/* Between two such entries stands one that names the old voters. */
static void log_unfit_entries(struct scene *scene)
{
    struct machine *machine = scene->survivor;
    const struct replica *replica = replica_on(&scene->nodes, machine);
    char voters[RAFT_CONFIG_BYTES_MAX];
    struct entry unfit = { .kind = ENTRY_EFFECT,
                           .group = (uint16_t)scene->nodes.partition,
                           .body = slice_from("\x7f") };
    struct entry config = {
        .kind = ENTRY_CONFIG,
        .group = (uint16_t)replica->group,
        .body = slice_make(voters, raft_config_encode(&replica->applied_config, voters)),
    };
    log_behind(machine, replica, 1, unfit);
    log_behind(machine, replica, 2, config);
    log_behind(machine, replica, 3, unfit);
    scene->unfit_index = raft_last_index(replica->raft) + 3;
    unfit.group = GROUP_META;
    log_behind(machine, consensus_replica(machine->minidb->shard.consensus, GROUP_META), 1, unfit);
    stop(machine);
}

TEST(entries_cannot_be_applied)
{
    play(log_unfit_entries);
}

/* Returns a new entry with the log's last command, whose body is in `room`. */
static struct entry last_command(const struct machine *machine, struct buffer *room)
{
    struct aof_reader *reader = NULL;
    struct aof_record record;
    struct entry entry, last = { 0 };
    CHECK_EQ(aof_reader_open(machine->io, "/data", /* identity= */ 0, &reader), 0);
    while (aof_reader_next(reader, &record) == AOF_READ_RECORD) {
        if (record.type == AOF_ENTRY && entry_decode(record.body, &entry) &&
            entry.kind == ENTRY_COMMAND) {
            room->size = 0;
            buffer_append_slice(room, entry.body);
            last = entry;
        }
    }
    aof_reader_close(reader);
    last.flags = 0;
    last.body = buffer_slice(room);
    return last;
}

static size_t encode(const struct entry *entry, char *to)
{
    entry_header_write(entry, to);
    memcpy(to + entry_header_size(entry), entry->body.data, entry->body.size);
    return entry_header_size(entry) + entry->body.size;
}

/* In an ENTRY_COMMANDS and in an ENTRY_BATCH, an increment follows a part that fails. */
static void log_unfit_parts(struct scene *scene)
{
    struct machine *machine = scene->survivor;
    const struct replica *replica = replica_on(&scene->nodes, machine);
    struct buffer room = { 0 };
    struct entry good = last_command(machine, &room), unfit = good, whole;
    unfit.group = (uint16_t)scene->nodes.partition;
    unfit.body = slice_from("\x7f");
    good.stamp++;
    char bytes[512];
    char *body = entry_join_begin(bytes, encode(&unfit, bytes), replica->group, &good);
    ASSERT(good.body.data != NULL);
    memcpy(body, good.body.data, good.body.size);
    entry_join_end(&good, body, good.body.size);
    CHECK(entry_decode(slice_make(bytes, (size_t)(body - bytes) + good.body.size), &whole));
    log_behind(machine, replica, 1, whole);

    size_t size = 0;
    for (uint32_t i = 0; i < 2; i++) {
        struct entry part = i == 0 ? unfit : good;
        part.index = raft_last_index(replica->raft) + 2;
        part.stamp = 0;
        size_t part_size = encode(&part, bytes + size + ENTRY_PART_HEAD_BYTES);
        store_u32(bytes + size, (uint32_t)part_size);
        size += ENTRY_PART_HEAD_BYTES + part_size;
    }
    whole.kind = ENTRY_BATCH;
    whole.body = slice_make(bytes, size);
    log_behind(machine, replica, 2, whole);
    buffer_free(&room);
    stop(machine);
    scene->elsewhere += 2;
}

TEST(parts_of_entries_cannot_be_applied)
{
    play(log_unfit_parts);
}

/* ── damage after the new cluster has begun ──────────────────────────────────────────────────── */

static void leave_whole(struct scene *scene)
{
    stop(scene->survivor);
}

TEST(writes_after_the_salvage_of_a_sole_voter_outlast_a_restart)
{
    void (*const damages[])(struct scene *) = { lose_partition, lose_entry,   lose_log,
                                                empty_log,      put_log_back, put_partition_ahead };
    for (size_t i = 0; i < ARRAY_COUNT(damages); i++) {
        struct scene scene = refounded_after(leave_whole, RESTARTS);
        wait_ms(&scene.nodes, 1100);
        damages[i](&scene);
        for (uint32_t starts = 0; starts < 3; starts++) {
            option(scene.survivor, "recover", starts == 0 ? "salvage" : "strict");
            start(scene.survivor);
            count_up(&scene, 2);
            stop(scene.survivor);
        }
        start(scene.survivor);
        several_free(&scene.nodes);
    }
}

/* What is left of its log says that it votes alone. */
TEST(a_founder_that_has_lost_the_new_log_does_not_elect_itself)
{
    struct scene scene = refounded_after(put_log_back, RESTARTS);
    struct machine *joiners[2];
    char path[PATH_BYTES];
    for (uint32_t i = 0; i < 2; i++) {
        joiners[i] = member_start(scene.nodes.world, 5 + i, (const char *const[]){ NULL });
    }
    wait_ms(&scene.nodes, 10000);
    count_up(&scene, 1);
    machine_remove(joiners[0]);
    machine_remove(joiners[1]);
    stop(scene.survivor);
    CHECK(path_of(scene.survivor, "aof-0", INT32_MAX, path));
    CHECK(sim_disk_remove(scene.survivor->node, path));
    start(scene.survivor);
    wait_ms(&scene.nodes, 5000);
    CHECK(!replica_is_leader(replica_on(&scene.nodes, scene.survivor)));
    several_free(&scene.nodes);
}

TEST_MAIN
