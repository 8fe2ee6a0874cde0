/*
 * meta_file_test.c — a member writes its meta file beside its loop, and what relies on it waits.
 */
#include "support/corrupt_files.h"
#include "support/large_cluster.h"

#include "base/endian.h"
#include "storage/wal/aof_format.h"

#include <stdlib.h>
#include <unistd.h>

static const char *const small[] = { "partitions", "16", "chaos", "yes", NULL };

static const char *const COPIES[] = { "/data/meta-a", "/data/meta-b" };

/* Counts the copies that would have this text after a power loss. */
static unsigned copies_with(const struct machine *machine, const char *text)
{
    unsigned count = 0;
    for (size_t i = 0; i < ARRAY_COUNT(COPIES); i++) {
        struct slice bytes;
        CHECK(sim_disk_platter(machine->node, COPIES[i], &bytes));
        count += memmem(bytes.data, bytes.size, text, strlen(text)) != NULL;
    }
    return count;
}

/* The operator's files are real ones, since they lie outside the data directory. */
static void acl_file_write(const char *path, const char *user)
{
    char line[64];
    (void)snprintf(line, sizeof(line), "user %s on nopass\n", user);
    CHECK_EQ(config_text_replace(path, slice_from(line)), 0);
}

static struct many *many_with_acl_file(uint64_t seed, char *path_template)
{
    static const char *options[] = { "aclfile", NULL, "partitions", "16", "chaos", "yes", NULL };
    CHECK_EQ(close(mkstemp(path_template)), 0);
    options[1] = path_template;
    return many_new(seed, 3, options);
}

/* The offsets into it are those of storage/data_dir.c. */
static const char *newer_copy(const struct machine *machine)
{
    struct slice a, b;
    CHECK(sim_disk_platter(machine->node, COPIES[0], &a));
    CHECK(sim_disk_platter(machine->node, COPIES[1], &b));
    return load_u64(a.data + 16) > load_u64(b.data + 16) ? a.data : b.data;
}

static bool disk_warns_of_lax_sync(const struct machine *machine)
{
    return (load_u32(newer_copy(machine) + 44) & 4) != 0;
}

static struct aof_stats log_of(const struct machine *machine)
{
    return aof_stats(machine->minidb->shard.aof);
}

static void fill_segments(struct machine *machine)
{
    static char value[32 << 10];
    memset(value, 'x', sizeof(value) - 1);
    uint64_t segment = log_of(machine).segment_number;
    for (int i = 0; i < 24; i++) {
        CHECK(begins(ASK(machine, "SET", "k", value), "+OK"));
    }
    CHECK(log_of(machine).segment_number > segment);
}

TEST(a_member_replaces_deleted_log_files_beside_its_loop)
{
    static const char *const options[] = { "partitions", "16", "aof-segment-size", "256kb", NULL };
    struct many *many = many_new(2, 3, options);
    struct machine *machine = connected(many->machines[0]);
    uint64_t before = sim_node_blocking_operations(machine->node);
    char path[PATH_BYTES];
    CHECK(path_of(machine, "aof-0", 0, path));
    CHECK(sim_disk_remove(machine->node, path));
    CHECK(sim_disk_remove(machine->node, "/data/" AOF_NAME_NEXT));
    (void)scrub_ask(&machine->minidb->scrub);
    many_wait(many, 20000);
    CHECK_EQ(machine->minidb->scrub.mend.mended, 1);
    fill_segments(machine);
    CHECK_EQ(sim_node_blocking_operations(machine->node), before);
    many_free(many);
}

