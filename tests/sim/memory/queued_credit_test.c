/*
 * queued_credit_test.c — reads that wait at their leader for one value on disk are answered as
 * their link has credit, and not all at once.  Their node has no replica, so it sends them all.
 */
#include "support/tiered_nodes.h"

#include "request/exec/forward/forward.h"

enum { LONG_BYTES = 200000, READS = 200, CREDIT_BYTES = 4 << 20 };

static void send_times(const struct machine *machine, const char *line, uint32_t times)
{
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < times; i++) {
        buffer_append_text(&text, line);
    }
    CHECK_EQ(sim_client_send(machine->client, buffer_slice(&text)), text.size);
    buffer_free(&text);
}

/* The count of locks stands for a transaction across groups that holds some other key. */
TEST(a_lock_on_another_key_exempts_no_read)
{
    struct several nodes = TIERED(1, 4, "groups", "auto");
    struct node *leader = nodes.leader->minidb;
    CHECK(begins(ASK(nodes.leader, "CONFIG", "SET", "maxmemory-clients", "4mb"), "+OK"));
    CHECK_EQ(number_of(ASK(nodes.leader, "SETRANGE", "{k}long", "199999", "x")), LONG_BYTES);
    send_times(nodes.outsider, "GET {k}none\r\n", 2000);
    CHECK_EQ(strlen(answers(nodes.outsider, 1000)), 2000 * strlen("$-1\r\n"));
    cool(nodes.leader);
    CHECK(is_cold_on(nodes.leader, "{k}long"));
    CHECK(begins(ASK(nodes.leader, "FAULT", "DISK", "DELAY", "200"), "+OK"));
    leader->shard.locks_count += 1;

    send_times(nodes.outsider, "GET {k}long\r\n", READS);
    uint64_t wanted = READS * (LONG_BYTES + strlen("$200000\r\n\r\n"));
    uint64_t received = 0, most_held = 0, most_queued = 0;
    for (uint32_t i = 0; i < 20000 && received < wanted; i++) {
        (void)answers(nodes.outsider, 1);
        received += nodes.outsider->answer.size - 1;
        uint64_t held = forward_held_bytes(leader->cluster.forward);
        most_held = held > most_held ? held : most_held;
        most_queued |= leader->dispatch.queues.count;
    }
    leader->shard.locks_count -= 1;
    CHECK_EQ(received, wanted);
    CHECK(most_queued > 0);
    CHECK(most_held < CREDIT_BYTES + 2 * LONG_BYTES);
    several_free(&nodes);
}

TEST_MAIN
