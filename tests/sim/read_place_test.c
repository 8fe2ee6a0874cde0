/*
 * read_place_test.c — a read never answers with a later write of its connection to its keys.
 */
#include "several.h"

enum { MS = 1000 * 1000 };

static const char lost[] = "-UNKNOWN the answer to the read was lost";

static const struct pair {
    const char *requests;
    const char *read, *write; /* their replies */
} pairs[] = {
    { "GET k\r\nDEL k\r\n", "$5\r\ntoken\r\n", ":1\r\n" },
    { "MGET {k}none k\r\nMSET {k}other 1 k new\r\n", "*2\r\n$-1\r\n$5\r\ntoken\r\n", "+OK\r\n" },
    { "STRLEN k\r\nEVAL \"return redis.call('DEL', 'k')\" 1 {k}other\r\n", ":5\r\n", ":1\r\n" },
    { "EVAL_RO \"return redis.call('GET', 'k')\" 1 {k}other\r\nDEL k\r\n", "$5\r\ntoken\r\n",
      ":1\r\n" },
    { "EXEC 2 EXISTS k 2 STRLEN k\r\nAPPEND k !\r\n", "*2\r\n:1\r\n:5\r\n", ":6\r\n" },
};

static struct several four(uint64_t seed, const char *groups)
{
    return several_with(seed, 4, (const char *const[]){ "groups", groups, NULL });
}

/* The leader carries the requests out, but what it says reaches their node only so much later. */
static void send_unheard(struct several *nodes, struct machine *asked, const char *requests,
                         uint64_t ms)
{
    CHECK(begins(ASK(asked, "SET", "k", "token"), "+OK"));
    CHECK(begins(ASK(asked, "EVAL_RO", "return redis.call('GET', 'k')", "1", "{k}other"), "$5"));
    sim_net_clog(nodes->world, nodes->leader->node, asked->node, ms * MS);
    send_text(asked, requests);
    wait_ms(nodes, 10);
}

static void hand_over(const struct several *nodes)
{
    CHECK_EQ(consensus_transfer(nodes->leader->minidb->shard.consensus,
                                replica_on(nodes, nodes->leader),
                                nodes->first->minidb->shard.consensus->options.node),
             RAFT_OK);
}

static bool is_answered(const char *said, const char *read, const char *write)
{
    const char *second = read == lost ? strchr(said, '\n') : said + strlen(read) - 1;
    return begins(said, read) && second != NULL && begins(second + 1, write);
}

TEST(a_handover_causes_no_error)
{
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(pairs); i++) {
        const struct pair *pair = &pairs[i / 2];
        struct several nodes = four(i, "1");
        struct machine *asked = i % 2 == 0 ? nodes.second : nodes.outsider;
        send_unheard(&nodes, asked, pair->requests, 80);
        hand_over(&nodes);
        CHECK(is_answered(answers(asked, 450), pair->read, pair->write));
        CHECK(replica_is_leader(replica_on(&nodes, nodes.first)));
        several_free(&nodes);
    }
}

TEST(nor_does_a_split)
{
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(pairs); i++) {
        const struct pair *pair = &pairs[i / 2];
        struct several nodes = four(i, "1");
        struct machine *asked = i % 2 == 0 ? nodes.second : nodes.outsider;
        send_text(nodes.first, "CONFIG SET CLUSTER groups 4\r\n");
        for (uint32_t turn = 0; turn < 500 && asked->minidb->shard.consensus->count == 2; turn++) {
            send_unheard(&nodes, asked, pair->requests, 80);
            asked->answer.size = 0;
            size_t due = strlen(pair->read) + strlen(pair->write);
            for (uint32_t ms = 0; ms < 2000 && asked->answer.size < due; ms++) {
                wait_ms(&nodes, 1);
                (void)sim_client_recv(asked->client, &asked->answer);
            }
            buffer_append_byte(&asked->answer, '\0');
            CHECK(is_answered(asked->answer.data, pair->read, pair->write));
        }
        CHECK_EQ(asked->minidb->shard.consensus->count, 4 + 1);
        several_free(&nodes);
    }
}

TEST(after_a_crash_the_read_gets_an_error_and_the_write_its_answer)
{
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(pairs); i++) {
        const struct pair *pair = &pairs[i / 2];
        struct several nodes = four(i, "1");
        struct machine *asked = i % 2 == 0 ? nodes.second : nodes.outsider;
        send_unheard(&nodes, asked, pair->requests, 60000);
        sim_node_pause(nodes.leader->node, 60 * SECOND);
        CHECK(is_answered(answers(asked, 1500), lost, pair->write));
        several_free(&nodes);
    }
}

/* The followers get both writes, but the leader does not hear that, and says UNKNOWN of both.  The
 * pop is asked for again, and with it the read would be. */
TEST(a_read_whose_write_is_given_up_first_stays_back)
{
    struct several nodes = four(2, "1");
    CHECK(begins(ASK(nodes.outsider, "SET", "k", "token"), "+OK"));
    CHECK(begins(ASK(nodes.outsider, "RPUSH", "{k}jobs", "job"), ":1"));
    forbid_relays(&nodes);
    sim_net_block(nodes.world, nodes.first->node, nodes.leader->node, true);
    sim_net_block(nodes.world, nodes.second->node, nodes.leader->node, true);
    nodes.leader->minidb->shard.consensus->options.request_timeout_ms = 50;
    send_text(nodes.outsider, "RPOP {k}jobs\r\nGET k\r\nDEL k\r\n");
    const char *said = answers(nodes.outsider, 3000);
    CHECK(begins(said, "$3\r\njob\r\n") && is_answered(said + 9, lost, "-UNKNOWN"));
    CHECK(begins(ASK(nodes.first, "EXISTS", "k"), ":0"));
    several_free(&nodes);
}

TEST(a_key_that_the_write_does_not_name_counts_too)
{
    struct several nodes = four(3, "1");
    send_unheard(&nodes, nodes.outsider, "SELECT 1\r\nGET k\r\nSELECT 0\r\nMOVE k 1\r\n", 60000);
    sim_node_pause(nodes.leader->node, 60 * SECOND);
    CHECK(is_answered(answers(nodes.outsider, 1500), lost, "+OK\r\n:1\r\n"));
    several_free(&nodes);
}

TEST(reads_that_no_later_write_concerns_are_sent_again)
{
    struct several nodes = four(1, "1");
    send_unheard(&nodes, nodes.outsider, "DEL {k}a\r\nGET {k}a\r\nGET k\r\nSET {k}b 1\r\n", 60000);
    CHECK(begins(ASK(nodes.first, "SET", "k", "other"), "+OK")); /* another connection's */
    sim_node_pause(nodes.leader->node, 60 * SECOND);
    CHECK(is_answered(answers(nodes.outsider, 1500), ":0\r\n$-1\r\n$5\r\nother\r\n", "+OK\r\n"));
    several_free(&nodes);
}

TEST_MAIN
