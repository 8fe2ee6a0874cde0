/*
 * tiering_disk_fault_test.c — the disk that has a node's cold values goes bad, fills up, or is too
 * slow (partition/disk_tier/tier.h).
 */
#include "support/corrupt_files.h"
#include "support/tiered_nodes.h"

#include "storage/snapshot/snapshot_format.h"

#define PRECIOUS "$8\r\nprecious\r\n"

/* Each node has two generations of files, and its values are cold. */
static struct several filled(uint64_t seed, uint32_t count)
{
    struct several nodes = tiered(seed, count);
    items_put(nodes.leader, 0, 64, 0);
    cool_all(&nodes);
    CHECK(replies(nodes.leader, "MSET k precious {k}other other", "+OK"));
    cool_all(&nodes);
    return nodes;
}

/* Where the newest file of its partition has the value of k. */
static void harm_value(const struct several *nodes, struct machine *machine, enum harm how)
{
    char name[SNAPSHOT_NAME_BYTES_MAX], path[PATH_BYTES];
    struct slice file = { 0 };
    snapshot_name(nodes->partition, machine->minidb->shard.groups[nodes->partition].snapshot_index,
                  /* temporary= */ false, name);
    CHECK(path_of(machine, name, 0, path) && sim_disk_platter(machine->node, path, &file));
    const char *at =
        file.data != NULL ? memmem(file.data, file.size, "precious", strlen("precious")) : NULL;
    ASSERT(at != NULL);
    harm(machine, path, how, (uint64_t)(at - file.data) + 2);
}

/* The judge is what it finds on its own disk, with nobody to ask. */
static void end_with_all_on_disk(const struct several *nodes, struct machine *machine,
                                 const char *value)
{
    cut_off(nodes, machine);
    sim_node_crash(machine->node, /* power_loss= */ true);
    stop(machine);
    start(machine);
    CHECK(replies(machine, "DEBUG UNLOAD", ":"));
    CHECK(replies(machine, "GET k ANY", value) && items_are(machine, 0, 64, 0, "ANY"));
    several_free(nodes);
}

/* ── a bad disk ──────────────────────────────────────────────────────────────────────────────── */

TEST(a_value_that_repair_has_changed_is_not_taken_from_the_old_file)
{
    struct several nodes = filled(1, 3);
    struct kv *kv = keys_on(&nodes, nodes.first);
    struct slice key = slice_from("k");
    CHECK(replies(nodes.leader, "SET {k}new new", "+OK")); /* so that a file is written */
    put_off_comparing(&nodes);
    uint64_t version = kv_entry_version(kv_peek_head(kv, key, kv_hash(kv, key)));
    kv_put(kv, key, kv_hash(kv, key), slice_from("mistaken"), KV_NO_EXPIRY, version);
    cool(nodes.first);
    (void)say(nodes.leader, "VERIFY");
    wait_ms(&nodes, 2000);
    CHECK_EQ(verify_stats(verify_on(nodes.first)).keys_fetched, 1);
    CHECK(replies(nodes.first, "DEBUG UNLOAD", ":"));
    CHECK(replies(nodes.first, "GET k ANY", PRECIOUS));
    cool(nodes.first);
    CHECK(replies(nodes.first, "GET k ANY", PRECIOUS));
    CHECK_EQ(tier_on(nodes.first)->files.stats.failed_reads, 0);
    end_with_all_on_disk(&nodes, nodes.first, PRECIOUS);
}

enum finder { BY_READ, BY_WRITE, BY_SCRIPT, BY_SNAPSHOT, BY_SCRUB, FINDERS };

static bool is_right_or_error(const char *answer, const char *right)
{
    return answer[0] == '-' || begins(answer, right);
}

