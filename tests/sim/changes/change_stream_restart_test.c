/*
 * change_stream_restart_test.c — the stream of changes goes on after clean restarts, and says so
 * when it cannot.  SIM_SEED gives other lives, and SIM_LOG prints them.
 */
#include "base/change_stream_position.h"
#include "changes/backlog_file.h"
#include "consumer/consumer.h"
#include "support/large_cluster.h"

enum { HOUR_MS = 3600000 };

static const char file[] = "/data/backlog";

static uint64_t seed(void)
{
    const char *text = getenv("SIM_SEED");
    return text != NULL ? strtoull(text, NULL, 10) : 1;
}

static struct many *nodes_new(uint32_t count)
{
    static const char *const one[] = { "partitions", "16", "groups", "1", NULL };
    static const char *const four[] = { "partitions", "16", "groups", "4", NULL };
    return many_new(seed(), count, count > 3 ? four : one);
}

/* Nodes that have stopped end as their process would, and then lose power. */
static void run_for(struct many *many, uint64_t ms)
{
    uint64_t until_ns = sim_world_now_ns(many->world) + ms * MS;
    for (struct sim_turn turn; sim_world_step(many->world, until_ns, &turn);) {
        for (uint32_t i = 0; i < many->count; i++) {
            struct machine *machine = many->machines[i];
            if (machine->node == turn.node && node_run_once(machine->minidb) <= 0) {
                sim_client_close(machine->client);
                node_deinit(machine->minidb);
                sim_node_crash(machine->node, /* power_loss= */ true);
                io_free(machine->io);
                many->is_down[i] = true;
            }
        }
    }
}

static void stop_one(struct many *many, uint32_t at, uint64_t wait_ms)
{
    if (!many->is_down[at]) {
        node_stop(many->machines[at]->minidb);
        io_wake(many->machines[at]->io);
    }
    run_for(many, wait_ms);
}

static void stop_all(struct many *many, uint64_t apart_ms)
{
    for (uint32_t i = 0; i < many->count; i++) {
        stop_one(many, i, apart_ms);
    }
    run_for(many, 12000);
}

static void start_all(struct many *many, uint64_t apart_ms)
{
    for (uint32_t i = 0; i < many->count; i++) {
        ASSERT(many->is_down[i]);
        many_boot(many, i);
        many_wait(many, apart_ms);
    }
    many_settle(many, many->count);
}

static void put(struct many *many, const char *key)
{
    CHECK(begins(ASK(connected(many->machines[0]), "SET", key, "1"), "+OK"));
}

/* What the stream gives in some seconds; from NULL: from now. */
static const char *stream(struct many *many, const char *from)
{
    struct machine *machine = connected(many->machines[0]);
    (void)(from != NULL ? ASK(machine, "CHANGES", from) : ASK(machine, "CHANGES"));
    machine->answer.size--;
    pass(machine, 2 * SECOND, /* until_answer= */ false);
    buffer_append(&connected(machine)->answer, "", 1);
    return machine->answer.data;
}

struct mark {
    char text[POSITION_TEXT_BYTES + 1];
};

static struct mark mark_after(const char *text, const char *words)
{
    struct mark mark = { "" };
    CHECK(begins(text, words));
    (void)snprintf(mark.text, sizeof(mark.text), "%s",
                   begins(text, words) ? text + strlen(words) : "");
    return mark;
}

static struct mark now(struct many *many)
{
    return mark_after(stream(many, NULL), "+");
}

/* The keys that the stream sets are these letters. */
static bool gives(struct many *many, struct mark from, const char *keys)
{
    static const char set[] = "SET\r\n$1\r\n";
    const char *text = stream(many, from.text);
    char found[64] = "";
    size_t count = 0;
    for (const char *at = text; count + 1 < sizeof(found) && (at = strstr(at, set)) != NULL; at++) {
        found[count++] = at[strlen(set)];
    }
    if (strcmp(found, keys) != 0) {
        printf("%u nodes give: %s\n", many->count, text);
    }
    return strcmp(found, keys) == 0;
}

/* The error names a position from which the stream does go on. */
static void check_gap(struct many *many, struct mark from)
{
    struct mark end = mark_after(stream(many, from.text),
                                 "-TOOOLD the changes after this position are missing up to ");
    put(many, "z");
    CHECK(gives(many, end, "z"));
}

TEST(a_busy_consumer_outlives_restarts_of_all_nodes)
{
    for (uint32_t count = 1; count <= 5; count += 2) {
        struct many *many = nodes_new(count);
        struct consumer_options options = { .writes = true,
                                            .pipelines = true,
                                            .is_traced = getenv("SIM_LOG") != NULL };
        struct consumer *consumer = consumer_new(many->world, seed(), options);
        const struct consumer_report *report = consumer_report(consumer);
        many_wait(many, 3000);
        for (uint64_t round = 0; round < 4; round++) {
            stop_all(many, round % 2 * 700);
            uint32_t commits = report->commits;
            start_all(many, round / 2 * 1500);
            many_wait(many, 3000);
            for (consumer_audit(consumer); consumer_is_auditing(consumer);) {
                many_wait(many, 50);
            }
            CHECK(report->commits > commits);
        }
        if (report->invariant != NULL || report->losses > 0) {
            printf("%u nodes: %s\n", count, report->detail);
        }
        CHECK(report->invariant == NULL);
        CHECK_EQ(report->losses, 0);
        consumer_free(consumer);
        many_free(many);
    }
}

