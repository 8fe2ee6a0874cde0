/*
 * noop_write_test.c — writes that change nothing are answered as reads, and only those.
 *
 * A node without a replica has each of them logged, so its replies are the judge of the others'.
 */
#include "support/txn_cluster.h"

static const char *const fixtures[] = {
    "SET lock owner",
    "HSET hash field 1",
    "XADD stream 1-1 a b",
    "XGROUP CREATE stream g $",
    "XGROUP CREATE other g $ MKSTREAM",
};

static const char *const polls[] = {
    "LPOP q",
    "RPOP q 2",
    "RPOP q 0",
    "RPOP q -1",
    "LMPOP 2 q r LEFT COUNT 3",
    "LMPOP 1 q UP",
    "LMOVE q lock LEFT RIGHT",
    "RPOPLPUSH q r",
    "SPOP q",
    "SPOP q 2",
    "SMOVE q lock member",
    "ZPOPMIN q",
    "ZPOPMAX q 2",
    "ZMPOP 2 q r MIN",
    "DEL q",
    "UNLINK q r s",
    "SET lock me NX PX 30000",
    "SET lock me NX EX 0",
    "SET hash me NX",
    "SETNX lock me",
    "HSETNX hash field 2",
    "XREADGROUP GROUP g c COUNT 5 STREAMS stream >",
    "XREADGROUP GROUP g c NOACK STREAMS stream other > >",
};

static const char *say(struct machine *machine, const char *line, uint64_t ms)
{
    return request(&(struct scene){ 0 }, machine, line, ms);
}

static bool says(struct machine *machine, const char *line, const char *wanted)
{
    return begins(say(machine, line, 5000), wanted);
}

static uint64_t noops_of(const struct machine *machine)
{
    return machine->minidb->shard.noop_writes;
}

static struct several four(uint64_t seed, const char *strong_reads)
{
    const char *const options[] = { "groups",
                                    "1",
                                    "chaos",
                                    "yes",
                                    "strong-reads",
                                    strong_reads,
                                    "heartbeat-ms",
                                    "200",
                                    "election-timeout-ms",
                                    "1000",
                                    NULL };
    struct several nodes = several_with(seed, 4, options);
    for (uint32_t i = 0; i < ARRAY_COUNT(fixtures); i++) {
        CHECK(say(nodes.leader, fixtures[i], 5000)[0] != '-');
    }
    return nodes;
}

static void check_polls(struct several *nodes)
{
    struct machine *const holders[] = { nodes->leader, nodes->first, nodes->second };
    for (uint32_t i = 0; i < ARRAY_COUNT(polls); i++) {
        char logged[128];
        (void)snprintf(logged, sizeof(logged), "%s", say(nodes->outsider, polls[i], 5000));
        wait_ms(nodes, 200);
        uint64_t last = replica_on(nodes, nodes->leader)->window_last;
        for (uint32_t at = 0; at < ARRAY_COUNT(holders); at++) {
            uint64_t before = noops_of(holders[at]);
            CHECK(logged[0] != '\0' && says(holders[at], polls[i], logged));
            CHECK_EQ(noops_of(holders[at]), before + 1);
        }
        CHECK_EQ(replica_on(nodes, nodes->leader)->window_last, last);
    }
    CHECK_EQ(noops_of(nodes->outsider), 0);
}

TEST(polling_logs_nothing_and_gets_the_replies_of_the_log)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct several nodes = four(i, i % 2 == 0 ? "readindex" : "lease");
        for (uint32_t at = 0; i >= 2 && at < nodes.count; at++) {
            CHECK(says(nodes.machines[at], "HELLO 3", "%"));
        }
        for (uint32_t at = 0; i == 3 && at < nodes.count; at++) {
            CHECK(says(nodes.machines[at], "SELECT 3", "+OK"));
        }
        for (uint32_t at = 0; i == 3 && at < ARRAY_COUNT(fixtures); at++) {
            CHECK(say(nodes.leader, fixtures[at], 5000)[0] != '-');
        }
        if (i == 1 || i == 2) {
            CHECK(says(nodes.leader, "CONFIG SET CLUSTER redeliver q", "+OK"));
            wait_ms(&nodes, 1000);
        }
        check_polls(&nodes);
        several_free(&nodes);
    }
}