/* Returns the value of k from then on. */
static const char *find(const struct several *nodes, struct machine *machine, enum finder finder)
{
    if (finder == BY_READ) {
        CHECK(is_right_or_error(say(machine, "GET k ANY"), PRECIOUS));
    } else if (finder == BY_WRITE) {
        const char *answer = say(nodes->second, "APPEND k !");
        CHECK(strncmp(answer, "-UNKNOWN", 8) == 0 || is_right_or_error(answer, ":9\r\n"));
        return strncmp(answer, "-TRYAGAIN", 9) == 0 ? PRECIOUS : "$9\r\nprecious!\r\n";
    } else if (finder == BY_SCRIPT) {
        const char *answer = say(nodes->second, "EVAL \"return redis.call('APPEND', 'k', '!')\" 0");
        CHECK(is_right_or_error(answer, ":9\r\n"));
        return answer[0] == '-' ? PRECIOUS : "$9\r\nprecious!\r\n";
    } else if (finder == BY_SNAPSHOT) {
        CHECK(replies(nodes->leader, "SET {k}new new", "+OK"));
        wait_ms(nodes, 100);
        (void)say(machine, "SAVE");
    } else {
        (void)say(machine, "SCRUB");
    }
    return PRECIOUS;
}

static void check_peers_mend(enum finder finder, enum harm how, bool is_leader)
{
    struct several nodes = filled(10 + finder, 3);
    struct machine *machine = is_leader ? nodes.leader : nodes.first;
    harm_value(&nodes, machine, how);
    const char *value = find(&nodes, machine, finder);
    wait_ms(&nodes, 3000);
    CHECK_EQ(machine->minidb->shard.damaged_count, 0);
    CHECK(replies(machine, "GET k ANY", value) && replies(machine, "GET k ALL", value));
    (void)say(machine, "SCRUB"); /* the file may still be there, as the older one */
    wait_ms(&nodes, 3000);
    scrub(machine, 0, 0);
    CHECK(replies(machine, "GET {k}other ANY", "$5\r\nother\r\n"));
    end_with_all_on_disk(&nodes, machine, value);
}

TEST(peers_mend_what_a_read_finds)
{
    check_peers_mend(BY_READ, HARM_FLIP, /* is_leader= */ false);
    check_peers_mend(BY_READ, HARM_CUT, /* is_leader= */ true);
}

TEST(peers_mend_what_a_write_finds)
{
    check_peers_mend(BY_WRITE, HARM_ZERO, /* is_leader= */ false);
    check_peers_mend(BY_WRITE, HARM_FLIP, /* is_leader= */ true);
}

TEST(peers_mend_what_a_script_finds)
{
    check_peers_mend(BY_SCRIPT, HARM_CUT, /* is_leader= */ false);
    check_peers_mend(BY_SCRIPT, HARM_FLIP, /* is_leader= */ true);
}

TEST(peers_mend_what_a_snapshot_finds)
{
    check_peers_mend(BY_SNAPSHOT, HARM_FLIP, /* is_leader= */ false);
    check_peers_mend(BY_SNAPSHOT, HARM_ZERO, /* is_leader= */ true);
}

TEST(peers_mend_what_the_scrub_finds)
{
    check_peers_mend(BY_SCRUB, HARM_FLIP, /* is_leader= */ false);
    check_peers_mend(BY_SCRUB, HARM_CUT, /* is_leader= */ true);
    check_peers_mend(BY_SCRUB, HARM_REMOVE, /* is_leader= */ false);
}

TEST(a_standalone_node_answers_an_error_until_it_starts_again)
{
    for (enum harm how = HARM_FLIP; how < HARM_REMOVE; how++) {
        struct several nodes = filled(2, 1);
        struct machine *machine = nodes.leader;
        harm_value(&nodes, machine, how);
        CHECK(replies(machine, "GET k", "-TRYAGAIN a value cannot be read"));
        CHECK(replies(machine, "EVAL \"return redis.call('GET', 'k') or 'none'\" 0", "-TRYAGAIN"));
        CHECK(replies(machine, "MGET item:1 k", "-TRYAGAIN"));
        CHECK(replies(machine, "EXISTS k\r\nSET {k}new new", ":1\r\n+OK\r\n"));
        for (uint32_t i = 0; i <= SNAPSHOT_GENERATIONS; i++) { /* none takes the good file away */
            items_put(machine, 64, 400, i);
            CHECK(replies(machine, "SAVE", "-"));
        }
        bool is_logged = strncmp(say(machine, "APPEND k !"), "-UNKNOWN", 8) == 0;
        CHECK(is_logged || hears(machine, "-TRYAGAIN"));
        wait_ms(&nodes, 2000);
        stop(machine);
        start(machine);
        CHECK(replies(machine, "GET {k}new", "$3\r\nnew\r\n"));
        cool(machine);
        CHECK(items_are(machine, 64, 400, SNAPSHOT_GENERATIONS, ""));
        end_with_all_on_disk(&nodes, machine, is_logged ? "$9\r\nprecious!\r\n" : PRECIOUS);
    }
}