TEST(an_absent_consumer_outlives_restarts_but_is_told_of_a_power_failure)
{
    for (uint32_t count = 1; count <= 5; count += 2) {
        struct many *many = nodes_new(count);
        struct mark from = now(many);
        put(many, "a");
        stop_all(many, 0);
        start_all(many, 0);
        put(many, "b");
        stop_all(many, 2000);
        start_all(many, 2000);
        put(many, "c");
        CHECK(gives(many, from, "abc"));
        for (uint32_t i = 0; i < count; i++) {
            many_crash(many, i, /* power_loss= */ true);
        }
        start_all(many, 0);
        check_gap(many, from);
        many_free(many);
    }
}

/* A leader that has just started sends snapshots, so that no node has all changes in the end. */
TEST(the_stream_is_pieced_together_from_nodes_that_each_missed_a_part)
{
    static const char *const keys[] = { "a", "b", "c" };
    struct many *many = nodes_new(3);
    struct mark from = now(many);
    for (uint32_t i = 0; i < ARRAY_COUNT(keys); i++) {
        stop_one(many, i, 3000);
        CHECK(begins(ASK(connected(many->machines[(i + 1) % 3]), "SET", keys[i], "1"), "+OK"));
        stop_all(many, 0);
        start_all(many, 0);
        many_wait(many, 3000);
        put(many, "-");
        many_wait(many, 500);
    }
    CHECK(gives(many, from, "a-b-c-"));
    many_free(many);
}

TEST(a_stop_waits_for_an_entry_that_no_client_waits_for)
{
    struct many *many = nodes_new(1);
    struct mark from = now(many);
    put(many, "a");
    (void)shard_propose_entry(&many->machines[0]->minidb->shard, 0, ENTRY_NOOP, slice_from(""));
    CHECK(!changes_may_stop(many->machines[0]->minidb->dispatch.changes));
    stop_all(many, 0);
    start_all(many, 0);
    CHECK(gives(many, from, "a"));
    many_free(many);
}

/* Its recovery has found entries that it applied only later, and none is of most partitions. */
TEST(a_backlog_does_not_hold_up_the_stop_of_a_member_that_has_crashed_before)
{
    struct many *many = nodes_new(3);
    put(many, "a");
    put(many, "b");
    many_wait(many, 500);
    many_crash(many, 0, /* power_loss= */ false);
    many_boot(many, 0);
    many_settle(many, many->count);
    (void)now(many);
    stop_one(many, 0, 3000);
    CHECK(many->is_down[0]);
    many_free(many);
}

TEST(a_key_that_expires_during_a_restart_is_deleted_in_the_stream)
{
    struct many *many = nodes_new(1);
    struct mark from = now(many);
    CHECK(begins(ASK(many->machines[0], "SET", "a", "1", "EX", "8"), "+OK"));
    CHECK(begins(ASK(many->machines[0], "SAVE"), "+OK"));
    stop_all(many, 0);
    start_all(many, 0);
    CHECK(strstr(stream(many, from.text), "DEL\r\n$1\r\na") != NULL);
    many_free(many);
}

/* Like stops that have waited in vain. */
static void cut_all(struct many *many)
{
    for (uint32_t i = 0; i < many->count; i++) {
        changes_save(many->machines[i]->minidb->dispatch.changes,
                     &cluster_on(many->machines[i])->meta);
        many_crash(many, i, /* power_loss= */ false);
    }
}

TEST(a_transaction_that_is_open_at_the_stop_is_one_commit)
{
    struct many *many = nodes_new(4);
    uint32_t committed = 0;
    for (uint64_t us = 200; us < 20000 && committed < 4; us += us / 4) {
        struct mark from = now(many);
        struct machine *first = many->machines[0];
        (void)sim_client_send(first->client,
                              slice_from("MSET a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1\r\n"));
        pass(first, us * 1000, /* until_answer= */ false);
        cut_all(many);
        start_all(many, 0);
        bool is_committed = number_of(ASK(connected(first), "DEL", "a")) == 1;
        const char *text = stream(many, from.text);
        const char *set = strstr(text, "\nSET");
        CHECK(text[0] == '+');
        CHECK_EQ(set != NULL, is_committed);
        uint32_t count = 0;
        for (const char *end = set != NULL ? strchr(set, '+') : NULL; set != NULL; count++) {
            CHECK(end != NULL && set < end);
            set = strstr(set + 1, "\nSET");
        }
        CHECK_EQ(count, is_committed ? 8 : 0);
        committed += is_committed;
    }
    CHECK(committed > 0);
    many_free(many);
}