TEST(nor_does_a_standalone_node_log_it)
{
    struct machine *machine = machine_make(1);
    start(machine);
    for (uint32_t i = 0; i < ARRAY_COUNT(fixtures); i++) {
        CHECK(say(machine, fixtures[i], 5000)[0] != '-');
    }
    CHECK(says(machine, "XREADGROUP GROUP g c STREAMS stream other > >", "*-1"));
    uint64_t before = aof_stats(machine->minidb->shard.aof).next_sequence;
    for (uint32_t i = 0; i < ARRAY_COUNT(polls); i++) {
        CHECK(say(machine, polls[i], 5000)[0] != '\0');
    }
    CHECK_EQ(aof_stats(machine->minidb->shard.aof).next_sequence, before);
    CHECK(strstr(ASK(machine, "INFO", "commandstats"), "cmdstat_spop:calls=2,") != NULL);
    machine_free(machine);
}

TEST(what_changes_something_is_logged)
{
    static const char *const steps[][2] = {
        { "RPUSH r job", ":1" },
        { "LMPOP 2 q r LEFT", "*2\r\n$1\r\nr\r\n" },
        { "DEL q lock", ":1" },
        { "SET lock me NX", "+OK" },
        { "SET lock you XX", "+OK" },
        { "HSETNX hash another 2", ":1" },
        { "XREADGROUP GROUP g c STREAMS stream other > >", "*-1" },
        { "XREADGROUP GROUP g new STREAMS stream >", "*-1" },
        { "XGROUP CREATECONSUMER stream g new", ":0" },
        { "XADD other 2-1 a b", "$3" },
        { "XREADGROUP GROUP g c STREAMS stream other > >", "*1\r\n*2\r\n$5\r\nother" },
        { "XREADGROUP GROUP g c STREAMS other 0", "*1\r\n*2\r\n$5\r\nother\r\n*1" },
        { "XREADGROUP GROUP g c CLAIM 0 STREAMS other >", "*1\r\n*2\r\n$5\r\nother\r\n*1" },
    };
    struct several nodes = four(1, "readindex");
    for (uint32_t i = 0; i < ARRAY_COUNT(steps); i++) {
        wait_ms(&nodes, 150);
        CHECK(says(nodes.first, steps[i][0], steps[i][1]));
    }
    CHECK_EQ(noops_of(nodes.first), 0);
    several_free(&nodes);
}

/* Polls 50 times at a follower, while another one watches.  Returns how many polls were logged. */
static uint64_t poll_in_vain(struct several *nodes, uint64_t pause_ms, uint64_t idle_max_ms)
{
    uint64_t before = noops_of(nodes->first);
    for (uint32_t i = 0; i < 50; i++) {
        CHECK(says(nodes->first, "XREADGROUP GROUP g c STREAMS stream >", "*-1"));
        const char *idle = strstr(ASK(nodes->second, "XINFO", "CONSUMERS", "stream", "g"), "idle");
        CHECK(idle != NULL && (uint64_t)number_of(idle + 6) < idle_max_ms + 10);
        wait_ms(nodes, pause_ms);
    }
    return 50 - (noops_of(nodes->first) - before);
}

TEST(a_consumer_that_polls_in_vain_is_seen_every_twenty_seconds)
{
    struct several nodes = four(2, "readindex");
    CHECK(says(nodes.leader, "XADD stream 2-1 a b", "$3"));
    CHECK(says(nodes.leader, "XREADGROUP GROUP g worker STREAMS stream >", "*1"));
    CHECK_EQ(poll_in_vain(&nodes, 300, 20000), 1); /* it creates the consumer */
    CHECK_EQ(poll_in_vain(&nodes, 600, 20000), 2);
    several_free(&nodes);
}