TEST(a_standalone_node_writes_a_deleted_file_again)
{
    struct several nodes = filled(3, 1);
    harm_value(&nodes, nodes.leader, HARM_REMOVE);
    scrub(nodes.leader, 1, 0);
    scrub(nodes.leader, 0, 0);
    end_with_all_on_disk(&nodes, nodes.leader, PRECIOUS);
}

/* ── a full disk ─────────────────────────────────────────────────────────────────────────────── */

/* Returns the first item that was refused. */
static uint32_t write_until_refused(struct machine *machine, uint32_t first, uint32_t most)
{
    uint32_t end = first;
    do {
        items_send(machine, end, 1, 0);
        pass(machine, PATIENCE_MS * (uint64_t)MS, /* until_answer= */ true);
    } while (heard(machine, 0)[0] == '+' && ++end < most);
    CHECK(hears(machine, "-MISCONF"));
    return end;
}

static bool items_delete(struct machine *machine, uint32_t first, uint32_t end)
{
    struct buffer line = { 0 };
    char wanted[16];
    buffer_append_text(&line, "DEL");
    for (uint32_t i = first; i < end; i++) {
        buffer_printf(&line, " item:%u", i);
    }
    buffer_append_byte(&line, '\0');
    (void)snprintf(wanted, sizeof(wanted), ":%u\r\n", end - first);
    bool is_done = replies(machine, line.data, wanted);
    buffer_free(&line);
    return is_done;
}

/* Fills the disks with the items from `first` on, deletes most, and writes again. */
static void check_space_comes_back(const struct several *nodes, uint32_t first)
{
    struct machine *machine = nodes->leader;
    uint32_t end = write_until_refused(machine, first, 4800);
    /* A node whose log is full first hands over, and follows to the end of its segment. */
    const struct shard *shard = &machine->minidb->shard;
    bool follows = aof_is_full(shard->aof) && shard->consensus->leaders_count == 0;
    CHECK(values_on(machine).unsaved_bytes <=
          2 * (uint64_t)SMALL_ROOM + (follows ? machine->config.aof_segment_size : 0));
    CHECK(items_are(machine, 0, end, 0, "STRONG"));
    /* Values that cannot be saved fill the room now.  What is left may be less than one pipeline
     * reads, and then the loop has to wait for the disk. */
    for (uint32_t i = 0; i < nodes->count; i++) {
        tier_on(nodes->machines[i])->files.stats.blocking_reads = 0;
    }
    CHECK(items_delete(machine, 64, end));
    wait_ms(nodes, 30000);
    items_put(machine, 64, 464, 1);
    wait_ms(nodes, 1000);
    for (uint32_t i = 0; i < nodes->count; i++) {
        CHECK(items_are(nodes->machines[i], 0, 64, 0, "ANY"));
        CHECK(items_are(nodes->machines[i], 64, 464, 1, "ANY"));
    }
    end_well(nodes);
}

/* Others have taken half of the log's reserve. */
TEST(on_a_full_disk_reads_and_deletions_go_on_and_give_space_back)
{
    enum { COUNT = 1600 };
    for (uint64_t seed = 1; seed <= 16; seed++) {
        for (uint32_t count = 1; count <= 3; count += 2) {
            struct several nodes = tiered(seed, count);
            for (uint32_t i = 0; i < count; i++) {
                set_room(nodes.machines[i], SMALL_ROOM);
            }
            items_put(nodes.leader, 0, COUNT, 0);
            cool_all(&nodes);
            for (uint32_t i = 0; i < count; i++) {
                struct sim_node *node = nodes.machines[i]->node;
                sim_disk_capacity_set(node, sim_disk_used(node) + (512 << 10));
            }
            check_space_comes_back(&nodes, COUNT);
        }
    }
}

