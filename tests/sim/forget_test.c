/*
 * forget_test.c — CLUSTER FORGET is refused while a partition cannot do without the node.
 *
 * The judge is whether all keys can be read when that node is back.
 */
#include "several.h"

enum { KEYS = 100 };

static void write_keys(struct machine *machine)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%u", i);
        CHECK(begins(ASK(machine, "SET", key, "v"), "+OK"));
    }
}

static const struct replica *meta_on(const struct machine *machine)
{
    return consensus_replica(machine->minidb->shard.consensus, GROUP_META);
}

/* The leader of the list of members, or the last node that does not lead it and votes, or not. */
static struct machine *find(const struct several *nodes, bool leads, bool votes)
{
    struct machine *found = NULL;
    for (uint32_t i = 0; i < nodes->count; i++) {
        const struct raft *raft = meta_on(nodes->machines[i])->raft;
        bool is_it = replica_is_leader(meta_on(nodes->machines[i])) == leads &&
                     raft_self_is_voter(raft, raft_config(raft, &(uint64_t){ 0 })) == votes;
        found = is_it ? nodes->machines[i] : found;
    }
    ASSERT(found != NULL);
    return found;
}

static void end_refused(const struct several *nodes, struct machine *asked, struct machine *away)
{
    wait_ms(nodes, 10000);
    CHECK(begins(ASK(asked, "CLUSTER", "FORGET", sim_node_name(away->node)), "-ERR without that"));
    sim_net_heal(nodes->world);
    wait_ms(nodes, 20000);
    CHECK_EQ(number_of(ASK(asked, "DBSIZE")), KEYS);
    several_free(nodes);
}

TEST(an_empty_disk_under_the_same_name_is_no_voter)
{
    struct several nodes = several_new(1, 4);
    struct machine *asked = find(&nodes, /* leads= */ true, /* votes= */ true);
    struct machine *away = find(&nodes, /* leads= */ false, /* votes= */ true);
    struct machine *wiped = find(&nodes, /* leads= */ false, /* votes= */ false);
    write_keys(asked);
    cut_off(&nodes, away);
    stop(wiped);
    sim_disk_wipe(wiped->node);
    option(wiped, "seed", "10.0.0.1:8001,10.0.0.2:8001,10.0.0.3:8001,10.0.0.4:8001");
    start(wiped);
    end_refused(&nodes, asked, away);
}

TEST(a_partition_of_which_nothing_is_known_may_need_it)
{
    struct several nodes =
        several_with(2, 4, (const char *const[]){ "replication-factor", "1", NULL });
    struct machine *asked = find(&nodes, /* leads= */ true, /* votes= */ true);
    struct machine *away = find(&nodes, /* leads= */ false, /* votes= */ false);
    write_keys(asked);
    cut_off(&nodes, away);
    stop(asked);
    start(asked);
    end_refused(&nodes, asked, away);
}

TEST_MAIN
