/*
 * lagging_follower_test.c — a follower that was away gets the log on its leader's disk, or else a
 * copy that ends.  Leaders keep only four entries in memory here.  Each scene ends by comparing all
 * data.
 */
#include "support/corrupt_files.h"
#include "support/large_cluster.h"

#include "control/health/replica_alerts.h"
#include "partition/snapshot/snapshot_transfer_internal.h"
#include "services/stats/metrics.h"
#include "services/stats/status_page_json.h"
#include "storage/wal/aof_format.h"

enum { PARTITIONS = 16, VALUE_BYTES = 16 << 10, MIB = 1 << 20, PER_MIB = MIB / VALUE_BYTES };

struct stage {
    struct many *many;
    struct machine *leader, *other, *away;
    /* Writes take turns at so many keys. */
    uint32_t keys, writes;
};

/* ── the stage ───────────────────────────────────────────────────────────────────────────────── */

static struct replica *group_on(const struct machine *machine)
{
    return cluster_on(machine)->consensus->replicas[0];
}

static struct transfer_stats got(const struct stage *stage)
{
    return snapshot_transfers_stats(cluster_on(stage->away)->transfers);
}

/* The list of members may come as one more snapshot. */
static uint64_t copies(const struct stage *stage)
{
    return got(stage).fetched / PARTITIONS;
}

/* This is what a node that does not lead has heard. */
static struct trouble_item shown(const struct stage *stage)
{
    return trouble_of(cluster_on(stage->other)->trouble, number_on(stage->away));
}

/* Returns the value of one of the node's metrics, or UINT64_MAX if it has no such metric. */
static uint64_t metric(const struct machine *machine, const char *name)
{
    char start[64];
    struct buffer text = { 0 };
    int size = snprintf(start, sizeof(start), "\nminidb_%s ", name);
    metrics_write(&machine->minidb->host, &text);
    buffer_append_byte(&text, '\0');
    const char *line = strstr(text.data, start);
    uint64_t value = line != NULL ? strtoull(line + size, NULL, 10) : UINT64_MAX;
    buffer_free(&text);
    return value;
}

static bool status_has(const struct machine *machine, const char *part)
{
    struct buffer text = { 0 };
    status_write(&machine->minidb->host, /* problem= */ "", &text);
    buffer_append_byte(&text, '\0');
    bool has = strstr(text.data, part) != NULL;
    buffer_free(&text);
    return has;
}

static uint64_t log_bytes(const struct stage *stage)
{
    return aof_stats(stage->leader->minidb->shard.aof).log_bytes;
}

static uint64_t now_ms(const struct stage *stage)
{
    return sim_world_now_ns(stage->many->world) / MS;
}

static void set_rate(const struct stage *stage, uint64_t bytes_per_s)
{
    snapshot_transfers_set_rate(cluster_on(stage->leader)->transfers, bytes_per_s);
    io_wake(stage->leader->io);
}

static void write_values(struct stage *stage, uint32_t count)
{
    char key[16], value[VALUE_BYTES];
    for (uint32_t i = 0; i < count; i++, stage->writes++) {
        (void)snprintf(key, sizeof(key), "key%u", stage->writes % stage->keys);
        memset(value, 'a' + (int)(stage->writes % 23), sizeof(value));
        CHECK(begins(ask_with(stage->leader, (const char *const[]){ "SET", key }, 2,
                              slice_make(value, sizeof(value))),
                     "+OK"));
    }
}

/* Afterwards the leader itself needs none of its log. */
static void save(const struct stage *stage)
{
    many_wait(stage->many, 100);
    CHECK(begins(ASK(stage->leader, "SAVE"), "+OK"));
    many_wait(stage->many, 300);
}

static uint32_t place_of(const struct stage *stage, const struct machine *machine)
{
    uint32_t at = 0;
    while (stage->many->machines[at] != machine) {
        at++;
    }
    return at;
}

static void crash(const struct stage *stage, const struct machine *machine)
{
    many_crash(stage->many, place_of(stage, machine), /* power_loss= */ true);
    many_wait(stage->many, 2500);
}

static void boot(const struct stage *stage, struct machine *machine)
{
    many_boot(stage->many, place_of(stage, machine));
    cluster_on(machine)->consensus->lag_entries = 4;
}