/* Only the node writes to its disk.  The sizes make it fill at each point of a segment. */
TEST(snapshots_leave_the_room_that_deletions_need)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        for (uint32_t count = 1; count <= 3; count += 2) {
            struct several nodes = TIERED(seed, count, "aof-segment-size", "1mb");
            for (uint32_t i = 0; i < count; i++) {
                set_room(nodes.machines[i], SMALL_ROOM);
                sim_disk_capacity_set(nodes.machines[i]->node, (6000 + 100 * seed) << 10);
            }
            check_space_comes_back(&nodes, 0);
        }
    }
}

TEST(a_follower_whose_log_is_full_gets_to_the_deletions)
{
    struct several nodes = tiered(9, 3);
    struct machine *full = nodes.first;
    sim_disk_capacity_set(full->node, sim_disk_used(full->node) + (900 << 10));
    uint32_t end = 0;
    for (; !aof_is_full(full->minidb->shard.aof) && end < 1600; end += ITEMS_AT_ONCE) {
        items_put(nodes.leader, end, end + ITEMS_AT_ONCE, 0);
    }
    set_room(full, SMALL_ROOM);
    for (uint32_t i = 0; i < 12; i++, end += ITEMS_AT_ONCE) {
        items_put(nodes.leader, end, end + ITEMS_AT_ONCE, 0);
        wait_ms(&nodes, 100);
    }
    CHECK(values_on(full).unsaved_bytes > SMALL_ROOM);
    CHECK(items_delete(nodes.leader, 0, end));
    wait_ms(&nodes, 5000);
    CHECK_EQ(replica_on(&nodes, full)->applied, replica_on(&nodes, nodes.leader)->applied);
    end_well(&nodes);
}

#define TAGGED(first, last)                                                                        \
    "EVAL \"for i = " #first ", " #last                                                            \
    " do redis.call('SET', '{k}' .. i, string.rep('a', 1000)) end\" 0"

/* The followers have less memory than their leader, and all keys lie in one partition.  Its file
 * is too large for their disks, on which the log still has room. */
TEST(followers_whose_snapshots_fail_take_deletions)
{
    struct several nodes = tiered(8, 3);
    CHECK(replies(nodes.leader, TAGGED(0, 3999), "$-1"));
    cool_all(&nodes);
    cool_all(&nodes);
    for (uint32_t i = 0; i < 2; i++) {
        struct machine *small = i == 0 ? nodes.first : nodes.second;
        set_room(small, SMALL_ROOM);
        sim_disk_capacity_set(small->node, sim_disk_used(small->node) + (3 << 20));
    }
    CHECK(replies(nodes.leader, TAGGED(4000, 4199), "$-1"));
    wait_ms(&nodes, 1000);
    CHECK(!aof_is_full(nodes.first->minidb->shard.aof));
    CHECK(replies(nodes.leader, "SET k ant", "-MISCONF"));
    CHECK(replies(nodes.leader, "DEL {k}0", ":1"));
    CHECK(replies(nodes.leader, "FLUSHALL", "+OK"));
    wait_ms(&nodes, 10000);
    CHECK(replies(nodes.leader, "SET k ant", "+OK"));
    end_well(&nodes);
}

/* ── a slow disk ─────────────────────────────────────────────────────────────────────────────── */

TEST(writes_wait_for_snapshots_that_fall_behind)
{
    enum { COUNT = 800 };
    for (uint32_t i = 0; i < 3; i++) { /* alone, at the leader, and through another node */
        struct several nodes = tiered(5, i == 0 ? 1 : 3);
        struct machine *asked = i == 2 ? nodes.first : nodes.leader;
        set_room(nodes.leader, SMALL_ROOM);
        sim_world_options(nodes.world)->disk_min_ns = 5 * (uint64_t)MS;
        uint64_t most = items_put_watching(asked, 0, COUNT, 0, nodes.leader);
        CHECK(most > SMALL_ROOM / 4 * 3 && most <= SMALL_ROOM + ITEMS_AT_ONCE * ITEM_BYTES);
        CHECK(items_are(asked, 0, COUNT, 0, "STRONG"));
        end_well(&nodes);
    }
}

