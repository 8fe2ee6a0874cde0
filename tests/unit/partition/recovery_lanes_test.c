/*
 * recovery_lanes_test.c — a lone node's files, read by one thread and by several: the same comes
 * out, whatever is damaged.  (Members: recovery_test.c, whose recoveries take turns.)
 */
#include "recovery_world.h"
#include "services/table.h"

#include "command/command.h"

enum { LIVES = 3, WRITES = 1500, KEYS = 300 };

struct life {
    struct disk *disk;
    struct data_dir_meta meta;
    struct meter meter;
    struct shard shard;
    struct recovery_result result;
    char error[256];
    int status;
};

static void life_begin(struct life *life, uint32_t threads)
{
    struct recovery_options options = {
        .dir = "d",
        .sync = AOF_SYNC_ALWAYS,
        .segment_bytes = 64 << 10,
        .meta = &life->meta,
        .threads = threads,
    };
    disk_reboot(life->disk);
    meter_init(&life->meter, -1, 0, 0);
    shard_init(&life->shard, &life->disk->io, /* node= */ 1, PARTITIONS, 5, &life->meter);
    life->status = recovery_run(&life->disk->io, NULL, &options, &life->shard, &life->result,
                                life->error, sizeof(life->error));
}

static void life_end_as(struct life *life, bool is_clean)
{
    if (life->shard.aof != NULL && is_clean) {
        CHECK_EQ(aof_close(life->shard.aof), 0);
    }
    shard_deinit(&life->shard);
    meter_deinit(&life->meter);
}

static void settle(struct life *life)
{
    struct io_event event;
    aof_flush(life->shard.aof, life->disk->now_ns);
    disk_run_all(life->disk);
    while (io_next(&life->disk->io, &event)) {
        aof_on_event(life->shard.aof, &event);
    }
    shard_apply_durable(&life->shard);
}

static void write_random(struct life *life, struct prng *prng)
{
    static const char *const words[] = {
        "set", "append", "incr", "del", "lpush", "sadd", "expire"
    };
    const char *word = words[prng_below(prng, ARRAY_COUNT(words))];
    bool is_short = strcmp(word, "incr") == 0 || strcmp(word, "del") == 0;
    char key[16];
    char value[16];
    (void)snprintf(key, sizeof(key), "%s%u", is_short || prng_chance(prng, 1, 9) ? "n" : word,
                   (unsigned)prng_below(prng, KEYS));
    (void)snprintf(value, sizeof(value), "%u", 100000 + (unsigned)prng_below(prng, 99999));
    struct slice argv[] = { slice_from(word), slice_from(key), slice_from(value) };
    uint32_t argc = is_short ? 2 : 3;
    struct proposal proposal = { .command = command_resolve(argc, argv),
                                 .argc = argc,
                                 .argv = argv };
    proposal.asked = proposal.command;
    if (strcmp(word, "expire") == 0) { /* as its preparation leaves it */
        argv[0] = slice_from("pexpireat");
        proposal.command = command_resolve(argc, argv);
    }
    uint32_t partition = keyspace_partition(&life->shard.keyspace, argv[1]);
    CHECK_EQ((int)shard_propose_command(&life->shard, partition, &proposal), (int)PROPOSE_OK);
}

static void write_files(struct life *life, uint64_t seed)
{
    struct prng prng;
    prng_init(&prng, seed);
    for (unsigned i = 0; i < LIVES; i++) {
        life_begin(life, i);
        CHECK_EQ(life->status, 0);
        for (unsigned j = 0; j < WRITES; j++) {
            write_random(life, &prng);
            if (j % 16 == 0) {
                settle(life);
            }
        }
        settle(life);
        life_end_as(life, /* is_clean= */ true);
    }
}

static bool same_group(const struct group *a, const struct group *b)
{
    return a->term == b->term && a->last_index == b->last_index && a->applied == b->applied &&
           a->time_ms == b->time_ms && a->snapshot_index == b->snapshot_index &&
           a->snapshot_index_before == b->snapshot_index_before &&
           a->snapshot_sequence == b->snapshot_sequence &&
           a->needed_sequence == b->needed_sequence && a->is_damaged == b->is_damaged;
}

/* Two recoveries of the same files. */
static void check_same(struct life *one, struct life *other)
{
    CHECK_EQ(one->status, other->status);
    CHECK_EQ(one->result.records, other->result.records);
    CHECK_EQ(one->result.skipped, other->result.skipped);
    CHECK_EQ(one->result.damages, other->result.damages);
    CHECK_EQ(one->result.newest_ms, other->result.newest_ms);
    CHECK_EQ(one->shard.damaged_count, other->shard.damaged_count);
    CHECK_EQ(one->shard.first->replicas[0]->applied, other->shard.first->replicas[0]->applied);
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        CHECK(same_group(&one->shard.groups[i], &other->shard.groups[i]));
        CHECK(same_kv(one->shard.keyspace.partitions[i], other->shard.keyspace.partitions[i]));
    }
}

/* Each from a disk of its own: a recovery begins a new file of the log.  True when damage was
 * found: not every byte means something. */
static bool check_threads(uint64_t seed, bool is_damaged)
{
    struct life lives[2] = { { .disk = disk_new() }, { .disk = disk_new() } };
    for (unsigned i = 0; i < ARRAY_COUNT(lives); i++) {
        struct life *life = &lives[i];
        life->meta = (struct data_dir_meta){ .cluster_version = VERSION_NEWEST,
                                             .identity = IDENTITY,
                                             .partitions = PARTITIONS,
                                             .node_id = "node1" };
        write_files(life, seed);
        struct disk_file *file = disk_need(life->disk, "d/aof-000000000001.log");
        if (is_damaged) {
            file->bytes.data[4096 + seed * 977 % 40000] ^= 1;
        }
        life_begin(life, i == 0 ? 1 : 3);
    }
    bool is_found = lives[0].result.damages > 0;
    CHECK(is_damaged || !is_found);
    CHECK(is_damaged || kv_stats(lives[0].shard.keyspace.partitions[0])->keys > 10);
    check_same(&lives[0], &lives[1]);
    for (unsigned i = 0; i < ARRAY_COUNT(lives); i++) {
        life_end_as(&lives[i], lives[i].status == 0);
        disk_free(lives[i].disk);
    }
    return is_found;
}

TEST(several_threads_load_what_one_does)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        CHECK(!check_threads(seed, /* is_damaged= */ false));
    }
}

TEST(several_threads_find_the_same_damage)
{
    unsigned found = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        found += check_threads(seed, /* is_damaged= */ true);
    }
    CHECK(found >= 5);
}

TEST_MAIN