TEST(and_every_second_while_it_has_pending_entries)
{
    struct several nodes = four(2, "readindex");
    CHECK(says(nodes.leader, "XADD stream 2-1 a b", "$3"));
    CHECK(says(nodes.leader, "XREADGROUP GROUP g c STREAMS stream >", "*1"));
    CHECK(poll_in_vain(&nodes, 100, 1000) <= 6);
    CHECK(says(nodes.leader, "XACK stream g 2-1", ":1"));
    wait_ms(&nodes, 500); /* until the follower knows */
    CHECK_EQ(poll_in_vain(&nodes, 100, 20000), 0);
    several_free(&nodes);
}

/* Each step finds a replica that has not heard of the commit of the step before. */
TEST(a_client_that_takes_and_frees_a_lock_waits_for_no_read_index)
{
    struct several nodes = four(3, "readindex");
    for (uint32_t i = 0; i < 50; i++) {
        CHECK(says(nodes.first, "SET mine 1 NX", "+OK"));
        CHECK(says(nodes.first, "DEL mine", ":1"));
        CHECK(says(nodes.second, "LPUSH q job", ":1"));
        CHECK(says(nodes.second, "RPOP q", "$3"));
    }
    CHECK_EQ(nodes.first->minidb->dispatch.local_reads.to_leader, 0);
    CHECK_EQ(nodes.second->minidb->dispatch.local_reads.to_leader, 0);
    for (uint32_t i = 0; i < 50; i++) {
        CHECK(says(nodes.second, "RPOP q", "$-1"));
    }
    CHECK(noops_of(nodes.second) >= 48);
    several_free(&nodes);
}

/* ── linearizability ─────────────────────────────────────────────────────────────────────────── */

/* The first follower has not heard of this write for a moment. */
static void write_unheard(struct several *nodes, const char *line, const char *wanted)
{
    wait_ms(nodes, 5000); /* replicas pause while they compare what was written */
    sim_net_clog(nodes->world, nodes->leader->node, nodes->first->node, 30 * (uint64_t)MS);
    CHECK(says(nodes->leader, line, wanted));
}

TEST(a_follower_that_is_behind_misses_no_job)
{
    struct several nodes = four(4, "lease");
    nodes.first->minidb->shard.consensus->options.heartbeat_ms = 600; /* it waits so long */
    write_unheard(&nodes, "RPUSH q job", ":1");
    CHECK(says(nodes.first, "RPOP q", "$3\r\njob"));
    CHECK(says(nodes.second, "EXISTS q", ":0"));
    write_unheard(&nodes, "DEL lock", ":1");
    CHECK(says(nodes.first, "SET lock me NX", "+OK"));
    CHECK(says(nodes.second, "GET lock", "$2\r\nme"));
    CHECK_EQ(nodes.first->minidb->dispatch.local_reads.to_leader, 2);
    several_free(&nodes);
}

TEST(nor_does_a_leader_that_is_cut_off)
{
    struct several nodes = four(5, "readindex");
    cut_off(&nodes, nodes.leader);
    sim_node_pause(nodes.leader->node, 3 * SECOND);
    CHECK(says(nodes.first, "RPUSH q job", ":1"));
    CHECK(replica_is_leader(replica_on(&nodes, nodes.leader)));
    CHECK_EQ(say(nodes.leader, "RPOP q", 3500)[0], '\0');
    sim_net_heal(nodes.world);
    CHECK(begins(heard(nodes.leader, 3000), "$3\r\njob"));
    several_free(&nodes);
}

TEST(a_job_is_not_missed_between_a_decision_and_its_commit)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct scene scene = scene_with(20, i == 0 ? "lease" : "readindex");
        (void)request(&scene, scene.coordinator, "EXEC 2 INCR %h 3 RPUSH {%p}q job", 0);
        await_holder(&scene, scene.home, HOLDER_DECIDING);
        block(&scene.nodes, scene.home, scene.part, true);
        CHECK(begins(heard(scene.coordinator, 20), "*2\r\n:1\r\n:1\r\n"));
        CHECK_EQ(request(&scene, scene.part, "RPOP {%p}q", 100)[0], '\0');
        sim_net_heal(scene.nodes.world);
        CHECK(begins(heard(scene.part, 2000), "$3\r\njob"));
        several_free(&scene.nodes);
    }
}

