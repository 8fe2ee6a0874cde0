/*
 * client_test.c — what the client library does when nodes answer, refuse, fall silent and die.
 */
#include "base/compiler.h"
#include "scripted.h"

static void send_one(struct world *world, const char *command)
{
    minidb_send(world->db, answers_note, &world->answers, command);
}

#define CHECK_TEXT(got, expected)                                                                  \
    do {                                                                                           \
        if (strcmp(got, expected) != 0) {                                                          \
            printf("got '%s'\n", got);                                                             \
        }                                                                                          \
        CHECK(strcmp(got, expected) == 0);                                                         \
    } while (0)

/* ONCE name seq command: what stands behind the name. */
static const char *behind_name(const char *asked)
{
    return strncmp(asked, "ONCE ", 5) == 0 ? asked + 5 + CLIENT_NAME_BYTES + 3 : asked;
}

/* ── one node ────────────────────────────────────────────────────────────────────────────────── */

TEST(a_write_is_numbered_and_a_read_is_not)
{
    struct world world;
    world_open(&world, 1);
    world.nodes[0].is_slow = true;
    scripted_will(&world.nodes[0], ":1\r\n");
    scripted_will(&world.nodes[0], "$3\r\none\r\n");
    scripted_will(&world.nodes[0], ":2\r\n");
    send_one(&world, "INCR n");
    send_one(&world, "GET k");
    world_run(&world, 2);
    send_one(&world, "INCR n");
    world_run(&world, 3);
    CHECK_TEXT(behind_name(world.nodes[0].asked[0]), "1 INCR n");
    CHECK_TEXT(world.nodes[0].asked[1], "GET k");
    CHECK_TEXT(behind_name(world.nodes[0].asked[2]), "2 INCR n"); /* the same name again */
    CHECK(memcmp(world.nodes[0].asked[0], world.nodes[0].asked[2], 5 + CLIENT_NAME_BYTES + 2) == 0);
    CHECK_TEXT(world.answers.text[1], "one");
    CHECK_EQ(world.answers.outcome[2], MINIDB_DONE);
    world_close(&world);
}

TEST(an_error_of_the_command_is_not_done)
{
    struct world world;
    world_open(&world, 1);
    scripted_will(&world.nodes[0], "-WRONGTYPE no\r\n");
    send_one(&world, "INCR list");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_NOT_DONE);
    CHECK_TEXT(world.answers.text[0], "WRONGTYPE no");
    world_close(&world);
}

/* No two writes under way have the same name, and each name's numbers ascend. */
TEST(writes_under_way_have_names_of_their_own)
{
    struct world world;
    world_open(&world, 1);
    for (uint32_t i = 0; i < 200; i++) {
        send_one(&world, "INCR n");
    }
    for (uint32_t i = 0; i < 100; i++) {
        world_step(&world);
    }
    struct scripted *node = &world.nodes[0];
    CHECK_EQ(node->requests, CLIENT_LANES);
    for (uint32_t i = 0; i < node->requests; i++) {
        for (uint32_t j = 0; j < i; j++) {
            CHECK(strcmp(node->asked[i], node->asked[j]) != 0);
        }
    }
    for (uint32_t i = CLIENT_LANES; i < 200; i++) {
        scripted_will(node, ":1\r\n");
    }
    for (uint32_t i = 0; i < CLIENT_LANES; i++) {
        scripted_say(node, ":1\r\n");
    }
    world_run(&world, 200);
    CHECK_TEXT(behind_name(node->asked[CLIENT_LANES]), "2 INCR n");
    CHECK_TEXT(behind_name(node->asked[199]), "4 INCR n");
    world_close(&world);
}

