/*
 * large_flush_test.c — FLUSHDB of a database whose keys are swept in the background
 * (storage/kv/kv_flush.h), beside another database.
 */
#include "request/exec/txn/txn.h"
#include "services/meter/txn_stats.h"
#include "storage/kv/kv_flush.h"
#include "support/small_cluster.h"

enum { SLOT_PORT = 7101, BATCHES = 20, BATCH_KEYS = 200, PAIRS = 150 };

static struct several filled(const char *groups)
{
    struct several nodes =
        several_with(1, 3,
                     (const char *const[]){ "groups", groups, "slot-port", "7101",
                                            "aof-segment-size", "16mb", NULL });
    struct buffer line = { 0 };
    CHECK(begins(ASK(nodes.first, "SELECT", "1"), "+OK"));
    for (uint32_t batch = 0; batch <= BATCHES; batch++) {
        line.size = 0;
        buffer_append_text(&line, "MSET");
        for (uint32_t i = 0; i < BATCH_KEYS; i++) {
            buffer_printf(&line, " key:%u:%u %0100u", batch, i, i);
        }
        buffer_append(&line, "\r\n", 3);
        send_text(nodes.first, line.data);
        CHECK(begins(answers(nodes.first, 100), "+OK"));
        CHECK(begins(ASK(nodes.first, "SELECT", "0"), "+OK"));
    }
    buffer_free(&line);
    return nodes;
}

static bool is_sweeping(const struct machine *machine)
{
    const struct keyspace *keyspace = &machine->minidb->shard.keyspace;
    bool found = false;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        found |= kv_has_flushed(keyspace->partitions[i]);
    }
    return found;
}

/* One client writes pairs of keys at a steady pace, while another flushes at this port. */
static void flush_among_pairs(const char *groups, bool at_slot_port)
{
    struct several nodes = filled(groups);
    struct machine *writer = nodes.machines[1], *flusher = nodes.machines[2];
    char left[16], right[16], line[64];
    if (at_slot_port) {
        sim_client_close(flusher->client);
        flusher->client = sim_client_connect(flusher->world, flusher->node, SLOT_PORT, NULL);
        wait_ms(&nodes, 5);
    }
    struct txns *txns = flusher->minidb->cluster.txns;
    uint64_t rounds = txns_stats(txns)->rounds;
    for (uint32_t i = 0; i < PAIRS; i++) {
        (void)snprintf(line, sizeof(line), "MSET left%u 1 right%u 1\r\n", i, i);
        send_text(writer, line);
        if (i == PAIRS / 2) {
            send_text(flusher, "FLUSHDB\r\n");
        }
        wait_ms(&nodes, 1);
    }
    (void)answers(writer, 1000);
    CHECK(begins(answers(flusher, 10), "+OK"));
    /* With several groups the flush has to be a transaction, whatever it happened to meet. */
    CHECK(strcmp(groups, "1") == 0 || txns_stats(txns)->rounds > rounds);
    int64_t whole = 0;
    for (uint32_t i = 0; i < PAIRS; i++) {
        (void)snprintf(left, sizeof(left), "left%u", i);
        (void)snprintf(right, sizeof(right), "right%u", i);
        int64_t found = number_of(ASK(writer, "EXISTS", left, right));
        CHECK(found != 1);
        whole += found / 2;
    }
    CHECK(whole > 0 && whole < PAIRS);
    CHECK_EQ(number_of(ASK(writer, "DBSIZE")), 2 * whole);
    CHECK(begins(ASK(writer, "SELECT", "1"), "+OK"));
    CHECK_EQ(number_of(ASK(writer, "DBSIZE")), BATCH_KEYS);
    for (uint32_t i = 0; i < nodes.count; i++) {
        CHECK(!is_sweeping(nodes.machines[i]));
    }
    several_free(&nodes);
}

TEST(a_flush_cuts_no_transaction_in_half)
{
    flush_among_pairs("1", /* at_slot_port= */ false);
    flush_among_pairs("4", /* at_slot_port= */ false);
}

TEST(nor_does_one_at_the_slot_port)
{
    flush_among_pairs("4", /* at_slot_port= */ true);
}

TEST(a_full_node_takes_writes_before_it_has_swept)
{
    struct several nodes = filled("1");
    struct machine *machine = nodes.first;
    char limit[24];
    wait_ms(&nodes, 1000);
    const struct budget *budget = &machine->minidb->evict.budget;
    (void)snprintf(limit, sizeof(limit), "%" PRIu64,
                   budget_used(budget) - budget->held.data_bytes / 3);
    CHECK(begins(ASK(machine, "CONFIG", "SET", "maxmemory", limit), "+OK"));
    wait_ms(&nodes, 330);
    CHECK(begins(ASK(machine, "SET", "k", "v"), "-OOM"));
    CHECK(begins(ASK(machine, "FLUSHDB"), "+OK"));
    CHECK(begins(ASK(machine, "SET", "k", "v"), "+OK"));
    CHECK(is_sweeping(machine));
    several_free(&nodes);
}

TEST_MAIN