/* The renewal was logged in time, and waits for the followers' disks. */
TEST(a_key_whose_time_has_come_may_have_been_renewed)
{
    struct several nodes = four(6, "lease");
    struct sim_client *other = sim_client_connect(nodes.world, nodes.leader->node, PORT, NULL);
    CHECK(says(nodes.leader, "RPUSH q job", ":1") && says(nodes.leader, "PEXPIRE q 100", ":1"));
    CHECK(says(nodes.first, "FAULT DISK DELAY 300", "+OK"));
    CHECK(says(nodes.second, "FAULT DISK DELAY 300", "+OK"));
    CHECK_EQ(sim_client_send(other, slice_from("PERSIST q\r\n")), 11);
    wait_ms(&nodes, 150);
    CHECK(says(nodes.leader, "RPOP q", "$3\r\njob"));
    sim_client_close(other);
    several_free(&nodes);
}

/* ── order ───────────────────────────────────────────────────────────────────────────────────── */

TEST(a_pop_stays_behind_the_push_of_its_pipeline)
{
    struct several nodes = four(7, "lease");
    for (uint32_t i = 0; i < nodes.count; i++) {
        send_text(nodes.machines[i], "LPUSH q job\r\nRPOP q\r\n");
        CHECK(begins(answers(nodes.machines[i], 200), ":1\r\n$3\r\njob\r\n"));
    }
    several_free(&nodes);
}

TEST(a_pipeline_of_polls_logs_nothing)
{
    static const char polls_text[] = "RPOP high\r\nRPOP q\r\nGET lock\r\nSET lock me NX\r\n"
                                     "XREADGROUP GROUP g c STREAMS stream >\r\nZPOPMIN low\r\n";
    for (uint32_t i = 0; i < 4; i++) {
        struct several nodes = four(i, i % 2 == 0 ? "readindex" : "lease");
        struct machine *const holders[] = { nodes.leader, nodes.first, nodes.second };
        CHECK(i < 2 || says(nodes.leader, "CONFIG SET CLUSTER redeliver q", "+OK"));
        CHECK(says(nodes.leader, "XREADGROUP GROUP g c STREAMS stream >", "*-1"));
        wait_ms(&nodes, 1000);
        uint64_t last = replica_on(&nodes, nodes.leader)->window_last;
        for (uint32_t at = 0; at < ARRAY_COUNT(holders); at++) {
            send_text(holders[at], polls_text);
            CHECK(begins(answers(holders[at], 200),
                         "$-1\r\n$-1\r\n$5\r\nowner\r\n$-1\r\n*-1\r\n*0\r\n"));
        }
        CHECK_EQ(replica_on(&nodes, nodes.leader)->window_last, last);
        several_free(&nodes);
    }
}

/* The follower has not heard of the job when the polls arrive. */
TEST(a_poll_that_finds_a_job_takes_the_later_ones_along)
{
    for (uint64_t seed = 21; seed < 25; seed++) {
        struct scene scene = scene_new(seed);
        struct machine *asked = scene.witness;
        asked->minidb->shard.consensus->options.heartbeat_ms = 600;
        delay(&scene, scene.part, asked);
        CHECK(begins(request(&scene, scene.part, "RPUSH {%p}new job", 50), ":1"));
        CHECK_EQ(request(&scene, asked, "LMOVE {%p}new {%p}taken LEFT LEFT", 2)[0], '\0');
        CHECK_EQ(request(&scene, asked, "RPOP {%p}taken", 2)[0], '\0');
        CHECK_EQ(asked->minidb->dispatch.local_reads.count, 2);
        CHECK(begins(answers(asked, 1000), "$3\r\njob\r\n$3\r\njob\r\n"));
        several_free(&scene.nodes);
    }
}

