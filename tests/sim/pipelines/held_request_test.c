/*
 * held_request_test.c — requests that turn out to be something else after their successors were
 * read.
 *
 * COMMAND COUNT waits for its connection's writes, so all that follows it is read and held.
 */
#include "support/small_cluster.h"

static bool ends(const char *answer, const char *wanted)
{
    size_t size = strlen(answer);
    return begins(answer + (size > strlen(wanted) ? size - strlen(wanted) : 0), wanted);
}

TEST(a_numbered_pop_behind_a_held_exec_is_not_overtaken)
{
    struct several nodes = several_new(1, 3);
    send_text(nodes.first, "RPUSH l a\r\nMULTI\r\nCOMMAND COUNT\r\nEXEC\r\n"
                           "ONCE me 1 BRPOP l 0\r\nRPUSH l b\r\n");
    CHECK(ends(answers(nodes.first, 200), "*2\r\n$1\r\nl\r\n$1\r\na\r\n:1\r\n"));
    several_free(&nodes);
}

TEST(once_behind_a_held_multi_is_refused_as_in_any_transaction)
{
    struct several nodes = several_new(4, 3);
    send_text(nodes.first, "SET a 1\r\nCOMMAND COUNT\r\nMULTI\r\nONCE me 1 INCR k\r\nEXEC\r\n");
    CHECK(ends(answers(nodes.first, 200), "because of previous errors.\r\n"));
    several_free(&nodes);
}

TEST(a_held_flush_of_many_keys_is_not_overtaken)
{
    struct several nodes = several_new(2, 3);
    CHECK(begins(ASK(nodes.first, "EVAL",
                     "for i = 1, 17000 do redis.call('SET', i, i) end "
                     "redis.call('SELECT', 1) return redis.call('SET', 'other', 1)",
                     "0"),
                 "+OK"));
    wait_ms(&nodes, 200);
    send_text(nodes.first, "SET k old\r\nCOMMAND COUNT\r\nFLUSHDB\r\nSET k new NX\r\nDBSIZE\r\n");
    CHECK(ends(answers(nodes.first, 1000), "+OK\r\n+OK\r\n:1\r\n"));
    several_free(&nodes);
}

/* The leader of the list turns it away, and then it runs across groups. */
TEST(a_transaction_that_sorts_by_other_keys_is_not_overtaken)
{
    struct several nodes = several_new(3, 4);
    CHECK(begins(ASK(nodes.leader, "MSET", "w1", "a", "w2", "b", "w3", "c"), "+OK"));
    for (uint32_t i = 0; i < nodes.count; i++) {
        CHECK(begins(ASK(nodes.machines[i], "RPUSH", "k", "1", "2", "3"), ":3"));
        send_text(nodes.machines[i], "MULTI\r\nSORT k GET w*\r\nEXEC\r\nDEL k\r\n");
        CHECK(ends(answers(nodes.machines[i], 200),
                   "*1\r\n*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n:1\r\n"));
    }
    several_free(&nodes);
}

TEST_MAIN
