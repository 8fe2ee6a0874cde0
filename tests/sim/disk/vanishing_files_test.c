/*
 * vanishing_files_test.c — somebody deletes, truncates or replaces the files of running nodes, or
 * takes their directories away.  Nobody asks for a scrub.
 *
 * The judge is what the next start finds of the acknowledged writes.
 */
#include "support/corrupt_files.h"
#include "support/small_cluster.h"

#include "node/check.h"
#include "storage/data_dir_lock.h"

#include <errno.h>

enum { VALUE_BYTES = 2000, NOTICE_MS = FILE_WATCH_MS + 200 };

enum accident { DELETED, EMPTIED, HALVED, COPIED_OVER, SWAPPED, OVERWRITTEN, ACCIDENTS };

/* The keys with the numbers below this one have been acknowledged. */
static int written;

static void wait_for(struct machine *machine, uint64_t ms)
{
    pass(machine, ms * (SECOND / 1000), /* until_answer= */ false);
}

static void write_keys(struct machine *machine, int count)
{
    char key[16], value[VALUE_BYTES + 1] = "";
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), "%d", written++);
        CHECK(begins(ASK(machine, "SET", key, value), "+OK"));
    }
}

/* Two generations of snapshots, closed segments and an open one, all of which it has seen. */
static struct machine *filled(uint64_t seed, const char *partitions, int keys)
{
    struct machine *machine = machine_make(seed);
    option(machine, "partitions", partitions);
    option(machine, "activedefrag", "no"); /* the allocator has no seed */
    option(machine, "aof-segment-size", "64kb");
    option(machine, "appendfsync", "always");
    start(machine);
    written = 0;
    for (int round = 0; round < 2; round++) {
        write_keys(machine, keys);
        CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    }
    write_keys(machine, 48);
    wait_for(machine, 3000);
    CHECK_EQ(machine->minidb->scrub.found, 0);
    return machine;
}

static void stop_in_order(struct machine *machine)
{
    sim_client_close(machine->client);
    node_stop(machine->minidb);
    io_wake(machine->io);
    uint64_t until_ns = sim_world_now_ns(machine->world) + 60 * SECOND;
    int status = 1;
    for (struct sim_turn turn; status > 0 && sim_world_step(machine->world, until_ns, &turn);) {
        if (turn.node != NULL) {
            status = node_run_once(machine->minidb);
        }
    }
    CHECK_EQ(status, 0);
    node_deinit(machine->minidb);
    io_free(machine->io);
}

static void power_off(struct machine *machine)
{
    sim_node_crash(machine->node, /* power_loss= */ true);
    stop(machine);
}

static void check_files(struct machine *machine)
{
    struct buffer report = { 0 };
    struct io *io = sim_node_boot(machine->node);
    CHECK_EQ(check_run(io, "/data", /* records= */ false, /* json= */ false, &report), CHECK_CLEAN);
    sim_node_crash(machine->node, /* power_loss= */ false);
    io_free(io);
    buffer_free(&report);
}

static void end_with_all_keys(struct machine *machine)
{
    check_files(machine);
    start(machine);
    CHECK_EQ(machine->minidb->shard.damaged_count, 0);
    CHECK_EQ(number_of(ASK(machine, "DBSIZE")), written);
    machine_free(machine);
}

/* Writes to the file in place, as another program would. */
static void overwrite(struct machine *machine, const char *path, uint64_t offset)
{
    char bytes[] = "somebody else's bytes";
    struct io_file_op op = { .kind = IO_FILE_OPEN, .path = path, .flags = IO_FILE_RDWR };
    int file = (int)io_file_run(machine->io, &op);
    op = (struct io_file_op){ .kind = IO_FILE_WRITE,
                              .flags = IO_FILE_THEN_SYNC,
                              .file = file,
                              .data = bytes,
                              .size = sizeof(bytes),
                              .offset = offset };
    CHECK_EQ(io_file_run(machine->io, &op), 0);
    CHECK_EQ(io_file_run(machine->io, &(struct io_file_op){ .kind = IO_FILE_CLOSE, .file = file }),
             0);
}

static void befall(struct machine *machine, const char *path, enum accident accident)
{
    struct buffer bytes = { 0 };
    CHECK(sim_disk_read(machine->node, path, SIM_DISK_CACHE, &bytes));
    if (accident == DELETED) {
        CHECK(sim_disk_remove(machine->node, path));
    } else if (accident == EMPTIED || accident == HALVED) {
        CHECK(sim_disk_cut(machine->node, path, accident == HALVED ? bytes.size / 2 : 0));
    } else if (accident == OVERWRITTEN) {
        overwrite(machine, path, strstr(path, "meta") != NULL ? 100 : bytes.size / 2);
    } else {
        memset(bytes.data, 'x', accident == SWAPPED ? bytes.size : 0);
        sim_disk_write(machine->node, path, buffer_slice(&bytes));
    }
    buffer_free(&bytes);
}