/* The push arrives while the pop waits for its index, and then finds the job of another client. */
TEST(and_in_front_of_the_requests_that_follow_it)
{
    static const char *const pushes[] = { "RPUSH {%p}q later", "EXEC 3 RPUSH {%p}q later 2 INCR %h",
                                          "EVAL \"redis.call('RPUSH', '{%p}q', 'later')\" 1 %h" };
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(pushes); i++) {
        struct scene scene = scene_new(21);
        struct machine *asked = scene.witness;
        asked->minidb->shard.consensus->options.heartbeat_ms = 600;
        CHECK(begins(request(&scene, asked, "EVAL \"return 1\" 1 %h", 1000), ":1"));
        delay(&scene, scene.part, asked);
        if (i % 2 == 0) {
            CHECK(begins(request(&scene, scene.part, "RPUSH {%p}q first", 50), ":1"));
        }
        CHECK_EQ(request(&scene, asked, "RPOP {%p}q", 2)[0], '\0');
        CHECK_EQ(asked->minidb->dispatch.local_reads.count, 1);
        (void)request(&scene, asked, pushes[i / 2], 0);
        CHECK(begins(heard(asked, 1000), i % 2 == 0 ? "$5\r\nfirst" : "$-1"));
        CHECK(begins(request(&scene, scene.home, "LRANGE {%p}q 0 -1", 1000), "*1\r\n$5\r\nlater"));
        several_free(&scene.nodes);
    }
}

/* Its client has given up on the SET, which waits for the followers' disks. */
TEST(a_deletion_stays_behind_a_write_that_is_under_way)
{
    for (uint32_t i = 0; i < 3; i++) {
        struct several nodes = four(8, i == 0 ? "lease" : "readindex");
        struct machine *asked = i < 2 ? nodes.leader : nodes.first;
        wait_ms(&nodes, 5000); /* replicas pause while they compare what was written */
        struct sim_client *gone = sim_client_connect(nodes.world, asked->node, PORT, NULL);
        wait_ms(&nodes, 20); /* until it is connected */
        CHECK(says(nodes.first, "FAULT DISK DELAY 300", "+OK"));
        CHECK(says(nodes.second, "FAULT DISK DELAY 300", "+OK"));
        CHECK_EQ(sim_client_send(gone, slice_from("SET k v\r\n")), 9);
        wait_ms(&nodes, 100);
        sim_client_close(gone);
        CHECK(asked != nodes.leader || (says(asked, "DEL another", ":0") && noops_of(asked) == 1));
        CHECK(says(asked, "DEL k", ":1"));
        several_free(&nodes);
    }
}

TEST(also_behind_one_that_is_not_in_the_log_yet)
{
    uint32_t behind_at_leader = 0;
    for (uint32_t i = 0; i < 8; i++) {
        struct several nodes = four(i, "lease");
        struct machine *asked = i % 4 != 0 ? nodes.leader : nodes.first;
        struct sim_client *gone = sim_client_connect(nodes.world, asked->node, PORT, NULL);
        sim_world_options(nodes.world)->segment_bytes_max = UINT32_MAX;
        wait_ms(&nodes, 5000);
        /* The leader reads both in one turn, or has not got the first. */
        sim_node_pause(nodes.leader->node, 20 * (uint64_t)MS);
        CHECK_EQ(sim_client_send(gone, slice_from("SET k v\r\n")), 9);
        wait_ms(&nodes, 5);
        CHECK_EQ(say(asked, "DEL k", 5)[0], '\0');
        CHECK_EQ(asked->minidb->dispatch.local_reads.count, 0);
        bool is_behind = heard(asked, 200)[1] == '1'; /* the order of one turn is drawn */
        CHECK(is_behind || noops_of(asked) == 1);
        CHECK(!is_behind || says(asked, "EXISTS k", ":0"));
        behind_at_leader += is_behind && asked == nodes.leader;
        sim_client_close(gone);
        several_free(&nodes);
    }
    CHECK(behind_at_leader > 0);
}