/* With one of these delays the value arrives between two attempts. */
TEST(a_transaction_that_gave_way_to_a_disk_finds_its_value_when_it_returns)
{
    struct several nodes = TIERED(11, 4, "groups", "16", "maxmemory", "1gb");
    struct machine *asked = nodes.machines[0], *slow = nodes.machines[2];
    char near[16], far[16], line[96];
    key_find(nodes.machines[1], NULL, near);
    key_find(slow, NULL, far);
    tier_on(slow)->room_max = 0;
    for (uint32_t delay_ms = 340; delay_ms <= 500; delay_ms += 20) {
        (void)snprintf(line, sizeof(line), "MSET %s ant %s bee", near, far);
        CHECK(replies(asked, line, "+OK"));
        cool_all(&nodes);
        (void)snprintf(line, sizeof(line), "FAULT DISK DELAY %u", delay_ms);
        CHECK(replies(slow, line, "+OK"));
        uint64_t loads = tier_on(slow)->loads;
        (void)snprintf(line, sizeof(line), "EXEC 3 APPEND %s s 2 GET %s", near, far);
        CHECK(replies(asked, line, "*2\r\n:4\r\n$3\r\nbee\r\n"));
        CHECK_EQ(tier_on(slow)->loads, loads + 1);
        CHECK(replies(slow, "FAULT DISK DELAY 0", "+OK"));
        wait_ms(&nodes, 1000);
    }
    end_well(&nodes);
}

/* It waits for a read, or for a snapshot.  The disk is not so slow that others lead instead. */
TEST(a_transaction_that_waits_for_a_disk_keeps_no_locks_in_other_groups)
{
    for (uint32_t is_behind = 0; is_behind < 2; is_behind++) {
        struct several nodes = TIERED(11, 4, "groups", "16");
        struct machine *asked = nodes.machines[0], *home = nodes.machines[1];
        struct machine *slow = nodes.machines[2];
        char near[16], far[16], line[96];
        key_find(home, NULL, near);
        key_find(slow, NULL, far);
        (void)snprintf(line, sizeof(line), "MSET %s ant %s bee", near, far);
        CHECK(replies(asked, line, "+OK"));
        if (is_behind) {
            items_put(asked, 0, 320, 0);
        } else {
            cool_all(&nodes);
        }
        CHECK(replies(slow, "FAULT DISK DELAY 1200", "+OK"));
        set_room(slow, SMALL_ROOM);
        wait_ms(&nodes, is_behind ? 200 : 0);
        CHECK_EQ(tier_holds_writes(tier_on(slow)), is_behind);
        (void)snprintf(line, sizeof(line), "EXEC 3 APPEND %s s 3 APPEND %s s", near, far);
        begin_saying(asked, line);
        wait_ms(&nodes, 10);
        (void)snprintf(line, sizeof(line), "APPEND %s s", near);
        begin_saying(home, line);
        CHECK(begins(heard(home, 600), ":4\r\n"));
        CHECK(replies(slow, "FAULT DISK DELAY 0", "+OK"));
        CHECK(hears(asked, "*2\r\n:5\r\n:4\r\n"));
        end_well(&nodes);
    }
}