#define AWAIT(stage, condition)                                                                    \
    do {                                                                                           \
        for (uint32_t waits = 0; waits < 3000 && !(condition); waits++) {                          \
            many_wait((stage)->many, 10);                                                          \
        }                                                                                          \
        CHECK(condition);                                                                          \
    } while (0)

static bool has_arrived(const struct stage *stage, const struct machine *machine)
{
    const struct consensus *own = cluster_on(machine)->consensus;
    const struct consensus *leader = cluster_on(stage->leader)->consensus;
    bool has = own->count == leader->count;
    for (uint32_t slot = 0; has && slot < own->count; slot++) {
        has = own->replicas[slot]->applied == leader->replicas[slot]->applied &&
              !own->replicas[slot]->is_fetching;
    }
    return has;
}

/* The one that is called the leader leads again, and stays so. */
static void restore_leader(const struct stage *stage)
{
    many_wait(stage->many, 3000);
    group_on(stage->leader)->transfer_until_ms = UINT64_MAX;
    for (uint32_t i = 0; i < stage->many->count; i++) {
        struct machine *machine = stage->many->machines[i];
        if (!stage->many->is_down[i] && machine != stage->leader) {
            (void)consensus_transfer(cluster_on(machine)->consensus, group_on(machine),
                                     number_on(stage->leader));
        }
    }
    AWAIT(stage, replica_is_leader(group_on(stage->leader)));
    (void)connected(stage->leader);
}

static struct stage stage_of(uint32_t nodes, uint32_t mib, const char *name, const char *value)
{
    const char *const options[] = { "partitions",
                                    "16",
                                    "enable-debug-command",
                                    "yes",
                                    "groups",
                                    "1",
                                    "replication-factor",
                                    nodes == 5 ? "5" : "3",
                                    name,
                                    value,
                                    NULL };
    struct stage stage = { .many = many_new(1, nodes, options), .keys = mib * PER_MIB };
    stage.many->options = NULL;
    many_wait(stage.many, 5000);
    for (uint32_t i = 0; i < nodes; i++) {
        struct machine *machine = connected(stage.many->machines[i]);
        cluster_on(machine)->consensus->lag_entries = 4;
        *(replica_is_leader(group_on(machine)) ? &stage.leader
          : stage.other == NULL                ? &stage.other
                                               : &stage.away) = machine;
    }
    ASSERT(stage.leader != NULL && stage.other != NULL && stage.away != NULL);
    write_values(&stage, stage.keys);
    many_wait(stage.many, 2000);
    crash(&stage, stage.away);
    return stage;
}

/* Three nodes hold so much, and one of them has gone away. */
static struct stage stage_new(uint32_t mib)
{
    return stage_of(3, mib, "groups", "1");
}

static void arrive(const struct stage *stage)
{
    char digest[128];
    if (stage->many->is_down[place_of(stage, stage->away)]) {
        boot(stage, stage->away);
    }
    AWAIT(stage, has_arrived(stage, stage->away));
    (void)snprintf(digest, sizeof(digest), "%s", ASK(connected(stage->leader), "DEBUG", "DIGEST"));
    CHECK(digest[0] != '-' && begins(ASK(connected(stage->away), "DEBUG", "DIGEST"), digest));
    CHECK_EQ(cluster_on(stage->away)->forks.aside, 0);
}

static void end_with_copies(const struct stage *stage, uint64_t count)
{
    arrive(stage);
    CHECK_EQ(copies(stage), count);
    CHECK(count > 0 || got(stage).log_bytes_in > 0);
    many_free(stage->many);
}

/* ── what the segments hold ──────────────────────────────────────────────────────────────────── */

TEST(catching_up_costs_what_was_missed_with_any_groups)
{
    const char *const options[][2] = { { "groups", "1" },
                                       { "groups", "16" },
                                       { "max-data", "1gb" } };
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        struct stage stage = stage_of(3, 3, options[i][0], options[i][1]);
        write_values(&stage, 2 * PER_MIB);
        arrive(&stage);
        CHECK(got(&stage).log_bytes_in > MIB);
        CHECK(got(&stage).log_bytes_in + got(&stage).bytes_in < 2 * MIB * 11 / 10);
        end_with_copies(&stage, 0);
    }
}