/* Their recovery knows less to be committed than they had applied. */
TEST(entries_that_members_apply_again_are_recorded_once)
{
    struct many *many = nodes_new(3);
    struct mark from = now(many);
    for (uint32_t i = 0; i < many->count; i++) { /* the second in which no commit hint is written */
        many->machines[i]->minidb->shard.consensus->next_sweep_ms += 2000;
    }
    put(many, "a");
    put(many, "b");
    many_wait(many, 500);
    uint64_t applied = shard_applied(&many->machines[0]->minidb->shard, 0);
    cut_all(many);
    for (uint32_t i = 0; i < many->count; i++) {
        many_boot(many, i);
        CHECK(shard_applied(&many->machines[i]->minidb->shard, 0) < applied);
    }
    many_settle(many, many->count);
    put(many, "c");
    CHECK(gives(many, from, "abc"));
    many_free(many);
}

static void roll_back(uint32_t count, int64_t lead_ms)
{
    static const char *const names[] = { "v1", "v2", "v3", "v4", "v5" };
    struct many *many = nodes_new(count);
    struct sim_node *volumes[ARRAY_COUNT(names)];
    skew_clock(many->machines[0], lead_ms);
    struct mark before = now(many);
    skew_clock(many->machines[0], -lead_ms);
    put(many, "a");
    stop_all(many, 0);
    for (uint32_t i = 0; i < count; i++) {
        volumes[i] = sim_node_new(many->world, names[i]);
        sim_disk_copy(volumes[i], many->machines[i]->node, /* is_volume= */ true);
    }
    start_all(many, 0);
    put(many, "x");
    struct mark beyond = now(many);
    stop_all(many, 0);
    for (uint32_t i = 0; i < count; i++) {
        sim_disk_copy(many->machines[i]->node, volumes[i], /* is_volume= */ true);
    }
    start_all(many, 0);
    put(many, "b");
    many_wait(many, 10000);
    for (uint32_t i = 0; i < 2; i++) {
        CHECK(gives(many, before, "ab"));
        struct mark end = mark_after(stream(many, beyond.text), "-TOOOLD this position is beyond ");
        CHECK(strcmp(before.text, end.text) < 0 && strcmp(end.text, beyond.text) < 0);
        stop_all(many, 0);
        start_all(many, 0);
    }
    for (uint32_t i = 0; count == 1 && i < CHANGES_ABSENCES_MAX; i++) {
        stop_all(many, 0);
        start_all(many, 0);
    }
    CHECK(begins(stream(many, beyond.text), "-TOOOLD"));
    many_free(many);
}

TEST(a_position_beyond_volumes_that_were_rolled_back_is_refused)
{
    for (uint32_t count = 1; count <= 5; count += 2) {
        roll_back(count, /* lead_ms= */ 0);
        roll_back(count, HOUR_MS); /* stamps are ahead of the clocks */
    }
}

TEST(a_file_that_cannot_be_trusted_makes_a_gap)
{
    enum { FULL, CUT, STALE, COPIED, CLOCK, FLIPPED, FLIPS = 40 };
    struct many *many = nodes_new(1);
    struct sim_node *node = many->machines[0]->node;
    struct sim_node *other = sim_node_new(many->world, "other");
    struct buffer bytes = { 0 };
    for (uint64_t fault = 0; fault < FLIPPED + FLIPS; fault++) {
        struct mark from = now(many);
        put(many, "a");
        sim_disk_capacity_set(node, fault == FULL ? sim_disk_used(node) : UINT64_MAX);
        stop_all(many, 0);
        sim_disk_capacity_set(node, UINT64_MAX);
        CHECK_EQ(sim_disk_read(node, file, SIM_DISK_PLATTER, &bytes), fault != FULL);
        if (fault == CUT) {
            CHECK(sim_disk_cut(node, file, bytes.size - 1));
        } else if (fault == STALE) {
            start_all(many, 0);
            many_crash(many, 0, /* power_loss= */ true);
            sim_disk_write(node, file, buffer_slice(&bytes));
        } else if (fault == COPIED) {
            sim_disk_copy(other, node, /* is_volume= */ false);
            sim_disk_copy(node, other, /* is_volume= */ false);
        } else if (fault == CLOCK) {
            sim_node_wall_step(node, -HOUR_MS);
        } else if (fault >= FLIPPED) {
            CHECK(sim_disk_flip(node, file,
                                ((fault - FLIPPED) * bytes.size * 8 / FLIPS) + seed() % 64));
        }
        start_all(many, 0);
        CHECK(!sim_disk_read(node, file, SIM_DISK_CACHE, &bytes));
        check_gap(many, from);
    }
    buffer_free(&bytes);
    many_free(many);
}

TEST_MAIN