/* The second comes at each moment of the first one's attempts, and needs no slow disk. */
TEST(a_transaction_that_returns_to_a_disk_starves_no_other)
{
    struct several nodes = TIERED(11, 4, "groups", "16");
    struct machine *asked = nodes.machines[0], *home = nodes.machines[1];
    struct machine *slow = nodes.machines[2], *other = nodes.machines[3];
    char near[16], far[16], beside[16], line[96];
    key_find(home, NULL, near);
    key_find(slow, NULL, far);
    key_find(other, NULL, beside);
    for (uint32_t later_ms = 1; later_ms < 600; later_ms += 37) {
        (void)snprintf(line, sizeof(line), "MSET %s ant %s bee %s cat", near, far, beside);
        CHECK(replies(asked, line, "+OK"));
        cool_all(&nodes);
        CHECK(replies(slow, "FAULT DISK DELAY 1200", "+OK"));
        (void)snprintf(line, sizeof(line), "EXEC 3 APPEND %s s 2 GET %s", near, far);
        begin_saying(asked, line);
        wait_ms(&nodes, later_ms);
        (void)snprintf(line, sizeof(line), "EXEC 3 APPEND %s s 3 APPEND %s s", near, beside);
        begin_saying(home, line);
        CHECK(begins(heard(home, 500), "*2\r\n:4\r\n:4\r\n"));
        CHECK(replies(slow, "FAULT DISK DELAY 0", "+OK"));
        CHECK(hears(asked, "*2\r\n:5\r\n$3\r\nbee\r\n"));
        wait_ms(&nodes, 1500);
    }
    end_well(&nodes);
}

/* The first waits until the disk is found slow.  The transaction comes after that. */
TEST(reads_go_from_a_slow_follower_to_the_leader)
{
    struct several nodes = tiered(14, 3);
    CHECK(replies(nodes.leader, "MSET a ant b bee", "+OK"));
    cool_all(&nodes);
    CHECK(replies(nodes.first, "FAULT DISK DELAY 1200", "+OK"));
    begin_saying(nodes.first, "GET a");
    CHECK(begins(heard(nodes.first, 400), "$3\r\nant\r\n"));
    begin_saying(nodes.first, "MULTI\r\nGET b\r\nEXEC");
    CHECK(begins(heard(nodes.first, 100), "+OK\r\n+QUEUED\r\n*1\r\n$3\r\nbee\r\n"));
    CHECK(replies(nodes.first, "FAULT DISK DELAY 0", "+OK"));
    wait_ms(&nodes, 2000);
    end_well(&nodes);
}

TEST(a_leader_whose_read_hangs_hands_over)
{
    struct several nodes = tiered(14, 3);
    CHECK(replies(nodes.leader, "SET a ant", "+OK"));
    cool_all(&nodes);
    wait_ms(&nodes, 5000);
    CHECK(replies(nodes.leader, "FAULT DISK DELAY 20000", "+OK"));
    begin_saying(nodes.first, "EVAL \"return redis.call('APPEND', KEYS[1], 's')\" 1 a");
    CHECK(begins(heard(nodes.first, 2500), ":4\r\n"));
    CHECK(replies(nodes.leader, "FAULT DISK DELAY 0", "+OK"));
    wait_ms(&nodes, 2000);
    end_well(&nodes);
}

/* Another node's write is committed, but the leader cannot apply it, nor anything after it. */
TEST(the_clients_of_a_leader_whose_read_hangs_get_their_replies_from_its_successor)
{
    static const struct {
        const char *requests, *replies;
    } cases[] = {
        { "INCR n", ":1\r\n" },
        { "GET m\r\nINCR n\r\nGET n", "$-1\r\n:1\r\n$1\r\n1\r\n" },
        { "INCR n\r\nEXEC 2 GET n 3 SET m 1", ":1\r\n*2\r\n$1\r\n1\r\n+OK\r\n" },
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct several nodes = tiered(14, 3);
        CHECK(replies(nodes.leader, "SET a 100", "+OK"));
        cool_all(&nodes);
        wait_ms(&nodes, 5000);
        CHECK(replies(nodes.leader, "FAULT DISK DELAY 20000", "+OK"));
        begin_saying(nodes.first, "INCR a");
        wait_ms(&nodes, 10);
        begin_saying(nodes.leader, cases[i].requests);
        CHECK(begins(heard(nodes.leader, 2500), cases[i].replies));
        CHECK(hears(nodes.first, ":101\r\n"));
        CHECK(replies(nodes.first, "GET n", "$1\r\n1\r\n"));
        CHECK(replies(nodes.leader, "FAULT DISK DELAY 0", "+OK"));
        wait_ms(&nodes, 2000);
        end_well(&nodes);
    }
}