TEST(entries_may_be_larger_than_a_read_and_more_than_a_message_takes)
{
    struct stage stage = stage_new(1);
    const char *large = "return redis.call('SET', KEYS[1], ('x'):rep(3000000))";
    CHECK(begins(ASK(stage.leader, "EVAL", large, "1", "large"), "+OK"));
    for (int64_t i = 1; i <= 3 * (int64_t)RAFT_APPEND_ENTRIES_MAX; i++) {
        CHECK_EQ(number_of(ASK(stage.leader, "INCR", "count")), i);
    }
    end_with_copies(&stage, 0);
}

TEST(entries_that_a_later_term_replaced_are_not_sent)
{
    for (uint32_t restarts = 0; restarts < 2; restarts++) {
        struct stage stage = stage_new(1);
        write_values(&stage, 20);
        many_wait(stage.many, 100);
        many_crash(stage.many, place_of(&stage, stage.other), /* power_loss= */ true);
        send_text(stage.leader, "INCR lost\r\nINCR lost\r\nINCR lost\r\n");
        many_wait(stage.many, 50);
        CHECK(group_on(stage.leader)->window_last > group_on(stage.leader)->commit_index);
        crash(&stage, stage.leader);
        boot(&stage, stage.other);
        boot(&stage, stage.away); /* It only votes. */
        cluster_on(stage.away)->consensus->takes_no_entries = true;
        AWAIT(&stage, replica_is_leader(group_on(stage.other)));
        boot(&stage, stage.leader);
        many_wait(stage.many, 2000);
        crash(&stage, stage.away);
        if (restarts > 0) {
            crash(&stage, stage.leader);
            boot(&stage, stage.leader);
        }
        restore_leader(&stage);
        write_values(&stage, 20);
        CHECK_EQ(number_of(ASK(stage.leader, "EXISTS", "lost")), 0);
        end_with_copies(&stage, 0);
    }
}

/* Of five replicas, two are away.  One returns by a copy, and leads when the other returns. */
TEST(a_leader_that_got_a_snapshot_has_no_log_before_it)
{
    struct stage stage = stage_of(5, 1, "groups", "1");
    write_values(&stage, 20);
    crash(&stage, stage.other);
    write_values(&stage, 20);
    cluster_on(stage.leader)->consensus->only_copies = true;
    boot(&stage, stage.other);
    AWAIT(&stage, has_arrived(&stage, stage.other));
    stage.leader = stage.other;
    restore_leader(&stage);
    write_values(&stage, 20);
    arrive(&stage);
    CHECK_EQ(got(&stage).log_bytes_in, 0);
    CHECK_EQ(copies(&stage), 1);
    crash(&stage, stage.away);
    write_values(&stage, 20);
    end_with_copies(&stage, 0);
}

/* The follower goes as soon as it has agreed to the merge.  The same segment has entries of the
 * first group, whose number the last one takes again. */
TEST(a_follower_that_missed_a_merge_gets_the_new_log)
{
    struct stage stage = stage_new(1);
    arrive(&stage);
    write_values(&stage, 2);
    CHECK(begins(ASK(stage.leader, "CONFIG", "SET", "CLUSTER", "groups", "2"), "+OK"));
    AWAIT(&stage, cluster_on(stage.away)->consensus->count == 3);
    write_values(&stage, 2);
    many_wait(stage.many, 3000);
    const struct cluster *away = cluster_on(stage.away);
    send_text(stage.other, "CONFIG SET CLUSTER groups 1\r\n");
    for (uint32_t i = 0; i < 3000000 && away->regrouping.tell_ms <= away->consensus->now_ms; i++) {
        pass(stage.other, MS / 50, /* until_answer= */ false);
    }
    sim_node_pause(stage.away->node, SECOND);
    many_wait(stage.many, 100);
    CHECK_EQ(away->consensus->count, 3);
    crash(&stage, stage.away);
    CHECK_EQ(cluster_on(stage.leader)->consensus->count, 2);
    write_values(&stage, 20);
    end_with_copies(&stage, 0);
}