TEST(the_loop_of_a_member_runs_no_file_operation)
{
    char path[] = "/tmp/minidb-acl-XXXXXX";
    struct many *many = many_with_acl_file(1, path);
    uint64_t before[3];
    for (uint32_t i = 0; i < 3; i++) {
        before[i] = sim_node_blocking_operations(many->machines[i]->node);
        CHECK(before[i] > 0);
    }
    struct machine *machine = connected(many->machines[0]);
    acl_file_write(path, "bertha");
    CHECK(begins(ASK(machine, "ACL", "LOAD"), "+OK"));
    CHECK(begins(ASK(machine, "ACL", "SETUSER", "annabel"), "+OK"));
    CHECK(begins(ASK(machine, "ACL", "SAVE"), "+OK"));
    CHECK(begins(ASK(machine, "CONFIG", "SET", "appendfsync", "everysec"), "+OK"));
    CHECK(begins(ASK(machine, "CONFIG", "SET", "maxmemory", "8gb", "max-data", "16gb"), "+OK"));
    fill_segments(machine);
    CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    (void)many_add(many);
    many_settle(many, 4);
    CHECK(begins(ASK(machine, "CLUSTER", "DRAIN", "node4"), "+OK"));
    many_wait(many, 20000);
    CHECK(many->is_down[3]);
    for (uint32_t i = 0; i < 3; i++) {
        CHECK_EQ(sim_node_blocking_operations(many->machines[i]->node), before[i]);
        CHECK_EQ(copies_with(many->machines[i], "annabel"), 2);
    }
    many_free(many);
    CHECK_EQ(unlink(path), 0);
}

static uint64_t reading_digest(const struct machine *machine)
{
    return acl_line_digest(buffer_slice(&cluster_on(machine)->login_reading));
}

/* Checks that the node has a new reading of its ACL file, and that a power loss would keep it. */
static void check_marked(const struct machine *machine, uint64_t *digest)
{
    const char *copy = newer_copy(machine);
    uint32_t size = load_u32(copy + 236);
    CHECK(reading_digest(machine) != *digest);
    *digest = reading_digest(machine);
    CHECK_EQ(acl_line_digest(slice_make(copy + load_u32(copy + 12) - size, size)), *digest);
}

TEST(a_load_or_save_of_users_is_answered_when_its_mark_is_on_disk)
{
    for (uint32_t slow = 0; slow < 3; slow++) {
        char path[] = "/tmp/minidb-acl-XXXXXX";
        struct many *many = many_with_acl_file(6, path);
        struct machine *machine = connected(many->machines[slow]);
        uint64_t digest = reading_digest(machine);
        CHECK(begins(ASK(machine, "FAULT", "DISK", "DELAY", "20"), "+OK"));
        acl_file_write(path, "annabel");
        CHECK(begins(ASK(machine, "ACL", "LOAD"), "+OK"));
        check_marked(machine, &digest);
        CHECK(begins(ASK(machine, "ACL", "SETUSER", "bertha"), "+OK"));
        CHECK(begins(ASK(machine, "ACL", "SAVE"), "+OK"));
        check_marked(machine, &digest);
        CHECK(begins(ASK(machine, "ACL", "DELUSER", "bertha"), ":1"));
        acl_file_write(path, "annabel"); /* This load changes no user. */
        CHECK(begins(ASK(machine, "ACL", "LOAD"), "+OK"));
        check_marked(machine, &digest);
        /* The leader waits for no disk that is as slow as this. */
        CHECK(begins(ASK(machine, "CONFIG", "SET", "request-timeout", "400", "ON", "ALL"), "*6"));
        CHECK(begins(ASK(machine, "FAULT", "DISK", "DELAY", "60"), "+OK"));
        acl_file_write(path, "clara");
        CHECK(begins(ASK(machine, "ACL", "LOAD"), "+OK"));
        check_marked(machine, &digest);
        many_free(many);
        CHECK_EQ(unlink(path), 0);
    }
}