static void befall_all(struct machine *machine, const char *prefix, enum accident accident)
{
    struct buffer names = { 0 };
    (void)sim_disk_list(machine->node, "/data", SIM_DISK_CACHE, &names);
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        char path[PATH_BYTES];
        (void)snprintf(path, sizeof(path), "/data/%s", names.data + at);
        if (strncmp(names.data + at, prefix, strlen(prefix)) == 0) {
            befall(machine, path, accident);
        }
    }
    buffer_free(&names);
}

static size_t files_in(struct machine *machine, const char *dir)
{
    struct buffer names = { 0 };
    size_t count = sim_disk_list(machine->node, dir, SIM_DISK_CACHE, &names);
    buffer_free(&names);
    return count;
}

static int take_lock(struct machine *machine, struct dir_lock *lock)
{
    dir_lock_init(lock, "/data", /* is_read_only= */ false);
    return dir_lock_take(lock, machine->io);
}

/* ── a standalone node ───────────────────────────────────────────────────────────────────────── */

static const char *const kinds[] = { "aof-0", "snap-", "meta-" };

TEST(lost_files_are_saved_again_while_writes_go_on)
{
    for (uint64_t i = 0; i < ARRAY_COUNT(kinds) * ACCIDENTS; i++) {
        struct machine *machine = filled(i, "16", 48);
        befall_all(machine, kinds[i / ACCIDENTS], (enum accident)(i % ACCIDENTS));
        for (int step = 0; step < 20; step++) {
            write_keys(machine, 3);
            wait_for(machine, 200);
        }
        power_off(machine);
        end_with_all_keys(machine);
    }
}

TEST(a_stop_saves_what_was_lost_just_before)
{
    for (uint64_t i = 0; i < ARRAY_COUNT(kinds) * ACCIDENTS; i++) {
        struct machine *machine = filled(i, "16", 48);
        befall_all(machine, kinds[i / ACCIDENTS], (enum accident)(i % ACCIDENTS));
        stop_in_order(machine);
        CHECK(!machine->minidb->lost_files.has_failed);
        end_with_all_keys(machine);
    }
}

/* The size and the header are right again, as after the log has written around a hole. */
TEST(the_open_segment_loses_its_records_and_keeps_its_size)
{
    struct machine *machine = filled(1, "16", 48);
    char path[PATH_BYTES];
    struct buffer bytes = { 0 };
    CHECK(path_of(machine, "aof-0", INT32_MAX, path));
    CHECK(sim_disk_read(machine->node, path, SIM_DISK_CACHE, &bytes));
    memset(bytes.data + AOF_SEGMENT_START, 0, bytes.size - AOF_SEGMENT_START);
    CHECK(sim_disk_overwrite(machine->node, path, buffer_slice(&bytes)));
    buffer_free(&bytes);
    write_keys(machine, 1);
    wait_for(machine, 4000);
    power_off(machine);
    end_with_all_keys(machine);
}

TEST(a_file_that_is_replaced_by_its_copy_raises_no_alarm)
{
    struct machine *machine = filled(2, "16", 48);
    befall_all(machine, "snap-", COPIED_OVER);
    befall_all(machine, "meta-", COPIED_OVER);
    wait_for(machine, 4000);
    CHECK(machine->minidb->lost_files.watch.reads > 0);
    CHECK_EQ(machine->minidb->scrub.found, 0);
    machine_free(machine);
}

TEST(many_files_take_turns)
{
    struct machine *machine = filled(3, "256", 700);
    const struct file_watch *watch = &machine->minidb->lost_files.watch;
    uint32_t most = 0;
    for (int i = 0; i < 100000 && most == 0; i++) {
        pass(machine, SECOND / 50000, /* until_answer= */ false);
        most = watch->needed.count;
    }
    CHECK(watch->needed.total > 400 && most > 0 && most < watch->needed.total / 4);
    char path[PATH_BYTES];
    CHECK(path_of(machine, "snap-", 77, path));
    befall(machine, path, EMPTIED);
    wait_for(machine, FILE_WATCH_TURNS * FILE_WATCH_MS + 200);
    CHECK_EQ(machine->minidb->scrub.found, 1);
    machine_free(machine);
}