TEST(a_damaged_segment_leads_to_a_copy)
{
    for (enum harm how = 0; how < HARMS; how++) {
        struct stage stage = stage_new(2);
        char name[AOF_NAME_BYTES_MAX], path[PATH_BYTES];
        write_values(&stage, 2 * PER_MIB);
        aof_name(aof_stats(stage.leader->minidb->shard.aof).segment_number - 2, ".log", name);
        CHECK(path_of(stage.leader, name, 0, path));
        if (how == HARM_FLIP || how == HARM_ZERO) { /* One hits a value, the other a header. */
            uint64_t offset = AOF_SEGMENT_START + (how == HARM_FLIP ? 5000u : 8u);
            CHECK(sim_disk_flip(stage.leader->node, path, 8 * offset));
        } else {
            harm(stage.leader, path, how, 50000);
        }
        arrive(&stage);
        CHECK(got(&stage).log_bytes_in > 0);
        end_with_copies(&stage, 1);
    }
}

TEST(a_log_that_is_longer_than_the_data_leads_to_a_copy)
{
    struct stage stage = stage_new(1);
    write_values(&stage, 3 * PER_MIB);
    end_with_copies(&stage, 1);
}

/* ── the fetch ───────────────────────────────────────────────────────────────────────────────── */

/* The follower has begun to fetch 3 MiB, which takes six seconds. */
static struct stage stage_fetching(void)
{
    struct stage stage = stage_new(3);
    write_values(&stage, 3 * PER_MIB);
    set_rate(&stage, MIB / 2);
    boot(&stage, stage.away);
    AWAIT(&stage, got(&stage).log_bytes_in > 0);
    return stage;
}

TEST(a_fetch_gains_on_writes_above_the_rate_and_shows_it)
{
    struct stage stage = stage_fetching();
    uint64_t shown_bytes[10];
    for (uint32_t i = 0; i < ARRAY_COUNT(shown_bytes) * PER_MIB; i++) {
        write_values(&stage, 1);
        many_wait(stage.many, 1000 / PER_MIB);
        shown_bytes[i / PER_MIB] = shown(&stage).behind_bytes;
        if (i == 2 * PER_MIB) {
            CHECK(strstr(ASK(stage.other, "NODES"), "behind_bytes\r\n:2") != NULL);
            CHECK(status_has(stage.other, "\"behind_bytes\":2"));
            CHECK_EQ(metric(stage.away, "behind_bytes") / 1000000, 2);
            CHECK_EQ(metric(stage.away, "not_gaining"), 0);
            CHECK_EQ(metric(stage.leader, "behind_bytes"), 0);
        }
    }
    CHECK(shown_bytes[1] > shown_bytes[3] && shown_bytes[3] > 0);
    CHECK_EQ(shown_bytes[9], 0);
    CHECK_EQ(metric(stage.away, "behind_bytes"), 0);
    CHECK_EQ(metric(stage.away, "log_fetched_bytes_total"), got(&stage).log_bytes_in);
    end_with_copies(&stage, 0);
}

TEST(a_fetch_waits_for_apply)
{
    struct stage stage = stage_fetching();
    struct replica *replica = group_on(stage.away);
    for (uint32_t i = 0; i < 5000; i++) {
        replica->halt_index = replica->applied;
        many_wait(stage.many, 1);
    }
    CHECK(replica->window_bytes < MIB);
    replica->halt_index = 0;
    consensus_touch(cluster_on(stage.away)->consensus, replica);
    end_with_copies(&stage, 0);
}

/* At a rate of one byte a second, the leader sends one frame each time that the rate is set. */
TEST(a_fetch_that_meets_uncommitted_entries_finds_no_gap)
{
    struct stage stage = stage_new(2);
    struct catch_up *catch_up = &cluster_on(stage.leader)->transfers->catch_up;
    const struct replica *replica = group_on(stage.leader);
    for (int64_t i = 1; i <= 20; i++) {
        CHECK_EQ(number_of(ASK(stage.leader, "INCR", "count")), i);
    }
    set_rate(&stage, 1);
    CHECK(rate_limiter_allows(&catch_up->limiter, io_clock_ns(stage.leader->io)));
    boot(&stage, stage.away);
    AWAIT(&stage, catch_up->sendings_count > 0);
    sim_net_clog(stage.many->world, stage.other->node, stage.leader->node, 100 * MS);
    sim_net_clog(stage.many->world, stage.away->node, stage.leader->node, 400 * MS);
    uint64_t applied = replica->applied;
    char request[VALUE_BYTES + 16];
    (void)snprintf(request, sizeof(request), "SET tail %0*d\r\n", VALUE_BYTES, 0);
    for (uint32_t i = 0; i < 24; i++) { /* These reach into the next segment. */
        send_text(stage.leader, request);
        many_wait(stage.many, 1);
    }
    CHECK_EQ(got(&stage).log_bytes_in, 0);
    for (uint32_t i = 0; i < 4 && group_on(stage.away)->commit_index < applied; i++) {
        set_rate(&stage, 1);
        many_wait(stage.many, 15);
    }
    CHECK_EQ(group_on(stage.away)->commit_index, applied);
    CHECK_EQ(replica->applied, applied);
    AWAIT(&stage, replica->window_first > applied + 1);
    set_rate(&stage, 0);
    arrive(&stage);
    CHECK_EQ(replica->unreadable_index, 0);
    end_with_copies(&stage, 0);
}