TEST(a_deletion_of_many_keys_is_not_compared_with_a_write_of_many)
{
    struct several nodes = four(10, "lease");
    struct sim_client *writer = sim_client_connect(nodes.world, nodes.leader->node, PORT, NULL);
    struct buffer set = { 0 }, del = { 0 };
    for (uint32_t i = 0; i < 100; i++) {
        buffer_printf(&set, "%s {k}%u v%s", i == 0 ? "MSET" : "", i, i == 99 ? "\r\n" : "");
        buffer_printf(&del, "%s {k}-%u", i == 0 ? "DEL" : "", i);
    }
    buffer_append_byte(&del, '\0');
    wait_ms(&nodes, 5000);
    CHECK(says(nodes.first, "FAULT DISK DELAY 300", "+OK"));
    CHECK(says(nodes.second, "FAULT DISK DELAY 300", "+OK"));
    CHECK_EQ(sim_client_send(writer, buffer_slice(&set)), set.size);
    wait_ms(&nodes, 20);
    CHECK(says(nodes.leader, "DEL {k}none", ":0") && says(nodes.leader, del.data, ":0"));
    CHECK_EQ(noops_of(nodes.leader), 1);
    buffer_free(&set);
    buffer_free(&del);
    sim_client_close(writer);
    several_free(&nodes);
}

/* A replica that is frozen for a split takes no poll.  So this one is made to wait from before, for
 * a read index that never comes. */
TEST(a_split_sends_it_on_as_a_write)
{
    struct several nodes = four(11, "readindex");
    const struct local_reads *reads = &nodes.first->minidb->dispatch.local_reads;
    struct consensus *consensus = nodes.first->minidb->shard.consensus;
    forbid_relays(&nodes);
    CHECK(says(nodes.leader, "RPUSH r job", ":1"));
    wait_ms(&nodes, 5000); /* replicas pause while they compare what was written */
    struct replica *replica = replica_on(&nodes, nodes.first);
    replica->sent_read_id = replica->next_read_id + 1; /* as if that request were lost */
    consensus->options.heartbeat_ms = 5000;            /* it waits so long */
    CHECK_EQ(say(nodes.first, "LMOVE q r LEFT LEFT", 2)[0], '\0');
    consensus->options.heartbeat_ms = 200;
    CHECK(heard(nodes.first, 100)[0] == '\0' && reads->count == 1);
    CHECK(says(nodes.leader, "CONFIG SET CLUSTER groups 4", "+OK"));
    CHECK(begins(heard(nodes.first, 2000), "$-1"));
    CHECK(noops_of(nodes.first) == 0 && reads->to_leader == 1);
    CHECK_EQ(consensus->count - 1, 4);
    CHECK(says(nodes.first, "LMOVE r q LEFT LEFT", "$3\r\njob"));
    several_free(&nodes);
}

/* ── scripts ─────────────────────────────────────────────────────────────────────────────────── */

/* One script calls whatever it is told, and swallows errors. */
#define SCRIPT "EVAL \"local r = redis.pcall(unpack(ARGV)) return type(r) == 'table' or r\" "
#define CATCHER "EVAL \"pcall(redis.call, unpack(ARGV)) return 1\" 0 "

/* Sends the line until it has been answered by trials for a while. */
static void warm_up(const struct scene *scene, struct machine *machine, const char *line)
{
    uint64_t before = noops_of(machine);
    for (uint32_t i = 0; noops_of(machine) < before + 8; i++) {
        CHECK(i < 100 && request(scene, machine, line, 5000)[0] != '-');
        wait_ms(&scene->nodes, 30);
    }
}

TEST(a_refused_lock_logs_nothing_and_a_granted_one_is_logged)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct scene scene = { .nodes = four(i, i % 2 == 0 ? "readindex" : "lease") };
        struct machine *at = i < 2 ? scene.nodes.leader : scene.nodes.first;
        const struct replica *leading = replica_on(&scene.nodes, scene.nodes.leader);
        wait_ms(&scene.nodes, 5000);
        warm_up(&scene, at, SCRIPT "1 lock SETNX lock me");
        uint64_t last = leading->window_last;
        CHECK(says(at, SCRIPT "1 lock SETNX lock me", ":0"));
        CHECK(says(at, SCRIPT "0 GET lock", "$5\r\nowner"));
        CHECK_EQ(leading->window_last, last);
        write_unheard(&scene.nodes, "DEL lock", ":1");
        CHECK(says(at, SCRIPT "1 lock SETNX lock me", ":1"));
        CHECK(says(scene.nodes.second, "GET lock", "$2\r\nme"));
        several_free(&scene.nodes);
    }
}