TEST(each_read_has_its_level)
{
    struct world world;
    world_open(&world, 2);
    struct answers *answers = &world.answers;
    scripted_will(&world.nodes[0], "$1\r\na\r\n");
    minidb_send_read(world.db, MINIDB_ANY, answers_note, answers, "GET k");
    world_run(&world, 1);
    CHECK_TEXT(world.nodes[0].level, "ANY");
    scripted_will(&world.nodes[0], "close");
    scripted_will(&world.nodes[1], "$1\r\nb\r\n");
    scripted_will(&world.nodes[1], "$1\r\nc\r\n");
    minidb_send_read(world.db, MINIDB_ANY, answers_note, answers, "GET k");
    world_run(&world, 2);
    CHECK_TEXT(world.nodes[1].level, "ANY"); /* also over the next connection */
    send_one(&world, "GET k");
    world_run(&world, 3);
    CHECK_TEXT(world.nodes[1].level, "DEFAULT");
    world_close(&world);
}

/* ── trouble ─────────────────────────────────────────────────────────────────────────────────── */

/* The promise: the same name and number, at another node, in the same order. */
TEST(what_was_under_way_is_sent_again_as_it_was)
{
    struct world world;
    world_open(&world, 2);
    scripted_will(&world.nodes[0], ":1\r\n");
    scripted_will(&world.nodes[0], "close");
    send_one(&world, "INCR a");
    send_one(&world, "INCR b");
    send_one(&world, "INCR c");
    for (uint32_t i = 2; i < 4; i++) {
        scripted_will(&world.nodes[1], ":7\r\n");
    }
    world_run(&world, 3);
    CHECK_EQ(world.nodes[1].requests, 2);
    CHECK_TEXT(world.nodes[1].asked[0], world.nodes[0].asked[1]);
    CHECK_TEXT(behind_name(world.nodes[1].asked[1]), "1 INCR c");
    CHECK_EQ(world.answers.outcome[2], MINIDB_DONE);
    CHECK_EQ(minidb_connections(world.db), 2);
    world_close(&world);
}

TEST(a_read_is_not_sent_again_behind_a_write_of_its_keys)
{
    static const struct {
        const char *first, *second;
        bool is_sent_again;
    } pipelines[] = {
        { "GET k", "DEL k", false },
        { "MGET a k", "MSET b 1 k 2", false },
        { "ZCARD k", "DEL k", false },
        { "SORT k", "SET weight 1", false },
        { "DBSIZE", "SET k 1", false },
        { "GET k", "EVAL body 0", false },
        { "GET k", "EXEC 2 GET a 1 FLUSHALL", false },
        { "EXEC 2 GET a 2 GET k", "INCR k", false },
        { "GET k", "DEL other", true },
        { "GET k", "ZCARD k", true },
        { "DEL k", "GET k", true },
        { "INCR k", "DEL k", true },
        { "SORT k STORE to", "DEL k", true },
        { "EXEC 2 GET k 2 INCR a", "DEL k", true },
    };
    for (size_t i = 0; i < ARRAY_COUNT(pipelines); i++) {
        struct world world;
        world_open(&world, 2);
        scripted_will(&world.nodes[0], "close");
        scripted_will(&world.nodes[1], ":1\r\n");
        scripted_will(&world.nodes[1], ":1\r\n");
        send_one(&world, pipelines[i].first);
        send_one(&world, pipelines[i].second);
        world_run(&world, 2);
        CHECK_EQ(world.nodes[1].requests, 1 + pipelines[i].is_sent_again);
        CHECK_EQ(world.answers.outcome[0] == MINIDB_DONE, pipelines[i].is_sent_again);
        CHECK_EQ(world.answers.outcome[1], MINIDB_DONE);
        world_close(&world);
    }
}

TEST(a_dead_node_is_passed_over)
{
    struct world world;
    world_open(&world, 3);
    scripted_end(&world.nodes[0]);
    world.nodes[1].ping = "-LOADING later\r\n";
    scripted_will(&world.nodes[2], "+OK\r\n");
    send_one(&world, "SET k v");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_DONE);
    CHECK_EQ(world.nodes[1].requests, 0);
    world_close(&world);
}