TEST(a_fetch_waits_for_entries_that_its_leader_has_not_written)
{
    struct stage stage = stage_of(5, 1, "chaos", "yes");
    const struct replica *replica = group_on(stage.leader);
    arrive(&stage);
    many_wait(stage.many, 1000);
    cluster_on(stage.away)->consensus->takes_no_entries = true;
    /* A new run begins here, so the cursor finds the end without a read, which would be slow. */
    group_on(stage.leader)->map.run_end_bytes = 0;
    CHECK(begins(ASK(stage.leader, "FAULT", "DISK", "DELAY", "900", "FOR", "1s"), "+OK"));
    for (int64_t i = 1; i <= 30; i++) {
        CHECK_EQ(number_of(ASK(stage.leader, "INCR", "count")), i);
    }
    CHECK(raft_durable_index(replica->raft) + 1 < replica->window_first);
    cluster_on(stage.away)->consensus->takes_no_entries = false;
    end_with_copies(&stage, 0);
}

/* The next leader commits nothing without this follower. */
TEST(the_next_leader_goes_on_with_a_fetch)
{
    struct stage stage = stage_fetching();
    many_crash(stage.many, place_of(&stage, stage.leader), /* power_loss= */ true);
    many_wait(stage.many, 1500);
    stage.leader = stage.other;
    CHECK(has_arrived(&stage, stage.away));
    CHECK(got(&stage).log_bytes_in < 3 * MIB * 11 / 10);
    end_with_copies(&stage, 0);
}

/* ── pins ────────────────────────────────────────────────────────────────────────────────────── */

TEST(the_log_waits_for_an_absent_follower)
{
    struct stage stage = stage_new(2);
    write_values(&stage, 2 * PER_MIB);
    save(&stage);
    arrive(&stage);
    AWAIT(&stage, log_bytes(&stage) < MIB);
    end_with_copies(&stage, 0);
}

TEST(a_log_that_is_pinned_leaves_memory)
{
    struct stage stage = stage_new(1);
    cluster_on(stage.leader)->consensus->lag_entries = LAG_ENTRIES_MAX;
    stage.keys = UINT32_MAX;
    write_values(&stage, 9 * PER_MIB);
    CHECK(group_on(stage.leader)->window_bytes < 7 * MIB);
    end_with_copies(&stage, 0);
}

TEST(a_slow_follower_keeps_its_window_while_another_is_away)
{
    struct stage stage = stage_of(5, 1, "groups", "1");
    cluster_on(stage.leader)->consensus->lag_entries = LAG_ENTRIES_MAX;
    stage.keys = UINT32_MAX;
    write_values(&stage, 1);
    AWAIT(&stage, group_on(stage.leader)->is_lag_on_disk);
    cluster_on(stage.other)->consensus->takes_no_entries = true;
    write_values(&stage, 7 * PER_MIB);
    CHECK(group_on(stage.leader)->window_bytes > 7 * MIB);
    cluster_on(stage.other)->consensus->takes_no_entries = false;
    AWAIT(&stage, has_arrived(&stage, stage.other));
    CHECK_EQ(metric(stage.other, "log_fetched_bytes_total"), 0);
    write_values(&stage, 1);
    CHECK(group_on(stage.leader)->window_bytes < 7 * MIB);
    end_with_copies(&stage, 0);
}

