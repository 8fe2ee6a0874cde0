/*
 * follower_read_test.c — STRONG reads that a follower answers itself, and those that it must not.
 *
 * The judge is what one server would answer that runs each command at once.
 */
#include "support/small_cluster.h"

#include "base/prng.h"

enum { STEPS = 2000 };

static const struct local_reads *reads_on(const struct machine *machine)
{
    return &machine->minidb->dispatch.local_reads;
}

/* k is "old", and the first follower has answered that itself. */
static struct several warmed(uint64_t seed, uint32_t count)
{
    const char *const options[] = {
        "chaos", "yes", "strong-reads", "readindex", "heartbeat-ms", "400", "election-timeout-ms",
        "2000",  NULL
    };
    struct several nodes = several_with(seed, count, options);
    CHECK(begins(ASK(nodes.leader, "SET", "k", "old"), "+OK"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$3\r\nold"));
    CHECK_EQ(reads_on(nodes.first)->answered, 1);
    return nodes;
}

TEST(every_replica_answers_itself)
{
    struct several nodes = warmed(1, 4);
    CHECK(begins(ASK(nodes.second, "SET", "k", "new"), "+OK"));
    for (uint32_t i = 0; i < nodes.count; i++) {
        struct machine *machine = nodes.machines[i];
        uint64_t before = reads_on(machine)->answered;
        CHECK(begins(ASK(machine, "MGET", "k", "{k}none"), "*2\r\n$3\r\nnew\r\n$-1"));
        CHECK_EQ(reads_on(machine)->answered - before, machine != nodes.outsider);
    }
    several_free(&nodes);
}

static void read_by_the_leader(const char *strong_reads)
{
    enum { KEYS = 3 * PIPELINE_BATCH + 1 };
    struct several nodes = several_with(
        1, 4, (const char *const[]){ "groups", "1", "strong-reads", strong_reads, NULL });
    struct buffer sent = { 0 }, wanted = { 0 };
    for (uint32_t i = 0; i < KEYS; i++) {
        buffer_printf(&sent, "SET k%u %03u\r\n", i, i);
        buffer_append_text(&wanted, "+OK\r\n");
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        buffer_printf(&sent, "GET k%u\r\nEXISTS k%u k0\r\n%s", i, i, i == 40 ? "DEL k0\r\n" : "");
        buffer_printf(&wanted, "$3\r\n%03u\r\n:%d\r\n%s", i, i <= 40 ? 2 : 1,
                      i == 40 ? ":1\r\n" : "");
    }
    buffer_append_byte(&sent, '\0');
    buffer_append_byte(&wanted, '\0');
    send_text(nodes.outsider, sent.data);
    CHECK(begins(answers(nodes.outsider, 200), wanted.data));
    const char *stats = ASK(nodes.leader, "INFO", "commandstats");
    CHECK(strstr(stats, "cmdstat_get:calls=97,") != NULL);
    CHECK(strstr(stats, "cmdstat_exists:calls=97,") != NULL);
    buffer_free(&sent);
    buffer_free(&wanted);
    several_free(&nodes);
}

TEST(the_leader_answers_and_counts_the_reads_of_a_node_without_a_replica)
{
    read_by_the_leader("readindex");
    read_by_the_leader("lease");
}

TEST(a_node_without_a_replica_is_not_asked_to_confirm_reads)
{
    const char *const options[] = { "groups", "1", "strong-reads", "readindex", NULL };
    struct several nodes = several_with(1, 4, options);
    const struct peers *peers = nodes.outsider->minidb->cluster.peers;
    uint64_t before = peers_stats(peers)->frames_in;
    for (uint32_t i = 0; i < 200; i++) {
        send_text(nodes.leader, "INCR n\r\nGET k\r\n");
        (void)answers(nodes.leader, 2);
    }
    CHECK(peers_stats(peers)->frames_in - before < 50);
    several_free(&nodes);
}

TEST(one_that_is_cut_off_does_not)
{
    struct several nodes = warmed(2, 3);
    cut_off(&nodes, nodes.first);
    CHECK(begins(ASK(nodes.leader, "SET", "k", "new"), "+OK"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "-NOQUORUM"));
    several_free(&nodes);
}

TEST(a_leader_asks_the_other_follower_when_the_usual_one_is_silent)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct several nodes = warmed(8, 3);
        const struct uphold *uphold = &nodes.leader->minidb->shard.consensus->uphold;
        for (uint32_t read = 0; read < 3; read++) {
            CHECK(begins(ASK(nodes.leader, "GET", "k"), "$3\r\nold"));
        }
        CHECK(uphold->enough_link != 0);
        cut_off(&nodes, i == 0 ? nodes.first : nodes.second);
        uint64_t began_ns = sim_world_now_ns(nodes.world);
        CHECK(begins(ASK(nodes.leader, "GET", "k"), "$3\r\nold"));
        CHECK(sim_world_now_ns(nodes.world) - began_ns < SECOND / 100); /* no heartbeat's time */
        several_free(&nodes);
    }
}