TEST(transactions_pass_a_request_that_waits_for_the_disk)
{
    struct several nodes = TIERED(12, 4, "groups", "16");
    struct machine *asked = nodes.machines[0], *home = nodes.machines[1];
    struct machine *slow = nodes.machines[2];
    char near[16], far[16], line[96];
    key_find(home, NULL, near);
    key_find(slow, NULL, far);
    (void)snprintf(line, sizeof(line), "SET %s bee", far);
    CHECK(replies(asked, line, "+OK"));
    cool_all(&nodes);
    CHECK(replies(slow, "FAULT DISK DELAY 1200", "+OK"));
    (void)snprintf(line, sizeof(line), "EVAL \"return redis.call('GET', KEYS[1])\" 1 %s", far);
    begin_saying(asked, line);
    (void)snprintf(line, sizeof(line), "EXEC 2 INCR %s 2 INCR {%s}hot", near, far);
    for (uint32_t i = 0; i < 3; i++) {
        wait_ms(&nodes, 10);
        begin_saying(home, line);
        CHECK(begins(heard(home, 100), "*2\r\n"));
    }
    CHECK(heard(asked, 0)[0] == '\0' && hears(asked, "$3\r\nbee\r\n"));
    end_well(&nodes);
}

/* The script finds each key in the value before it, so its three reads outlast the timeout. */
TEST(a_request_does_not_time_out_while_a_slow_disk_delivers_its_values)
{
    for (uint32_t i = 0; i < 3; i++) { /* alone, at the leader, and through another node */
        struct several nodes = TIERED(15, i == 0 ? 1 : 3, "request-timeout", "2000");
        struct machine *asked = i == 2 ? nodes.first : nodes.leader;
        CHECK(replies(nodes.leader, "MSET ant bee bee cat cat dog", "+OK"));
        cool_all(&nodes);
        CHECK(replies(nodes.leader, "FAULT DISK DELAY 800", "+OK"));
        CHECK(replies(asked,
                      "EVAL \"local k = 'ant' for i = 1, 3 do k = redis.call('GET', k) end "
                      "return k\" 0\r\nEVAL \"return 7\" 0",
                      "$3\r\ndog\r\n:7\r\n"));
        CHECK(replies(nodes.leader, "FAULT DISK DELAY 0", "+OK"));
        wait_ms(&nodes, 2000);
        end_well(&nodes);
    }
}

TEST(reads_go_on_while_writes_wait)
{
    struct several nodes = filled(6, 1);
    struct machine *machine = nodes.leader;
    sim_world_options(nodes.world)->disk_min_ns = 20 * (uint64_t)MS;
    items_put(machine, 64, 320, 0);
    set_room(machine, SMALL_ROOM);
    wait_ms(&nodes, 200);
    CHECK(strstr(say(machine, "INFO tier"), "writes_wait_for_snapshots:1"));
    begin_saying(machine, "SET late 1");
    struct sim_client *writer = switch_to(machine, NULL);
    CHECK(replies(machine, "GET k\r\nGET late", PRECIOUS "$-1\r\n"));
    sim_client_close(switch_to(machine, writer));
    CHECK(hears(machine, "+OK"));
    end_well(&nodes);
}

TEST(a_follower_whose_snapshots_fall_behind_takes_no_entries)
{
    enum { COUNT = 1600 };
    struct several nodes = tiered(7, 3);
    struct machine *slow = nodes.first;
    set_room(slow, SMALL_ROOM);
    CHECK(replies(slow, "FAULT DISK DELAY 3", "+OK"));
    uint64_t most = items_put_watching(nodes.leader, 0, COUNT, 0, slow);
    CHECK(most > SMALL_ROOM && most <= 3 * (uint64_t)SMALL_ROOM);
    CHECK(replica_on(&nodes, slow)->applied < replica_on(&nodes, nodes.leader)->applied);
    wait_ms(&nodes, 30000);
    CHECK_EQ(replica_on(&nodes, slow)->applied, replica_on(&nodes, nodes.leader)->applied);
    CHECK(items_are(slow, 0, COUNT, 0, "ANY"));
    end_well(&nodes);
}

TEST_MAIN