TEST(the_log_waits_for_a_follower_that_restarts_during_its_fetch)
{
    struct stage stage = stage_fetching();
    crash(&stage, stage.away);
    write_values(&stage, PER_MIB);
    save(&stage);
    many_wait(stage.many, GAIN_PERIOD_MS + 5000);
    end_with_copies(&stage, 0);
}

TEST(the_scrubber_removes_a_damaged_segment_that_is_pinned)
{
    struct stage stage = stage_new(2);
    char name[AOF_NAME_BYTES_MAX], path[PATH_BYTES];
    write_values(&stage, 2 * PER_MIB);
    save(&stage);
    aof_name(aof_stats(stage.leader->minidb->shard.aof).segment_number - 4, ".log", name);
    CHECK(path_of(stage.leader, name, 0, path));
    harm(stage.leader, path, HARM_FLIP, 50000);
    scrub(stage.leader, /* found= */ 1, /* damaged= */ 0);
    CHECK(!path_of(stage.leader, name, 0, path));
    end_with_copies(&stage, 1);
}

TEST(a_pin_ends_before_snapshots_lack_room)
{
    struct stage stage = stage_new(2);
    struct sim_node *disk = stage.leader->node;
    write_values(&stage, PER_MIB);
    save(&stage);
    CHECK(log_bytes(&stage) > 2 * MIB);
    sim_disk_capacity_set(disk, sim_disk_used(disk) + 16 * MIB);
    write_values(&stage, PER_MIB);
    save(&stage);
    CHECK(log_bytes(&stage) < MIB);
    end_with_copies(&stage, 1);
}

TEST(a_follower_that_stops_gaining_loses_its_pin_and_raises_an_alert)
{
    struct stage stage = stage_fetching();
    cluster_on(stage.away)->consensus->takes_no_entries = true;
    write_values(&stage, 2 * PER_MIB);
    save(&stage);
    many_wait(stage.many, GAIN_PERIOD_MS - 5000);
    CHECK(log_bytes(&stage) > 3 * MIB && !shown(&stage).is_not_gaining);
    many_wait(stage.many, 10000);
    CHECK(log_bytes(&stage) < MIB && shown(&stage).is_not_gaining);
    cluster_on(stage.away)->consensus->takes_no_entries = false;
    arrive(&stage);
    AWAIT(&stage, !shown(&stage).is_not_gaining);
    end_with_copies(&stage, 1);
}

/* ── copies ──────────────────────────────────────────────────────────────────────────────────── */

/* The follower has begun to copy 2 MiB, which takes some seconds. */
static struct stage stage_copying(bool has_log)
{
    struct stage stage = stage_of(3, 2, "max-data", "1gb");
    cluster_on(stage.leader)->consensus->only_copies = !has_log;
    cluster_on(stage.leader)->consensus->copy_window_bytes = 3 * MIB / 2;
    write_values(&stage, (has_log ? 5 : 4) * PER_MIB);
    set_rate(&stage, MIB / 2);
    boot(&stage, stage.away);
    AWAIT(&stage, got(&stage).bytes_in > VALUE_BYTES);
    return stage;
}

/* More is written meanwhile than there is data. */
TEST(a_copy_pins_segments_instead_of_memory)
{
    struct stage stage = stage_copying(/* has_log= */ true);
    for (uint32_t i = 0; i < 4; i++) {
        write_values(&stage, PER_MIB);
        CHECK(group_on(stage.leader)->window_bytes < MIB / 4);
    }
    save(&stage);
    CHECK_EQ(copies(&stage), 0);
    end_with_copies(&stage, 1);
}

/* The leader notices it, and releases all segments that it does not pin. */
static void leave_free(struct stage *stage, uint64_t bytes)
{
    sim_disk_capacity_set(stage->leader->node, sim_disk_used(stage->leader->node) + bytes);
    write_values(stage, PER_MIB);
    save(stage);
}

/* The follower has begun a copy of 2 MiB, for which the leader's disk can pin so much. */
static struct stage stage_pinning(uint64_t room_bytes)
{
    struct stage stage = stage_new(2);
    write_values(&stage, 5 * PER_MIB);
    leave_free(&stage, PIN_FREE_BYTES_MIN + room_bytes);
    set_rate(&stage, MIB / 8);
    boot(&stage, stage.away);
    AWAIT(&stage, got(&stage).bytes_in > VALUE_BYTES);
    write_values(&stage, 3 * PER_MIB);
    CHECK(group_on(stage.leader)->is_lag_on_disk);
    return stage;
}

