/*
 * copying_test.c — one node sends a wide group to others, and its partitions take seconds each.
 * None is sent twice, so the time follows from `migrate-rate`.
 */
#include "many.h"

#include "partition/snapshot/snapshot_transfer.h"

enum { LARGE = 5, KEYS_PER_MIB = 16 };

static struct transfer_stats transfers_on(const struct machine *machine)
{
    return snapshot_transfers_stats(cluster_on(machine)->transfers);
}

/* Some of its partitions are large, and the others empty.  With max-data there are no deltas. */
static struct many *filled_node(uint32_t large_mib)
{
    static const char *const slow[] = { "partitions", "16", "migrate-rate", "1", "max-data",
                                        "1gb",        NULL };
    struct many *many = many_new(1, 1, slow);
    struct machine *asked = connected(many->machines[0]);
    for (uint32_t i = 0; i < LARGE * large_mib * KEYS_PER_MIB; i++) {
        char tag[16], key[32];
        key_of(asked, i % LARGE, tag);
        (void)snprintf(key, sizeof(key), "{%s}%u", tag, i);
        CHECK_EQ(number_of(ASK(asked, "SETRANGE", key, "65535", "x")), (1 << 20) / KEYS_PER_MIB);
    }
    many_wait(many, 5000);
    return many;
}

static void check_copies(uint32_t newcomers, uint32_t large_mib)
{
    struct many *many = filled_node(large_mib);
    for (uint32_t i = 0; i < newcomers; i++) {
        (void)many_add(many);
        many_wait(many, 1000);
    }
    many_wait(many, (uint64_t)newcomers * (LARGE * large_mib + 3) * 1000);
    for (uint32_t i = 1; i <= newcomers; i++) {
        CHECK_EQ(keyspace_stats(&many->machines[i]->minidb->shard.keyspace).keys,
                 LARGE * large_mib * KEYS_PER_MIB);
        CHECK_EQ(transfers_on(many->machines[i]).failed, 0);
        CHECK(transfers_on(many->machines[i]).bytes_in < (LARGE * large_mib + 1) << 20);
    }
    many_free(many);
}

TEST(the_transfers_of_a_node_share_its_rate)
{
    check_copies(1, /* large_mib= */ TRANSFER_STALL_MS / 1000 + 1);
}

TEST(a_sender_that_is_busy_costs_nothing_that_has_come)
{
    check_copies(2, /* large_mib= */ 3);
}

/* The move gives votes to two nodes, of which one has the group already. */
TEST(the_status_of_a_move_follows_the_copy)
{
    enum { LARGE_MIB = 3, SECONDS = LARGE * LARGE_MIB };
    struct many *many = filled_node(LARGE_MIB);
    (void)many_add(many);
    many_wait(many, 2 * SECONDS * 1000);
    const struct machine *third = many_add(many);
    for (uint32_t second = 1; second < SECONDS - 1; second++) {
        many_wait(many, 1000);
        const char *field =
            strstr(ASK(connected(many->machines[0]), "MIGRATE", "STATUS"), "percent\r\n");
        int64_t percent = field != NULL ? number_of(field + strlen("percent\r\n")) : -100;
        int64_t copied = (int64_t)(transfers_on(third).bytes_in * 100 / (SECONDS << 20));
        CHECK(llabs(percent - (100 + copied) / 2) <= 10);
    }
    many_free(many);
}

TEST_MAIN
