/*
 * transfer_rate_test.c — one node sends a wide group to others, and its partitions take seconds
 * each.  None is sent twice, so the time follows from `migrate-rate`, and MIGRATE STATUS can follow
 * it.
 */
#include "support/large_cluster.h"

#include "partition/snapshot/snapshot_transfer.h"

enum { LARGE = 5, SMALL_VALUE = 64 << 10 };

/* Of each of the large partitions. */
struct contents {
    uint32_t mib;
    uint32_t value_bytes;
};

static uint32_t keys_of(struct contents contents)
{
    return LARGE * ((contents.mib << 20) / contents.value_bytes);
}

static struct transfer_stats transfers_on(const struct machine *machine)
{
    return snapshot_transfers_stats(cluster_on(machine)->transfers);
}

/* With max-data there are no deltas. */
#define SLOW "partitions", "16", "migrate-rate", "1", "max-data", "1gb"

/* Some of its partitions are large, and the others empty. */
static struct many *filled_node(struct contents contents, const char *const *options)
{
    struct many *many = many_new(1, 1, options);
    struct machine *asked = connected(many->machines[0]);
    for (uint32_t i = 0; i < keys_of(contents); i++) {
        char tag[16], key[32], last[16];
        key_of(asked, i % LARGE, tag);
        (void)snprintf(key, sizeof(key), "{%s}%u", tag, i);
        (void)snprintf(last, sizeof(last), "%u", contents.value_bytes - 1);
        CHECK_EQ(number_of(ASK(asked, "SETRANGE", key, last, "x")), contents.value_bytes);
    }
    many_wait(many, 5000);
    return many;
}

static void check_copies(uint32_t newcomers, struct contents contents)
{
    static const char *const options[] = { SLOW, NULL };
    struct many *many = filled_node(contents, options);
    for (uint32_t i = 0; i < newcomers; i++) {
        (void)many_add(many);
        many_wait(many, 1000);
    }
    many_wait(many, (uint64_t)newcomers * (LARGE * contents.mib + 3) * 1000);
    for (uint32_t i = 1; i <= newcomers; i++) {
        CHECK_EQ(keyspace_stats(&many->machines[i]->minidb->shard.keyspace).keys,
                 keys_of(contents));
        CHECK_EQ(transfers_on(many->machines[i]).failed, 0);
        CHECK(transfers_on(many->machines[i]).bytes_in < (LARGE * contents.mib + 1) << 20);
    }
    many_free(many);
}

TEST(the_transfers_of_a_node_share_its_rate)
{
    check_copies(1, (struct contents){ TRANSFER_STALL_MS / 1000 + 1, SMALL_VALUE });
}

TEST(a_turn_is_short_also_with_large_values)
{
    check_copies(1, (struct contents){ 8, 4 << 20 });
}

TEST(a_sender_that_is_busy_costs_nothing_that_has_come)
{
    check_copies(2, (struct contents){ 3, SMALL_VALUE });
}

/* The move gives votes to two nodes, of which one has the group already.  From cluster version 0.9
 * on that one would have its vote too. */
TEST(the_status_of_a_move_follows_the_copy)
{
    enum { LARGE_MIB = 3, SECONDS = LARGE * LARGE_MIB };
    static const char *const options[] = { SLOW, "initial-cluster-version", "0.8", NULL };
    struct many *many = filled_node((struct contents){ LARGE_MIB, SMALL_VALUE }, options);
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
