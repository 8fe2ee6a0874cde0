/*
 * clock_jump_test.c — keys live as long as they were told, though the wall clock is set meanwhile.
 *
 * A whole node on a simulated machine whose clock is an hour ahead and then put right (or the other
 * way round), while it runs or between two starts.  What a client is told then must be right by the
 * clock as it is.
 */
#include "support/single_node.h"

enum { HOUR_MS = 3600000, TTL_S = 100 };

static struct machine *machine_new(int64_t clock_ms)
{
    struct machine *machine = machine_make(/* seed= */ 1);
    sim_node_wall_step(machine->node, clock_ms);
    start(machine);
    return machine;
}

/* ── every way to give a key a time ──────────────────────────────────────────────────────────── */

static void restore(struct machine *machine)
{
    CHECK(strcmp(ASK(machine, "SET", "other", "v"), "+OK\r\n") == 0);
    const char *dump = ASK(machine, "DUMP", "other");
    size_t size = strtoul(dump + 1, NULL, 10);
    struct buffer payload = { 0 };
    buffer_append(&payload, strchr(dump, '\n') + 1, size);
    const char *const words[] = { "RESTORE", "restored", "100000" };
    CHECK(strcmp(ask_with(machine, words, 3, buffer_slice(&payload)), "+OK\r\n") == 0);
    buffer_free(&payload);
    CHECK_EQ(number_of(ASK(machine, "DEL", "other")), 1);
}

static const char *const KEYS[] = { "ex",     "px",      "exat",  "setex",
                                    "expire", "pexpire", "getex", "restored" };

static void put_keys(struct machine *machine)
{
    char at_s[32];
    (void)snprintf(at_s, sizeof(at_s), "%" PRIu64, io_wall_ms(machine->io) / 1000 + TTL_S);
    CHECK(strcmp(ASK(machine, "SET", "ex", "v", "EX", "100"), "+OK\r\n") == 0);
    CHECK(strcmp(ASK(machine, "SET", "px", "v", "PX", "100000"), "+OK\r\n") == 0);
    CHECK(strcmp(ASK(machine, "SET", "exat", "v", "EXAT", at_s), "+OK\r\n") == 0);
    CHECK(strcmp(ASK(machine, "SETEX", "setex", "100", "v"), "+OK\r\n") == 0);
    CHECK(strcmp(ASK(machine, "MSET", "expire", "v", "pexpire", "v", "getex", "v"), "+OK\r\n") ==
          0);
    CHECK_EQ(number_of(ASK(machine, "EXPIRE", "expire", "100")), 1);
    CHECK_EQ(number_of(ASK(machine, "PEXPIRE", "pexpire", "100000")), 1);
    CHECK(strcmp(ASK(machine, "GETEX", "getex", "EX", "100"), "$1\r\nv\r\n") == 0);
    restore(machine);
}

/* Each key has about so many seconds left. */
static void check_left(struct machine *machine, int64_t left_s)
{
    for (size_t i = 0; i < sizeof(KEYS) / sizeof(KEYS[0]); i++) {
        int64_t ms = number_of(ASK(machine, "PTTL", KEYS[i]));
        if (ms > left_s * 1000 || ms < left_s * 1000 - 3000) {
            printf("%s has %" PRId64 " ms left\n", KEYS[i], ms);
            FAIL("a key does not have the time that it was given");
        }
    }
}

/* They are there until their time has come, and then gone, from memory, too. */
static void live_and_die(struct machine *machine, int64_t left_s)
{
    check_left(machine, left_s);
    pass(machine, (uint64_t)(left_s - 5) * SECOND, /* until_answer= */ false);
    check_left(machine, 5);
    pass(machine, 7 * SECOND, /* until_answer= */ false);
    CHECK_EQ(number_of(ASK(machine, "EXISTS", "ex")), 0);
    CHECK_EQ(number_of(ASK(machine, "DBSIZE")), 1); /* "first" */
}

static int64_t steps_of(struct machine *machine)
{
    const char *at = strstr(ASK(machine, "INFO", "server"), "clock_steps:");
    CHECK(at != NULL);
    return at != NULL ? strtoll(at + strlen("clock_steps:"), NULL, 10) : -1;
}