TEST(a_copy_outlasts_its_pin_on_a_disk_that_was_short)
{
    struct stage stage = stage_pinning(32 * MIB);
    leave_free(&stage, 16 * MIB);
    CHECK(log_bytes(&stage) < MIB && copies(&stage) == 0);
    end_with_copies(&stage, 1);
}

TEST(the_second_copy_outlasts_its_pin_on_any_disk)
{
    struct stage stage = stage_pinning(1024 * MIB);
    leave_free(&stage, 16 * MIB);
    leave_free(&stage, 1024 * MIB);
    /* The second copy takes deltas, most of which are empty, so their count tells no progress. */
    AWAIT(&stage, copies(&stage) == 1 && shown(&stage).is_not_gaining);
    write_values(&stage, PER_MIB);
    CHECK(group_on(stage.leader)->is_lag_on_disk);
    leave_free(&stage, 16 * MIB);
    CHECK(log_bytes(&stage) < MIB && copies(&stage) == 1);
    end_with_copies(&stage, 2);
}

TEST(a_copy_keeps_its_pin_when_its_leader_is_elected_again)
{
    struct stage stage = stage_pinning(1024 * MIB);
    const struct replica *replica = group_on(stage.leader);
    uint64_t term = replica->term;
    save(&stage);
    sim_node_pause(stage.away->node, 2 * SECOND);
    crash(&stage, stage.other);
    AWAIT(&stage, replica->term > term && replica_is_leader(replica));
    boot(&stage, stage.other);
    many_wait(stage.many, 1000);
    CHECK(log_bytes(&stage) > 3 * MIB && copies(&stage) == 0);
    set_rate(&stage, 0);
    end_with_copies(&stage, 1);
}

/* Offers twice the rate of the copy. */
static void write_until_fetched(struct stage *stage, uint64_t partitions)
{
    for (uint32_t i = 0; i < 20 * PER_MIB && got(stage).fetched < partitions; i++) {
        write_values(stage, 1);
        many_wait(stage->many, 1000 / PER_MIB);
    }
}

static uint64_t sent_bytes(const struct stage *stage)
{
    return snapshot_transfers_sent_bytes(cluster_on(stage->leader)->transfers,
                                         group_on(stage->leader)->group, number_on(stage->away));
}

TEST(the_third_copy_ends_without_the_log)
{
    struct stage stage = stage_copying(/* has_log= */ false);
    write_until_fetched(&stage, 2 * PARTITIONS - 3);
    CHECK(shown(&stage).is_not_gaining);
    CHECK(status_has(stage.other, "\"not_gaining\":true"));
    CHECK_EQ(metric(stage.away, "not_gaining"), 1);
    CHECK_EQ(metric(stage.leader, "not_gaining"), 0);
    CHECK_EQ(group_on(stage.leader)->allowed_bytes, UINT64_MAX);
    /* The second copy is no progress of the third, whichever partition is asked for first. */
    write_until_fetched(&stage, 2 * PARTITIONS + 1);
    CHECK(sent_bytes(&stage) < MIB);
    write_until_fetched(&stage, 3 * PARTITIONS);
    arrive(&stage);
    AWAIT(&stage, group_on(stage.leader)->allowed_bytes == UINT64_MAX);
    end_with_copies(&stage, 3);
}

TEST(a_follower_that_dies_slows_nobody_for_long)
{
    struct stage stage = stage_copying(/* has_log= */ false);
    write_until_fetched(&stage, 2 * PARTITIONS + 4);
    CHECK(group_on(stage.leader)->allowed_bytes != UINT64_MAX);
    crash(&stage, stage.away);
    many_wait(stage.many, TRANSFER_STALL_MS);
    uint64_t before_ms = now_ms(&stage);
    write_values(&stage, 3 * PER_MIB);
    CHECK(now_ms(&stage) < before_ms + 2000);
    many_free(stage.many);
}