TEST(a_client_goes_where_it_is_moved)
{
    struct world world;
    world_open(&world, 3);
    for (uint32_t i = 0; i < 3; i++) {
        scripted_will(&world.nodes[i], "+OK\r\n");
    }
    send_one(&world, "SET k v");
    world_run(&world, 1);
    uint32_t to = (world.db->nodes.at + 2) % 3; /* not the one that a failure would lead to */
    client_move(world.db, to + 3);
    send_one(&world, "SET k w");
    world_run(&world, 2);
    CHECK_TEXT(behind_name(world.nodes[to].asked[0]), "2 SET k w");
    world_close(&world);
}

TEST(nodes_are_found)
{
    struct world world;
    world_open(&world, 3);
    struct client_nodes *nodes = &world.db->nodes;
    char members[256];
    char address[32];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", (unsigned)world.nodes[1].port);
    (void)snprintf(members, sizeof(members),
                   "*2\r\n%%2\r\n+address\r\n+127.0.0.1:%u\r\n+state\r\n+DEAD\r\n"
                   "%%2\r\n+address\r\n+%s\r\n+state\r\n+ALIVE\r\n",
                   (unsigned)world.nodes[2].port, address);
    world.nodes[0].members = members;
    nodes->count = 1; /* it was given the first one only */
    nodes->at = 0;
    scripted_will(&world.nodes[0], "+OK\r\n");
    send_one(&world, "SET k v");
    world_run(&world, 1);
    CHECK_EQ(nodes->count, 3);
    CHECK_EQ(nodes->list[2].port, world.nodes[2].port); /* the dead one is tried last */
    scripted_end(&world.nodes[0]);
    scripted_will(&world.nodes[1], "+OK\r\n");
    send_one(&world, "SET k w");
    world_run(&world, 2);
    CHECK_EQ(world.answers.outcome[1], MINIDB_DONE);
    world_close(&world);
}

/* "127.0.0.1" and "0.0.0.0" mean another machine to whoever reads them elsewhere. */
TEST(an_address_that_means_here_is_learned_here_only)
{
    struct client_nodes nodes = { 0 };
    CHECK(client_nodes_give(&nodes, slice_from("10.0.0.1:7001 127.0.0.1:7001")));
    static const char *const here[] = { "127.0.0.1:7002", "0.0.0.0:7002", "[::1]:7002", "[::]:7002",
                                        "localhost:7002" };
    for (size_t i = 0; i < ARRAY_COUNT(here); i++) {
        client_nodes_learn(&nodes, slice_from(here[i]));
    }
    CHECK_EQ(nodes.count, 2);
    client_nodes_learn(&nodes, slice_from("10.0.0.2:7001"));
    CHECK_EQ(nodes.count, 3);
    nodes.at = 1;
    client_nodes_learn(&nodes, slice_from("127.0.0.1:7002"));
    CHECK_EQ(nodes.count, 4);
    client_nodes_free(&nodes);
}

TEST(a_lone_node_teaches_nothing)
{
    struct world world;
    world_open(&world, 1);
    world.nodes[0].members = "*1\r\n%2\r\n+address\r\n+127.0.0.1:1\r\n+state\r\n+ALIVE\r\n";
    scripted_will(&world.nodes[0], "+OK\r\n");
    send_one(&world, "SET k v");
    world_run(&world, 1);
    CHECK_EQ(world.db->nodes.count, 1);
    world_close(&world);
}

TEST(a_wrong_password_is_said_at_once)
{
    struct world world;
    world_open(&world, 1);
    world.nodes[0].ping = "-NOAUTH Authentication required.\r\n";
    send_one(&world, "SET k v");
    for (uint32_t i = 0; i < 10; i++) {
        world_step(&world);
    }
    CHECK_EQ(world.answers.count, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_NOT_DONE);
    CHECK(strstr(world.answers.text[0], "NOAUTH") != NULL);
    world_close(&world);
}