TEST(writes_are_refused_while_saving_fails)
{
    struct machine *machine = filled(4, "16", 48);
    befall_all(machine, "snap-", DELETED);
    sim_disk_capacity_set(machine->node, sim_disk_used(machine->node));
    wait_for(machine, 5000);
    CHECK(begins(ASK(machine, "SET", "k", "v"), "-MISCONF files of the data directory are lost"));
    CHECK(begins(ASK(machine, "STRLEN", "0"), ":2000"));
    sim_disk_capacity_set(machine->node, UINT64_MAX);
    wait_for(machine, 12000);
    write_keys(machine, 1);
    power_off(machine);
    end_with_all_keys(machine);
}

/* The log needs new segments before the node has noticed. */
TEST(a_directory_is_away_and_comes_back)
{
    for (uint64_t i = 0; i < 4; i++) {
        struct machine *machine = filled(i, "16", 48);
        bool is_covered = (i & 1) != 0, is_busy = (i & 2) != 0;
        sim_disk_move_dir(machine->node, "/data", "/away");
        if (is_covered) {
            sim_disk_make_dir(machine->node, "/data");
        }
        char key[16], value[VALUE_BYTES + 1] = "";
        memset(value, 'v', VALUE_BYTES);
        /* A write whose segment cannot get its name is not answered, but waits for the return. */
        for (char reply = '+'; is_busy && reply == '+' && written < 250; written += reply != '-') {
            (void)snprintf(key, sizeof(key), "%d", written);
            reply = ASK(machine, "SET", key, value)[0];
        }
        sim_client_close(machine->client);
        machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
        wait_for(machine, NOTICE_MS);
        size_t strays = files_in(machine, "/data");
        CHECK(begins(ASK(machine, "SET", "k", "v"), "-MISCONF the data directory is gone"));
        CHECK(begins(ASK(machine, "DEL", "0"), "-MISCONF the data directory is gone"));
        CHECK(is_busy || begins(ASK(machine, "SAVE"), "-"));
        CHECK(begins(ASK(machine, "STRLEN", "0"), ":2000"));
        wait_for(machine, 5000);
        CHECK_EQ(files_in(machine, "/data"), strays);
        CHECK(is_busy || strays == 0);
        sim_disk_remove_dir(machine->node, "/data");
        sim_disk_move_dir(machine->node, "/away", "/data");
        wait_for(machine, 4000);
        write_keys(machine, 48);
        power_off(machine);
        end_with_all_keys(machine);
    }
}

TEST(segments_that_were_given_up_in_another_directory_leave_no_gap)
{
    struct machine *machine = filled(5, "16", 48);
    CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    wait_for(machine, 1000 - sim_world_now_ns(machine->world) / 1000000 % 1000);
    while (machine->minidb->lost_files.watch.stage == WATCH_IDLE) {
        pass(machine, SECOND / 50000, /* until_answer= */ false);
    }
    wait_for(machine, 10);
    sim_disk_move_dir(machine->node, "/data", "/away");
    sim_disk_make_dir(machine->node, "/data");
    CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    wait_for(machine, NOTICE_MS);
    sim_disk_remove_dir(machine->node, "/data");
    sim_disk_move_dir(machine->node, "/away", "/data");
    wait_for(machine, 5000);
    for (int round = 0; round < 2; round++) {
        write_keys(machine, 100);
        CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    }
    wait_for(machine, 1000);
    power_off(machine);
    end_with_all_keys(machine);
}

TEST(a_deleted_directory_is_not_made_anew_but_a_new_one_is_filled)
{
    struct machine *machine = filled(6, "16", 48);
    struct dir_lock lock;
    sim_disk_remove_dir(machine->node, "/data");
    wait_for(machine, 10000);
    CHECK(begins(ASK(machine, "SET", "k", "v"), "-MISCONF the data directory is gone"));
    CHECK_EQ(files_in(machine, "/"), 0);
    sim_disk_make_dir(machine->node, "/data");
    wait_for(machine, 4000);
    write_keys(machine, 48);
    CHECK_EQ(take_lock(machine, &lock), -EWOULDBLOCK);
    dir_lock_release(&lock, machine->io);
    power_off(machine);
    end_with_all_keys(machine);
}

TEST(a_new_directory_is_filled_although_the_log_has_got_there_first)
{
    struct machine *machine = filled(6, "16", 48);
    while (machine->minidb->lost_files.watch.stage == WATCH_IDLE) {
        pass(machine, SECOND / 50000, /* until_answer= */ false);
    }
    wait_for(machine, 10);
    sim_disk_remove_dir(machine->node, "/data");
    sim_disk_make_dir(machine->node, "/data");
    write_keys(machine, 48);
    CHECK(files_in(machine, "/data") > 0 && machine->minidb->shard.files == FILES_KEPT);
    wait_for(machine, 6000);
    write_keys(machine, 1);
    power_off(machine);
    end_with_all_keys(machine);
}