TEST(a_follower_whose_copies_keep_failing_slows_nobody_for_long)
{
    struct stage stage = stage_copying(/* has_log= */ false);
    write_until_fetched(&stage, 2 * PARTITIONS + 4);
    CHECK(group_on(stage.leader)->allowed_bytes != UINT64_MAX);
    sim_disk_capacity_set(stage.away->node, MIB);
    uint32_t slowed_s = 0;
    for (uint32_t second = 0; second < 30; second++) {
        write_values(&stage, 1);
        many_wait(stage.many, 1000);
        slowed_s += group_on(stage.leader)->allowed_bytes != UINT64_MAX;
    }
    CHECK(slowed_s < 15 && got(&stage).failed > 2 * PARTITIONS);
    CHECK(shown(&stage).is_not_gaining);
    sim_disk_capacity_set(stage.away->node, UINT64_MAX);
    arrive(&stage);
    many_free(stage.many);
}

TEST(scripts_and_transactions_across_groups_are_slowed_too)
{
    const char *const writes[] = { "EVAL \"return redis.call('SET', 'a', 1)\" 1 a\r\n",
                                   "MSET a 1 b 1 c 1 d 1\r\n" };
    struct stage stage = stage_of(3, 1, "groups", "2");
    struct cluster *both[] = { cluster_on(stage.leader), cluster_on(stage.other) };
    for (size_t i = 0; i < ARRAY_COUNT(writes); i++) {
        for (size_t at = 0; at < ARRAY_COUNT(both); at++) {
            both[at]->transfers->catch_up.look_ms = both[at]->consensus->now_ms + 1000;
            both[at]->consensus->replicas[0]->allowed_bytes = 0;
            both[at]->consensus->replicas[1]->allowed_bytes = 0;
        }
        CHECK_EQ(number_of(ASK(stage.leader, "EXISTS", "key0")), 1);
        send_text(stage.leader, writes[i]);
        CHECK_EQ(strlen(answers(stage.leader, 900)), 0);
        CHECK(begins(answers(stage.leader, 900), "+OK"));
    }
    many_free(stage.many);
}

/* The follower has a stream of 2 MB, and has missed its last entry. */
static struct stage stage_with_stream(void)
{
    struct stage stage = stage_new(1);
    const char *fill =
        "for i = 1, 2000 do redis.call('XADD', KEYS[1], '*', 'f', ('x'):rep(1000)) end "
        "return 1";
    arrive(&stage);
    CHECK_EQ(number_of(ASK(stage.leader, "EVAL", fill, "1", "events")), 1);
    many_wait(stage.many, 2000);
    crash(&stage, stage.away);
    CHECK(begins(ASK(stage.leader, "XADD", "events", "*", "f", "x"), "$"));
    write_values(&stage, 10);
    return stage;
}

TEST(a_long_log_is_better_than_a_copy_of_one_large_value)
{
    struct stage stage = stage_with_stream();
    write_values(&stage, 5 * PER_MIB);
    end_with_copies(&stage, 0);
}

TEST(an_arriving_copy_does_not_count_towards_maxmemory)
{
    struct stage stage = stage_with_stream();
    cluster_on(stage.leader)->consensus->only_copies = true;
    set_rate(&stage, MIB / 2);
    boot(&stage, stage.away);
    AWAIT(&stage, got(&stage).bytes_in > 3 * MIB / 2);
    struct node *node = stage.away->minidb;
    node->memory_used = 20 * MIB; /* The simulator's nodes share one allocator. */
    container_sample_budget(node);
    CHECK(budget_used(&node->evict.budget) + node->container.transit_bytes < 19 * MIB);
    end_with_copies(&stage, 1);
}

TEST(a_delta_frees_the_large_value_that_it_replaces)
{
    struct stage stage = stage_with_stream();
    cluster_on(stage.leader)->consensus->only_copies = true;
    set_rate(&stage, MIB / 2);
    boot(&stage, stage.away);
    AWAIT(&stage, got(&stage).bytes_in > 3 * MIB / 2);
    uint32_t deltas = 0;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch *fetch = &cluster_on(stage.away)->transfers->fetches[i];
        deltas += fetch->is_delta;
        CHECK(!fetch->is_delta || !kv_reclaim(fetch->kv, /* budget= */ 1));
    }
    CHECK(deltas > 0);
    end_with_copies(&stage, 1);
}

TEST_MAIN