TEST(a_clock_that_was_ahead_before_a_restart)
{
    for (unsigned with_snapshot = 0; with_snapshot < 2; with_snapshot++) {
        struct machine *machine = machine_new(HOUR_MS);
        CHECK(strcmp(ASK(machine, "MSET", "first", "v", "ex", "old"), "+OK\r\n") == 0);
        if (with_snapshot != 0) {
            CHECK(strcmp(ASK(machine, "SAVE"), "+OK\r\n") == 0);
        }
        stop(machine);
        sim_node_wall_step(machine->node, -HOUR_MS);
        start(machine);
        CHECK_EQ(steps_of(machine), 1);
        put_keys(machine);
        pass(machine, 10 * SECOND, /* until_answer= */ false);
        if (with_snapshot != 0) {
            CHECK(strcmp(ASK(machine, "SAVE"), "+OK\r\n") == 0);
        }
        stop(machine);
        start(machine);
        CHECK_EQ(steps_of(machine), 0);
        live_and_die(machine, TTL_S - 10);
        machine_free(machine);
    }
}

TEST(a_clock_that_is_put_right_while_the_node_runs)
{
    struct machine *machine = machine_new(HOUR_MS);
    CHECK(strcmp(ASK(machine, "SET", "first", "v"), "+OK\r\n") == 0);
    CHECK(strcmp(ASK(machine, "SET", "brief", "v", "PX", "100"), "+OK\r\n") == 0);
    pass(machine, SECOND, /* until_answer= */ false);
    CHECK_EQ(number_of(ASK(machine, "DBSIZE")), 1);
    sim_node_wall_step(machine->node, -HOUR_MS);
    pass(machine, SECOND, /* until_answer= */ false);
    CHECK_EQ(steps_of(machine), 1);
    put_keys(machine);
    live_and_die(machine, TTL_S);
    machine_free(machine);
}

/* Nobody who waits for a moment waits for the wall clock. */
TEST(waiting_goes_by_another_clock)
{
    struct machine *machine = machine_new(0);
    CHECK(strcmp(ASK(machine, "CLIENT", "PAUSE", "2000", "WRITE"), "+OK\r\n") == 0);
    sim_node_wall_step(machine->node, -HOUR_MS);
    uint64_t before_ns = sim_world_now_ns(machine->world);
    CHECK(strcmp(ASK(machine, "SET", "first", "v"), "+OK\r\n") == 0);
    CHECK(sim_world_now_ns(machine->world) - before_ns < 3 * SECOND);
    sim_node_wall_step(machine->node, HOUR_MS);
    CHECK(strcmp(ASK(machine, "CLIENT", "PAUSE", "2000", "WRITE"), "+OK\r\n") == 0);
    before_ns = sim_world_now_ns(machine->world);
    sim_node_wall_step(machine->node, HOUR_MS);
    CHECK(strcmp(ASK(machine, "SET", "first", "v"), "+OK\r\n") == 0);
    CHECK(sim_world_now_ns(machine->world) - before_ns > SECOND);
    machine_free(machine);
}

/* All that a new connection gets within two seconds. */
static const char *psync(struct machine *machine, const char *id, size_t offset)
{
    char request[128];
    (void)snprintf(request, sizeof(request), "PSYNC %s %zu\r\n", id, offset + 1);
    sim_client_close(machine->client);
    machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
    pass(machine, SECOND / 10, /* until_answer= */ false);
    CHECK(strcmp(ASK(machine, "REPLCONF", "listening-port", "0"), "+OK\r\n") == 0);
    machine->answer.size = 0;
    CHECK_EQ(sim_client_send(machine->client, slice_from(request)), strlen(request));
    pass(machine, 2 * SECOND, /* until_answer= */ false);
    buffer_append(&machine->answer, "", 1);
    return machine->answer.data + strspn(machine->answer.data, "\n");
}

/* The stream has a PING for each second, and ends where those would be too many. */
TEST(a_redis_replica_gets_a_new_copy_after_a_long_jump)
{
    struct machine *machine = machine_new(0);
    char id[41] = "";
    for (int round = 0; round < 2; round++) {
        CHECK_EQ(sscanf(psync(machine, round == 0 ? "?" : id, 1), "+FULLRESYNC %40s", id), 1);
        sim_node_wall_step(machine->node, HOUR_MS);
        const char *stream = psync(machine, id, 1);
        CHECK(slice_begins(slice_from(stream), "+CONTINUE") && strstr(stream, "PING") != NULL);
        sim_node_wall_step(machine->node, INT64_C(13) * 24 * HOUR_MS);
    }
    machine_free(machine);
}

TEST_MAIN