TEST(a_change_of_users_is_answered_when_the_slowest_disk_has_it)
{
    for (uint32_t slow = 0; slow < 3; slow++) {
        struct many *many = many_new(2, 3, small);
        struct machine *machine = connected(many->machines[slow]);
        CHECK(begins(ASK(machine, "FAULT", "DISK", "DELAY", "20"), "+OK"));
        CHECK(begins(ASK(machine, "ACL", "SETUSER", "annabel"), "+OK"));
        CHECK_EQ(copies_with(machine, "annabel"), 2);
        many_free(many);
    }
}

TEST(a_list_that_only_the_log_had_is_written_after_the_start)
{
    struct many *many = many_new(3, 3, small);
    struct machine *full = connected(many->machines[2]);
    many_wait(many, 3000); /* A node that was still being filled would write the file anyway. */
    CHECK(begins(ASK(full, "FAULT", "DISK", "FULL"), "+OK"));
    CHECK(begins(ASK(connected(many->machines[0]), "ACL", "SETUSER", "annabel"), "+OK"));
    many_wait(many, 3000);
    many_crash(many, 2, /* power_loss= */ false);
    CHECK_EQ(copies_with(full, "annabel"), 0);
    many_boot(many, 2);
    many_wait(many, 3000);
    CHECK_EQ(copies_with(full, "annabel"), 2);
    many_free(many);
}

TEST(every_write_is_synced_unless_the_disk_warns_that_it_is_not)
{
    struct many *many = many_new(4, 3, small);
    struct machine *machine = connected(many->machines[0]);
    CHECK(begins(ASK(machine, "FAULT", "DISK", "DELAY", "5"), "+OK"));
    uint32_t unsynced = 0;
    for (int round = 0; round < 2; round++) {
        CHECK(begins(ASK(machine, "CONFIG", "SET", "appendfsync", "no"), "+OK"));
        for (int i = 0; i < 30; i++) {
            CHECK(begins(ASK(machine, "SET", "k", "v"), "+OK"));
            many_wait(many, 6);
            bool is_synced = log_of(machine).synced_sequence == log_of(machine).written_sequence;
            CHECK(is_synced || disk_warns_of_lax_sync(machine));
            unsynced += !is_synced;
        }
        CHECK(begins(ASK(machine, "CONFIG", "SET", "appendfsync", "always"), "+OK"));
        fill_segments(machine);
        many_wait(many, 2000);
        CHECK(!disk_warns_of_lax_sync(machine));
    }
    CHECK(unsynced > 30);
    many_free(many);
}

static bool has_user(const struct machine *machine, const char *name)
{
    const struct buffer *users = &cluster_on(machine)->users;
    return users->size > 0 && memmem(users->data, users->size, name, strlen(name)) != NULL;
}

/* The others start again without the entries that node3 lacks, so they send it their list. */
TEST(a_received_list_reaches_the_disk_before_the_log_relies_on_it)
{
    struct many *many = many_new(5, 3, small);
    struct machine *behind = many->machines[2];
    many_crash(many, 2, /* power_loss= */ false);
    CHECK(begins(ASK(connected(many->machines[0]), "ACL", "SETUSER", "annabel"), "+OK"));
    for (uint32_t i = 0; i < 2; i++) {
        many_crash(many, i, /* power_loss= */ false);
        many_boot(many, i);
    }
    many_wait(many, 3000);
    sim_world_options(many->world)->disk_min_ns = 2 * MS;
    sim_world_options(many->world)->disk_mean_ns = 2 * MS;
    many_boot(many, 2);
    for (int ms = 0; ms < 5000 && !has_user(behind, "annabel"); ms++) {
        many_wait(many, 1);
    }
    CHECK(has_user(behind, "annabel"));
    uint64_t recorded = log_of(behind).next_sequence;
    for (int ms = 0; ms < 5000 && log_of(behind).written_sequence < recorded; ms++) {
        many_wait(many, 1);
    }
    CHECK(log_of(behind).written_sequence >= recorded);
    CHECK_EQ(copies_with(behind, "annabel"), 2);
    many_free(many);
}

TEST_MAIN