TEST(no_pcall_saves_a_trial_that_does_more_than_read)
{
    static const char *const lines[] = {
        CATCHER "INCR n",
        CATCHER "PUBLISH c m",
        CATCHER "TIME",
        CATCHER "DBSIZE",
        CATCHER "EXPIRE hash 900",
        CATCHER "XREADGROUP GROUP g new STREAMS stream >",
        CATCHER "DEL lock",
        CATCHER "XGROUP SETID stream g 0",
    };
    struct scene scene = { .nodes = four(1, "readindex") };
    for (uint32_t i = 0; i < ARRAY_COUNT(lines); i++) {
        warm_up(&scene, scene.nodes.first, CATCHER "GET lock");
        uint64_t before = noops_of(scene.nodes.first);
        CHECK(says(scene.nodes.first, lines[i], ":1"));
        CHECK_EQ(noops_of(scene.nodes.first), before);
    }
    CHECK(says(scene.nodes.second, "GET n", "$1\r\n1"));
    several_free(&scene.nodes);
}

TEST(a_script_that_always_writes_is_seldom_tried)
{
    struct several nodes = four(1, "readindex");
    for (int64_t i = 1; i <= 600; i++) {
        CHECK_EQ(number_of(say(nodes.first, SCRIPT "1 n INCR n", 5000)), i);
    }
    CHECK(nodes.first->minidb->dispatch.local_reads.to_leader <= 6);
    several_free(&nodes);
}

/* The other client's write waits for the followers' disks. */
TEST(a_trial_minds_a_renewal_and_a_write_of_its_declared_key)
{
    static const char *const cases[][2] = {
        { "PERSIST k\r\n", SCRIPT "0 EXISTS k" },
        { "SET mine v\r\n", SCRIPT "1 mine DEL mine" },
    };
    for (uint32_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct several nodes = four(6, "lease");
        struct sim_client *other = sim_client_connect(nodes.world, nodes.leader->node, PORT, NULL);
        warm_up(&(struct scene){ .nodes = nodes }, nodes.leader, cases[i][1]);
        CHECK(says(nodes.leader, "SET k v PX 100", "+OK"));
        CHECK(says(nodes.first, "FAULT DISK DELAY 300", "+OK"));
        CHECK(says(nodes.second, "FAULT DISK DELAY 300", "+OK"));
        CHECK_EQ(sim_client_send(other, slice_from(cases[i][0])), strlen(cases[i][0]));
        wait_ms(&nodes, 150);
        CHECK(says(nodes.leader, cases[i][1], ":1"));
        sim_client_close(other);
        several_free(&nodes);
    }
}

/* The follower's link for requests is down, so the other client's write waits there. */
static void unlock_behind(const char *locking)
{
    static const char line[] = SCRIPT "1 mine DEL mine";
    struct several nodes = four(6, "readindex");
    struct sim_client *other = sim_client_connect(nodes.world, nodes.first->node, PORT, NULL);
    struct peers *peers = nodes.first->minidb->cluster.peers;
    wait_ms(&nodes, 5000);
    warm_up(&(struct scene){ .nodes = nodes }, nodes.first, line);
    peers_close(peers, peers_linked(peers, replica_on(&nodes, nodes.first)->leader, PEER_CLIENT));
    sim_world_options(nodes.world)->hop_ns = 5 * (uint64_t)MS;
    CHECK_EQ(sim_client_send(other, slice_from(locking)), strlen(locking));
    wait_ms(&nodes, 2);
    send_text(nodes.first, SCRIPT "1 mine DEL mine\r\n");
    wait_ms(&nodes, 2);
    CHECK_EQ(nodes.first->minidb->dispatch.local_reads.count, 0); /* It asks for no read index. */
    CHECK(begins(answers(nodes.first, 2000), ":1"));
    sim_client_close(other);
    several_free(&nodes);
}

TEST(a_trial_stays_behind_a_write_that_is_being_forwarded)
{
    unlock_behind("SET mine v\r\n");
    unlock_behind("EVAL \"redis.call('SET', KEYS[1], 1)\" 1 mine\r\n");
}