TEST(a_slow_disk_delays_no_read_and_a_follower_that_is_behind_asks_the_leader)
{
    static char large[200 << 10];
    struct several nodes = warmed(3, 3);
    CHECK(begins(ASK(nodes.first, "FAULT", "DISK", "DELAY", "1500"), "+OK"));
    CHECK(begins(ASK(nodes.leader, "SET", "k", "mid"), "+OK"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$3\r\nmid"));
    CHECK_EQ(reads_on(nodes.first)->answered, 2);
    for (uint32_t i = 0; i < 30; i++) { /* more than it is sent before it acknowledges */
        const char *const words[] = { "SET", "{k}large" };
        CHECK(begins(ask_with(nodes.leader, words, 2, slice_make(large, sizeof(large))), "+OK"));
    }
    CHECK(begins(ASK(nodes.leader, "SET", "k", "new"), "+OK"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$3\r\nnew"));
    CHECK_EQ(reads_on(nodes.first)->to_leader, 1);
    several_free(&nodes);
}

/* The large values keep the write from arriving together with the index. */
TEST(an_index_counts_for_the_reads_that_came_before_it_was_asked_for)
{
    static char large[200 << 10];
    const char *const words[] = { "SET", "{k}large" };
    struct several nodes = warmed(4, 3);
    struct sim_client *early = sim_client_connect(nodes.world, nodes.first->node, PORT, NULL);
    wait_ms(&nodes, 100);
    sim_net_clog(nodes.world, nodes.leader->node, nodes.first->node, SECOND / 5);
    CHECK_EQ(sim_client_send(early, slice_from("GET k\r\n")), 7);
    wait_ms(&nodes, 2);
    for (uint32_t i = 0; i < 5; i++) {
        CHECK(begins(ask_with(nodes.leader, words, 2, slice_make(large, sizeof(large))), "+OK"));
    }
    CHECK_EQ(reads_on(nodes.first)->count, 1);
    CHECK(begins(ASK(nodes.leader, "SET", "k", "new"), "+OK"));
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$3\r\nnew"));
    CHECK_EQ(reads_on(nodes.first)->answered, 3);
    sim_client_close(early);
    several_free(&nodes);
}

TEST(keys_expire_by_the_leaders_clock)
{
    for (int64_t step_ms = -3600000; step_ms <= 3600000; step_ms += 7200000) {
        struct several nodes = warmed(5, 3);
        skew_clock(nodes.first, step_ms);
        CHECK(begins(ASK(nodes.leader, "PEXPIRE", "k", "10000"), ":1"));
        wait_ms(&nodes, 3000);
        CHECK(begins(ASK(nodes.first, "TTL", "k"), ":7\r\n"));
        CHECK_EQ(reads_on(nodes.first)->answered, 2);
        several_free(&nodes);
    }
}

TEST(bad_memory_of_a_follower_fails_no_read)
{
    struct several nodes = warmed(7, 3);
    flip(&nodes, nodes.first, "k");
    CHECK(begins(ASK(nodes.first, "GET", "k"), "$3\r\nold"));
    CHECK_EQ(reads_on(nodes.first)->to_leader, 1);
    several_free(&nodes);
}

/* ── pipelines ───────────────────────────────────────────────────────────────────────────────── */

/* Takes the next line that is a number, or an integer. */
static uint64_t next_number(char **rest)
{
    for (char *line; (line = strsep(rest, "\n")) != NULL;) {
        CHECK(line[0] != '-');
        if (line[0] >= '0' && line[0] <= ':') {
            return strtoull(line + (line[0] == ':'), NULL, 10);
        }
    }
    return UINT64_MAX;
}

enum step_kind { INCR_OWN, GET_OWN, GET_ANY, GET_WITH_DUE, GET_SHARED };

static void check_answers(struct buffer *answers, const struct buffer *sent)
{
    uint64_t own = 0, shared = 0;
    buffer_append(answers, "", 1);
    char *rest = answers->data;
    for (size_t i = 0; i < sent->size; i++) {
        uint64_t number = next_number(&rest);
        own += sent->data[i] == INCR_OWN;
        bool is_own = sent->data[i] <= GET_OWN;
        if (is_own ? number != own : number < shared || number == UINT64_MAX) {
            printf("request %zu of kind %d: %" PRIu64 "\n", i, sent->data[i], number);
            CHECK(false);
            return;
        }
        shared = is_own ? shared : number;
    }
}

/* A client that does not wait counts by itself, and reads what another one counts. */
static void run_pipelines(uint64_t seed, bool is_at_leader)
{
    static const char *const texts[] = { "INCR {k}own\r\n", "GET {k}own\r\n", "GET {k}n ANY\r\n",
                                         "MGET {k}n {k}due\r\n", "GET {k}n\r\n" };
    struct several nodes = warmed(seed, 3);
    struct machine *reader = is_at_leader ? nodes.leader : nodes.first;
    struct buffer sent = { 0 };
    struct prng prng;
    prng_init(&prng, seed);
    CHECK(begins(ASK(reader, "MSET", "{k}own", "0", "{k}n", "0"), "+OK"));
    reader->answer.size = 0;
    for (uint32_t step = 0; step < STEPS; step++) {
        send_text(nodes.second, step % 200 == 0 ? "SET {k}due v PX 10\r\n" : "INCR {k}n\r\n");
        bool is_burst = prng_chance(&prng, 1, step % 100 < 50 ? 12 : 2);
        for (uint32_t i = 0; is_burst && i < 1 + step % 3; i++) {
            enum step_kind request = (enum step_kind)prng_below(&prng, GET_SHARED + 1);
            request = request == INCR_OWN && step % 100 >= 40 ? GET_SHARED : request;
            send_text(reader, texts[request]);
            buffer_append_byte(&sent, (char)request);
        }
        pass(reader, SECOND / 5000, /* until_answer= */ false);
    }
    pass(reader, SECOND, /* until_answer= */ false);
    check_answers(&reader->answer, &sent);
    CHECK(reads_on(reader)->answered > 20 && reads_on(reader)->to_leader > 20);
    buffer_free(&sent);
    several_free(&nodes);
}

TEST(a_connections_requests_keep_their_order)
{
    for (uint64_t seed = 0; seed < 4; seed++) {
        run_pipelines(seed, /* is_at_leader= */ seed == 0);
    }
}

TEST_MAIN
