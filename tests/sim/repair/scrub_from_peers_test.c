/*
 * scrub_from_peers_test.c — a member has lost a key both in a file and in its memory.
 *
 * The judge is what the node finds on its own disk after a power loss, with nobody to ask.
 */
#include "support/corrupt_files.h"
#include "support/small_cluster.h"

#include "storage/wal/aof_format.h"

static struct several filled(uint64_t seed)
{
    struct several nodes = several_new(seed, 3);
    CHECK(begins(ASK(nodes.leader, "MSET", "k", "right", "{k}other", "right"), "+OK"));
    put_off_comparing(&nodes);
    return nodes;
}

static void harm_log(struct machine *machine, enum harm how)
{
    char path[PATH_BYTES];
    CHECK(path_of(machine, "aof-0", 0, path));
    harm(machine, path, how, AOF_SEGMENT_START + 8);
}

static void harm_snapshot(const struct several *nodes, struct machine *machine, enum harm how)
{
    char name[SNAPSHOT_NAME_BYTES_MAX], path[PATH_BYTES];
    CHECK(begins(ASK(machine, "SAVE"), "+OK"));
    snapshot_name(nodes->partition, machine->minidb->shard.groups[nodes->partition].snapshot_index,
                  /* temporary= */ false, name);
    CHECK(path_of(machine, name, 0, path));
    harm(machine, path, how, 8);
}

static void end_with_key_on_disk(const struct several *nodes, struct machine *machine)
{
    cut_off(nodes, machine);
    sim_node_crash(machine->node, /* power_loss= */ true);
    stop(machine);
    start(machine);
    CHECK(begins(ASK(machine, "GET", "k", "ANY"), "$5\r\nright"));
    scrub(machine, 0, 0);
    several_free(nodes);
}

TEST(what_a_bad_file_held_comes_from_the_peers)
{
    for (uint32_t seed = 0; seed < 4 * HARMS; seed++) {
        struct several nodes = filled(seed);
        struct machine *machine = (seed & 1) != 0 ? nodes.leader : nodes.first;
        if ((seed & 2) != 0) {
            harm_log(machine, (enum harm)(seed / 4));
        } else {
            harm_snapshot(&nodes, machine, (enum harm)(seed / 4));
        }
        drop(&nodes, machine, "k");
        uint64_t began_ns = sim_world_now_ns(nodes.world);
        scrub(machine, 1, 0);
        CHECK(sim_world_now_ns(nodes.world) - began_ns < 3 * SECOND);
        CHECK_EQ(verify_stats(machine->minidb->cluster.verify).keys_fetched, 1);
        end_with_key_on_disk(&nodes, machine);
    }
}

TEST(a_learner_fetches_as_well)
{
    struct several nodes = voter_and_learner(23);
    CHECK(begins(ASK(nodes.leader, "MSET", "k", "right", "{k}other", "right"), "+OK"));
    put_off_comparing(&nodes);
    harm_snapshot(&nodes, nodes.first, HARM_FLIP);
    flip(&nodes, nodes.first, "k");
    scrub(nodes.first, 1, 0);
    end_with_key_on_disk(&nodes, nodes.first);
}

/* The other two agree while it does not hear the leader, which says nothing about its replica. */
TEST(a_comparison_without_the_node_does_not_count)
{
    struct several nodes = filled(20);
    harm_snapshot(&nodes, nodes.first, HARM_FLIP);
    drop(&nodes, nodes.first, "k");
    sim_net_clog(nodes.world, nodes.leader->node, nodes.first->node, SECOND * 3 / 2);
    scrub(nodes.first, 1, 0);
    end_with_key_on_disk(&nodes, nodes.first);
}

TEST(a_node_that_reaches_nobody_mends_from_its_memory)
{
    struct several nodes = filled(21);
    harm_snapshot(&nodes, nodes.first, HARM_ZERO);
    cut_off(&nodes, nodes.first);
    scrub(nodes.first, 1, 0);
    end_with_key_on_disk(&nodes, nodes.first);
}

TEST(a_file_waits_while_no_majority_agrees)
{
    struct several nodes = filled(22);
    harm_snapshot(&nodes, nodes.first, HARM_CUT);
    cut_off(&nodes, nodes.second);
    drop(&nodes, nodes.first, "k");
    scrub(nodes.first, 1, 1);
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 10000);
    end_with_key_on_disk(&nodes, nodes.first);
}

TEST_MAIN
