/*
 * handover_test.c — a successor that takes over after its leader has stopped waiting for it.
 */
#include "several.h"

/* The leader has taken writes again, which nobody else has yet. */
TEST(clients_do_not_notice_a_late_successor)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct several nodes = several_new(seed, 3);
        struct machine *old = nodes.leader;
        CHECK(begins(ASK(old, "SET", "k", "a"), "+OK"));
        wait_ms(&nodes, 10);
        sim_node_pause(nodes.first->node, SECOND * 4 / 10);
        CHECK_EQ(consensus_transfer(old->minidb->shard.consensus, replica_on(&nodes, old),
                                    nodes.first->minidb->shard.consensus->options.node),
                 RAFT_OK);
        wait_ms(&nodes, 380);
        CHECK(!replica_on(&nodes, old)->has_transfer);

        cut_off(&nodes, old);
        uint64_t last = replica_on(&nodes, old)->window_last;
        struct slice requests = slice_from("APPEND k b\r\nAPPEND k c\r\nGET k\r\n");
        old->answer.size = 0;
        CHECK_EQ(sim_client_send(old->client, requests), requests.size);
        wait_ms(&nodes, 100);
        CHECK_EQ(replica_on(&nodes, old)->window_last, last + 2);
        CHECK(replica_is_leader(replica_on(&nodes, nodes.first)));

        sim_net_heal(nodes.world);
        pass(old, 2 * SECOND, /* until_answer= */ false);
        buffer_append_byte(&old->answer, '\0');
        CHECK(begins(old->answer.data, ":2\r\n:3\r\n$3\r\nabc\r\n"));
        CHECK(begins(ASK(nodes.second, "GET", "k"), "$3\r\nabc"));
        several_free(&nodes);
    }
}

TEST_MAIN