TEST(a_stop_without_the_directory_fails)
{
    struct machine *machine = filled(7, "16", 48);
    sim_disk_move_dir(machine->node, "/data", "/away");
    sim_disk_make_dir(machine->node, "/data");
    stop_in_order(machine);
    CHECK(machine->minidb->lost_files.has_failed);
    CHECK_EQ(files_in(machine, "/data"), 0);
    sim_disk_remove_dir(machine->node, "/data");
    sim_disk_move_dir(machine->node, "/away", "/data");
    end_with_all_keys(machine);
}

TEST(a_meta_file_of_another_node_is_not_overwritten)
{
    struct machine *other = filled(8, "16", 1), *machine = filled(9, "16", 48);
    struct buffer foreign = { 0 }, found = { 0 };
    CHECK(sim_disk_read(other->node, "/data/meta-a", SIM_DISK_CACHE, &foreign));
    machine_free(other);
    sim_disk_write(machine->node, "/data/meta-a", buffer_slice(&foreign));
    wait_for(machine, 4000);
    CHECK(begins(ASK(machine, "SET", "k", "v"), "-MISCONF the data directory"));
    CHECK(sim_disk_read(machine->node, "/data/meta-a", SIM_DISK_CACHE, &found));
    CHECK(slice_equal(buffer_slice(&found), buffer_slice(&foreign)));
    CHECK(sim_disk_remove(machine->node, "/data/meta-a"));
    wait_for(machine, 4000);
    write_keys(machine, 1);
    buffer_free(&foreign);
    buffer_free(&found);
    power_off(machine);
    end_with_all_keys(machine);
}

/* ── members ─────────────────────────────────────────────────────────────────────────────────── */

TEST(all_members_lose_all_files_at_once)
{
    struct several nodes = several_new(10, 3);
    written = 0;
    write_keys(nodes.leader, 48);
    for (uint32_t i = 0; i < nodes.count; i++) {
        befall_all(nodes.machines[i], "", DELETED);
    }
    for (int step = 0; step < 40; step++) {
        write_keys(nodes.first, 1);
        wait_ms(&nodes, 200);
    }
    for (uint32_t i = 0; i < nodes.count; i++) {
        sim_node_crash(nodes.machines[i]->node, /* power_loss= */ true);
    }
    for (uint32_t i = 0; i < nodes.count; i++) {
        stop(nodes.machines[i]);
        check_files(nodes.machines[i]);
    }
    for (uint32_t i = 0; i < nodes.count; i++) {
        start(nodes.machines[i]);
    }
    wait_ms(&nodes, 5000);
    CHECK_EQ(number_of(ASK(nodes.first, "DBSIZE")), written);
    several_free(&nodes);
}

TEST(a_leader_without_its_directory_holds_nobody_up)
{
    struct several nodes = several_new(11, 3);
    written = 0;
    sim_disk_move_dir(nodes.leader->node, "/data", "/away");
    for (int step = 0; step < 100; step++) {
        write_keys(step % 2 == 0 ? nodes.leader : nodes.first, 1);
        wait_ms(&nodes, 50);
    }
    CHECK(!replica_is_leader(replica_on(&nodes, nodes.leader)));
    CHECK_EQ(number_of(ASK(nodes.leader, "DBSIZE")), written);
    sim_disk_move_dir(nodes.leader->node, "/away", "/data");
    wait_ms(&nodes, 8000);
    cut_off(&nodes, nodes.second);
    wait_ms(&nodes, 3000);
    write_keys(nodes.leader, 1);
    several_free(&nodes);
}

TEST(a_member_without_its_directory_makes_no_majority)
{
    for (uint64_t cuts_leader = 0; cuts_leader < 2; cuts_leader++) {
        struct several nodes = several_new(12, 3);
        struct machine *left = cuts_leader ? nodes.second : nodes.leader;
        sim_disk_remove_dir(nodes.first->node, "/data");
        wait_ms(&nodes, NOTICE_MS);
        cut_off(&nodes, cuts_leader ? nodes.leader : nodes.second);
        CHECK(begins(ASK(left, "SET", "k", "v"), "-"));
        wait_ms(&nodes, 5000);
        CHECK(!cuts_leader || !replica_is_leader(replica_on(&nodes, left)));
        CHECK(!replica_is_leader(replica_on(&nodes, nodes.first)));
        CHECK(begins(ASK(left, "SET", "k", "v"), "-"));
        sim_disk_make_dir(nodes.first->node, "/data");
        wait_ms(&nodes, 10000);
        CHECK(begins(ASK(left, "SET", "k", "v"), "+OK"));
        several_free(&nodes);
    }
}

TEST_MAIN