TEST(a_silent_node_is_left)
{
    struct world world;
    world_open(&world, 2);
    send_one(&world, "INCR n"); /* the first node never answers */
    scripted_will(&world.nodes[1], ":1\r\n");
    for (uint32_t i = 0; i < 100; i++) {
        world_step(&world);
    }
    CHECK_EQ(world.nodes[0].requests, 1);
    CHECK_EQ(world.nodes[1].requests, 0);
    world.now_ms += CLIENT_SILENCE_MS;
    world_run(&world, 1);
    CHECK_TEXT(world.nodes[1].asked[0], world.nodes[0].asked[0]);
    world_close(&world);
}

TEST(a_refused_request_is_sent_again_while_it_is_alone)
{
    struct world world;
    world_open(&world, 2);
    scripted_will(&world.nodes[0], "-BUSY wait\r\n");
    scripted_will(&world.nodes[0], "-NOQUORUM nobody\r\n");
    scripted_will(&world.nodes[1], "-UNKNOWN who knows\r\n");
    scripted_will(&world.nodes[0], ":1\r\n");
    send_one(&world, "INCR n");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_DONE);
    CHECK_EQ(world.nodes[0].requests, 3);
    CHECK_EQ(world.nodes[1].requests, 1);
    CHECK_TEXT(world.nodes[0].asked[2], world.nodes[0].asked[0]);
    world_close(&world);
}

/* Thousands of programs that each live for a second must not keep each other from writing. */
TEST(a_partition_with_too_many_names_gets_none)
{
    struct world world;
    world_open(&world, 2);
    static const char busy[] = "-BUSY too many clients number their writes in this partition\r\n";
    scripted_will(&world.nodes[0], busy);
    scripted_will(&world.nodes[0], ":1\r\n");
    scripted_will(&world.nodes[0], ":2\r\n");
    send_one(&world, "INCR n");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_DONE);
    CHECK_TEXT(world.nodes[0].asked[1], "INCR n");
    send_one(&world, "INCR m"); /* another partition may have room */
    world_run(&world, 2);
    CHECK_TEXT(behind_name(world.nodes[0].asked[2]), "2 INCR m");
    /* In doubt only the number tells whether it was carried out. */
    scripted_will(&world.nodes[0], "close");
    scripted_will(&world.nodes[1], busy);
    scripted_will(&world.nodes[1], ":3\r\n");
    send_one(&world, "INCR n");
    world_run(&world, 3);
    CHECK_EQ(world.nodes[1].requests, 2);
    CHECK_TEXT(world.nodes[1].asked[1], world.nodes[0].asked[3]);
    world_close(&world);
}

/* Who asks all replicas wants to hear that one is missing, and not to wait for it. */
TEST(a_read_of_all_is_not_repeated)
{
    struct world world;
    world_open(&world, 2);
    scripted_will(&world.nodes[0], "-NOQUORUM consistency ALL: partition 3 has replicas that do "
                                   "not answer\r\n");
    scripted_will(&world.nodes[0], "$1\r\na\r\n");
    minidb_send_read(world.db, MINIDB_ALL, answers_note, &world.answers, "GET k");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_NOT_DONE);
    send_one(&world, "GET k");
    world_run(&world, 2);
    CHECK_EQ(minidb_connections(world.db), 1);
    world_close(&world);
}

TEST(a_refused_request_is_not_put_behind_later_ones)
{
    struct world world;
    world_open(&world, 1);
    scripted_will(&world.nodes[0], "-NOQUORUM nobody\r\n");
    scripted_will(&world.nodes[0], "+OK\r\n");
    send_one(&world, "SET k 1");
    send_one(&world, "SET k 2");
    world_run(&world, 2);
    CHECK_EQ(world.answers.outcome[0], MINIDB_NOT_DONE);
    CHECK_EQ(world.answers.outcome[1], MINIDB_DONE);
    CHECK_EQ(world.nodes[0].requests, 2);
    world_close(&world);
}