/* Their first calls are logged, and some of those are under way at any moment. */
TEST(many_clients_that_spin_on_a_lock_come_to_be_tried)
{
    enum { CLIENTS = 16 };
    static const char line[] = SCRIPT "1 lock SETNX lock me\r\n";
    struct several nodes = four(7, "readindex");
    struct sim_client *clients[CLIENTS];
    struct buffer reply = { 0 };
    uint64_t sent = 0;
    wait_ms(&nodes, 5000);
    sim_world_options(nodes.world)->segment_bytes_max = UINT32_MAX;
    sim_world_options(nodes.world)->sync_ns = 5 * (uint64_t)MS;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        clients[i] = sim_client_connect(
            nodes.world, (i % 2 == 0 ? nodes.first : nodes.leader)->node, PORT, NULL);
    }
    wait_ms(&nodes, 10);
    for (uint32_t ms = 0; ms < 500; ms++) {
        for (uint32_t i = 0; i < CLIENTS; i++) {
            reply.size = 0;
            (void)sim_client_recv(clients[i], &reply);
            if (ms == i || reply.size > 0) {
                sent += sim_client_send(clients[i], slice_from(line)) > 0;
            }
        }
        wait_ms(&nodes, 1);
    }
    CHECK(noops_of(nodes.first) > sent / 3 && noops_of(nodes.leader) > sent / 3);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        sim_client_close(clients[i]);
    }
    buffer_free(&reply);
    several_free(&nodes);
}

TEST(a_trial_misses_no_job_between_a_decision_and_its_commit)
{
    static const char line[] = SCRIPT "1 %p LLEN {%p}q";
    struct scene scene = scene_with(20, "readindex");
    warm_up(&scene, scene.part, line);
    (void)request(&scene, scene.coordinator, "EXEC 2 INCR %h 3 RPUSH {%p}q job", 0);
    await_holder(&scene, scene.home, HOLDER_DECIDING);
    block(&scene.nodes, scene.home, scene.part, true);
    CHECK(begins(heard(scene.coordinator, 20), "*2\r\n:1\r\n:1\r\n"));
    CHECK_EQ(request(&scene, scene.part, line, 100)[0], '\0');
    sim_net_heal(scene.nodes.world);
    CHECK(begins(heard(scene.part, 2000), ":1"));
    warm_up(&scene, scene.part, line);
    CHECK(begins(request(&scene, scene.part, SCRIPT "1 %p EXISTS %h", 2000), ":1"));
    several_free(&scene.nodes);
}

/* ── refusals ────────────────────────────────────────────────────────────────────────────────── */

TEST(bad_memory_of_a_follower_is_not_believed)
{
    struct several nodes = four(9, "readindex");
    CHECK(says(nodes.leader, "HSET k field 1", ":1"));
    wait_ms(&nodes, 200);
    flip(&nodes, nodes.first, "k");
    CHECK(says(nodes.first, "HSETNX k field 2", ":0"));
    CHECK_EQ(noops_of(nodes.first), 0);
    several_free(&nodes);
}

TEST(a_standby_refuses_it)
{
    struct several nodes = several_new(12, 3);
    CHECK(says(nodes.leader, "STANDBY BEGIN 7", "*"));
    wait_ms(&nodes, 1000);
    CHECK(says(nodes.leader, "RPOP q", "-READONLY") && says(nodes.first, "DEL q", "-READONLY"));
    several_free(&nodes);
}

TEST(a_pause_and_a_full_memory_stop_it_as_any_write)
{
    struct machine *machine = machine_make(2);
    start(machine);
    CHECK(says(machine, "SET lock owner", "+OK") && says(machine, "CLIENT PAUSE 500 WRITE", "+OK"));
    CHECK_EQ(say(machine, "RPOP q", 400)[0], '\0');
    CHECK(begins(heard(machine, 400), "$-1"));
    CHECK(says(machine, "CONFIG SET maxmemory 1", "+OK"));
    pass(machine, SECOND, /* until_answer= */ false);
    CHECK(says(machine, "SET lock me NX", "-OOM"));
    machine_free(machine);
}

TEST_MAIN