/* A script that fails keeps what it wrote, whatever the code of its error. */
TEST(a_script_that_fails_halfway_was_carried_out)
{
    static const struct {
        const char *reply;
        enum minidb_outcome outcome;
    } cases[] = {
        { "-TRYAGAIN mine script: f, on @user_function:2.\r\n", MINIDB_DONE },
        { "-ERR what it has returned\r\n", MINIDB_DONE },
        { "-NOSCRIPT No matching script.\r\n", MINIDB_NOT_DONE },
        { "-ERR Script killed by user with SCRIPT KILL... Nothing was written.\r\n",
          MINIDB_NOT_DONE },
        { "-OOM full\r\n", MINIDB_NOT_DONE },
    };
    struct world world;
    world_open(&world, 1);
    for (uint32_t i = 0; i < ARRAY_COUNT(cases); i++) {
        scripted_will(&world.nodes[0], cases[i].reply);
        send_one(&world, "EVAL body 0");
        world_run(&world, i + 1);
        CHECK_EQ(world.answers.outcome[i], cases[i].outcome);
    }
    CHECK_EQ(world.nodes[0].requests, ARRAY_COUNT(cases));
    world_close(&world);
}

/* A refusal speaks of one sending.  The one before may have been carried out. */
TEST(a_refusal_behind_a_doubt_is_no_certainty)
{
    struct world world;
    world_open(&world, 2);
    scripted_will(&world.nodes[0], "close");
    scripted_will(&world.nodes[1], "-OOM full\r\n");
    scripted_will(&world.nodes[1], "+OK\r\n");
    send_one(&world, "SET k 1");
    send_one(&world, "SET k 2");
    world_run(&world, 2);
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    world_close(&world);
}

TEST(after_a_doubt_only_a_remembered_error_is_certain)
{
    static const struct {
        const char *request, *reply;
        enum minidb_outcome outcome;
    } cases[] = {
        { "RENAME a b", "-ERR no such key\r\n", MINIDB_NOT_DONE },
        { "EVAL body 0", "-ERR its own\r\n", MINIDB_DONE },
        { "FCALL f 0", "-ERR Function not found\r\n", MINIDB_UNKNOWN },
        { "EVAL body 0", "-ERR Script stopped: the node is shutting down. Nothing was written.\r\n",
          MINIDB_UNKNOWN },
        { "EVAL body 0", "-OOM full script: f, on @user_script:1.\r\n", MINIDB_UNKNOWN },
        { "BLPOP q 1", "-ERR clients block on too many keys; try another node\r\n",
          MINIDB_UNKNOWN },
    };
    for (uint32_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct world world;
        world_open(&world, 2);
        scripted_will(&world.nodes[0], "close");
        scripted_will(&world.nodes[1], cases[i].reply);
        send_one(&world, cases[i].request);
        world_run(&world, 1);
        CHECK_EQ(world.answers.outcome[0], cases[i].outcome);
        world_close(&world);
    }
}

/* That excludes a word that a later version may say. */
TEST(a_new_word_behind_a_doubt_is_no_certainty)
{
    struct world world;
    world_open(&world, 2);
    scripted_will(&world.nodes[0], "close");
    scripted_will(&world.nodes[1], "-FROZEN no writes today\r\n");
    send_one(&world, "SET k 1");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    scripted_will(&world.nodes[1], "-FROZEN no writes today\r\n");
    send_one(&world, "SET k 2"); /* without a doubt it is one */
    world_run(&world, 2);
    CHECK_EQ(world.answers.outcome[1], MINIDB_NOT_DONE);
    world_close(&world);
}

TEST(a_limit_is_respected_for_as_long_as_it_says)
{
    struct world world;
    world_open(&world, 1);
    scripted_will(&world.nodes[0], "-RATELIMIT more than 5 requests a second from this "
                                   "connection: try again in 700 ms\r\n");
    scripted_will(&world.nodes[0], ":1\r\n");
    send_one(&world, "INCR n");
    for (uint32_t i = 0; i < 100; i++) {
        world_step(&world);
    }
    world.now_ms += 690;
    for (uint32_t i = 0; i < 10; i++) {
        world_step(&world);
    }
    CHECK_EQ(world.nodes[0].requests, 1);
    world.now_ms += 10;
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_DONE);
    world_close(&world);
}

TEST(a_greeting_over_the_limit_costs_no_number)
{
    struct world world;
    world_open(&world, 1);
    world.nodes[0].info = "-RATELIMIT more than 1 request a second: try again in 9 ms\r\n";
    scripted_will(&world.nodes[0], ":1\r\n");
    send_one(&world, "INCR n");
    world_run(&world, 1);
    CHECK_TEXT(behind_name(world.nodes[0].asked[0]), "1 INCR n");
    CHECK(strncmp(world.nodes[0].asked[0], "ONCE ", 5) == 0);
    world_close(&world);
}

TEST(nobody_there_is_not_done)
{
    struct world world;
    world_open(&world, 1);
    scripted_end(&world.nodes[0]);
    send_one(&world, "SET k v");
    for (uint32_t i = 0; i < 10; i++) {
        world_step(&world);
    }
    CHECK_EQ(world.answers.count, 0);
    world.now_ms += CLIENT_TIMEOUT_MS + 100;
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_NOT_DONE);
    CHECK(strstr(world.answers.text[0], "Connection refused") != NULL);
    world_close(&world);
}

TEST(nobody_answering_is_unknown)
{
    struct world world;
    world_open(&world, 1);
    send_one(&world, "SET k v");
    send_one(&world, "GET k");
    for (uint32_t i = 0; i < 100; i++) {
        world_step(&world);
    }
    world.now_ms += CLIENT_TIMEOUT_MS + 100;
    world_run(&world, 2);
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    CHECK_EQ(world.answers.outcome[1], MINIDB_NOT_DONE); /* a read has no effect */
    CHECK_EQ(minidb_pending(world.db), 0);
    /* What is asked now gets its own answer, whatever comes for the others. */
    for (uint32_t i = 0; i < 4; i++) {
        scripted_will(&world.nodes[0], "$3\r\nnew\r\n");
    }
    world.db->timeout_ms = 10 * CLIENT_TIMEOUT_MS; /* the test's clock is ahead */
    send_one(&world, "GET other");
    world_run(&world, 3);
    CHECK_TEXT(world.answers.text[2], "new");
    world_close(&world);
}

TEST(an_order_to_a_node_is_sent_once)
{
    struct world world;
    world_open(&world, 2);
    struct minidb_text words[] = { { "SHUTDOWN", 8 } };
    struct minidb_request request = { .words = words,
                                      .count = 1,
                                      .way = MINIDB_ASK,
                                      .done = answers_note,
                                      .context = &world.answers };
    scripted_will(&world.nodes[0], "close");
    minidb_send_request(world.db, &request);
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    CHECK_EQ(world.nodes[1].requests, 0);
    world_close(&world);
}

/* ── Redis ───────────────────────────────────────────────────────────────────────────────────── */

TEST(redis_gets_no_numbers_and_no_second_chance)
{
    struct world world;
    world_open(&world, 3);
    for (uint32_t i = 0; i < 3; i++) {
        world.nodes[i].is_redis = true;
    }
    world.nodes[0].is_replica = true;
    scripted_will(&world.nodes[1], "close");
    scripted_will(&world.nodes[2], "$1\r\n5\r\n");
    send_one(&world, "INCR n");
    send_one(&world, "GET n");
    world_run(&world, 2);
    CHECK_EQ(world.nodes[0].requests, 0);
    CHECK_TEXT(world.nodes[1].asked[0], "INCR n");
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    CHECK_EQ(world.answers.outcome[1], MINIDB_DONE);
    CHECK_TEXT(world.nodes[2].asked[0], "GET n");
    world_close(&world);
}

/* What one node got with a number must not reach another without. */
TEST(a_doubtful_write_never_loses_its_number)
{
    struct world world;
    world_open(&world, 2);
    world.nodes[1].is_redis = true;
    scripted_will(&world.nodes[0], "close");
    scripted_will(&world.nodes[1], "+OK\r\n");
    send_one(&world, "INCR n");
    world_run(&world, 1);
    CHECK_EQ(world.answers.outcome[0], MINIDB_UNKNOWN);
    CHECK_EQ(world.nodes[1].requests, 0);
    world_close(&world);
}

/* ── parts ───────────────────────────────────────────────────────────────────────────────────── */

TEST(addresses)
{
    struct client_nodes nodes = { 0 };
    CHECK(client_nodes_give(&nodes, slice_from("db1, db2:7002  [::1]:7003 ::1,db1:7001")));
    CHECK_EQ(nodes.count, 4);
    CHECK_TEXT(nodes.list[1].host, "db2");
    CHECK_TEXT(nodes.list[2].host, "::1");
    CHECK_EQ(nodes.list[2].port, 7003);
    CHECK_EQ(nodes.list[3].port, CLIENT_PORT_DEFAULT);
    static const char *const bad[] = { "", " ", "a:0", "a:b", "a:70000", ":7001", "[::1", "a:" };
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        struct client_nodes none = { 0 };
        CHECK(!client_nodes_give(&none, slice_from(bad[i])));
        client_nodes_free(&none);
    }
    client_nodes_free(&nodes);
}

TEST(a_node_that_fails_rests_longer_each_time)
{
    struct client_nodes nodes = { 0 };
    uint64_t ready_ms = 0;
    CHECK(client_nodes_give(&nodes, slice_from("a")));
    CHECK(client_nodes_next(&nodes, 0, &ready_ms) != NULL);
    client_nodes_failed(&nodes, 0);
    CHECK(client_nodes_next(&nodes, 0, &ready_ms) == NULL);
    CHECK_EQ(ready_ms, CLIENT_BACKOFF_MS);
    client_nodes_failed(&nodes, ready_ms);
    CHECK(client_nodes_next(&nodes, ready_ms, &ready_ms) == NULL);
    CHECK_EQ(ready_ms, 3 * CLIENT_BACKOFF_MS);
    client_nodes_free(&nodes);
}

static void format_check(const char *expected, const char *format, ...)
{
    struct client_words words = { 0 };
    char got[256] = "";
    size_t size = 0;
    va_list arguments;
    va_start(arguments, format);
    client_format(&words, format, arguments);
    va_end(arguments);
    for (size_t i = 0; i < words.count; i++) {
        size += (size_t)snprintf(got + size, sizeof(got) - size, "[%.*s]", (int)words.list[i].size,
                                 words.list[i].data);
    }
    CHECK_TEXT(got, expected);
    client_words_free(&words);
}

TEST(formats)
{
    format_check("", " ");
    format_check("[SET][user:7][two words]", " SET  user:%d %s ", 7, "two words");
    format_check("[SET][k][]", "SET k %s", "");
    format_check("[a%][ab][-5]", "a%% %b %lld", "abc", (size_t)2, -5LL);
    format_check("[100%][%x]", "100% %x");
}

TEST(nested_replies)
{
    struct cli_parser parser = { 0 };
    struct client_tree tree = { 0 };
    struct slice wire = slice_from("*3\r\n*2\r\n:1\r\n*0\r\n$2\r\nab\r\n%1\r\n+k\r\n*1\r\n_\r\n");
    CHECK_EQ(cli_parse(&parser, &wire), CLI_PARSE_DONE);
    const struct minidb_reply *reply = client_tree_make(&tree, &parser.reply);
    CHECK_EQ(reply->size, 3);
    CHECK_EQ(reply->items[0].items[0].integer, 1);
    CHECK_EQ(reply->items[0].items[1].size, 0);
    CHECK_TEXT(reply->items[1].text, "ab");
    CHECK_EQ(reply->items[2].type, MINIDB_MAP);
    CHECK_TEXT(reply->items[2].items[0].text, "k");
    CHECK_EQ(reply->items[2].items[1].items[0].type, MINIDB_NULL);
    client_tree_free(&tree);
    cli_parser_deinit(&parser);
}

TEST_MAIN
