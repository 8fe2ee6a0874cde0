/*
 * small_cluster.h — for tests: whole nodes that form a cluster, each with a client (single_node.h).
 *
 * The members are named by their part in the partition of the tag {k} when the cluster was formed.
 */
#pragma once

#include "support/single_node.h"

#include "network/peer/peer_link.h"
#include "repair/anti_entropy/verify_internal.h"
#include "replication/consensus.h"
#include "storage/kv/kv_digest.h"

enum { SEVERAL_MAX = 4 };

struct several {
    struct sim_world *world;
    uint32_t count;
    struct machine *machines[SEVERAL_MAX];
    uint32_t partition;
    char partition_text[12];
    struct machine *leader, *first;
    struct machine *second;   /* of three or four */
    struct machine *outsider; /* of four: it holds no replica */
};

static inline struct replica *replica_on(const struct several *nodes, const struct machine *machine)
{
    return consensus_replica(machine->minidb->shard.consensus, nodes->partition);
}

static inline void wait_ms(const struct several *nodes, uint64_t ms)
{
    pass(nodes->machines[0], ms * (SECOND / 1000), /* until_answer= */ false);
}

static inline struct machine *member_start(struct sim_world *world, uint32_t number,
                                           const char *const *options)
{
    char name[16], host[24];
    (void)snprintf(name, sizeof(name), "node%u", number);
    (void)snprintf(host, sizeof(host), "10.0.0.%u", number);
    struct machine *machine = machine_add(world, name);
    option(machine, "node-id", name);
    option(machine, "host", host);
    option(machine, "insecure", "yes");
    option(machine, "cluster-port", "8001");
    option(machine, "partitions", "16");
    option(machine, "aof-segment-size", "64kb");
    option(machine, "activedefrag", "no"); /* the allocator has no seed */
    for (; *options != NULL; options += 2) {
        option(machine, options[0], options[1]);
    }
    if (number > 1) {
        option(machine, "seed", "10.0.0.1:8001");
    }
    start(machine);
    return machine;
}

/* options: name, value, ..., NULL */
static inline struct several several_with(uint64_t seed, uint32_t count, const char *const *options)
{
    struct sim_options calm = sim_options_calm();
    struct several nodes = { .world = sim_world_new(seed, &calm), .count = count };
    ASSERT(count >= 2 && count <= SEVERAL_MAX);
    for (uint32_t i = 0; i < count; i++) {
        nodes.machines[i] = member_start(nodes.world, i + 1, options);
    }
    wait_ms(&nodes, 20000);
    for (uint32_t i = 0; i < count; i++) { /* a node that asks to join takes no clients */
        struct machine *machine = nodes.machines[i];
        sim_client_close(machine->client);
        machine->client = sim_client_connect(nodes.world, machine->node, PORT, NULL);
    }
    wait_ms(&nodes, 100);
    nodes.partition =
        keyspace_partition(&nodes.machines[0]->minidb->shard.keyspace, slice_from("k"));
    (void)snprintf(nodes.partition_text, sizeof(nodes.partition_text), "%u", nodes.partition);
    for (uint32_t i = 0; i < count; i++) {
        struct machine *machine = nodes.machines[i];
        const struct replica *replica = replica_on(&nodes, machine);
        *(replica_is_leader(replica) ? &nodes.leader
          : replica->is_vacant       ? &nodes.outsider
          : nodes.first == NULL      ? &nodes.first
                                     : &nodes.second) = machine;
    }
    return nodes;
}

static inline struct several several_new(uint64_t seed, uint32_t count)
{
    struct several nodes = several_with(seed, count, (const char *const[]){ NULL });
    ASSERT(nodes.leader != NULL && nodes.first != NULL && (nodes.second != NULL) == (count > 2));
    ASSERT((nodes.outsider != NULL) == (count == SEVERAL_MAX));
    return nodes;
}

/* Two nodes at a cluster version at which `first` stays a learner. */
static inline struct several voter_and_learner(uint64_t seed)
{
    return several_with(seed, 2, (const char *const[]){ "initial-cluster-version", "0.8", NULL });
}

static inline void several_free(const struct several *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        machine_remove(nodes->machines[i]);
    }
    sim_world_free(nodes->world);
}

static inline void send_text(const struct machine *machine, const char *text)
{
    CHECK_EQ(sim_client_send(machine->client, slice_from(text)), strlen(text));
}

/* All that has come within so long. */
static inline const char *answers(struct machine *machine, uint64_t ms)
{
    machine->answer.size = 0;
    pass(machine, ms * (SECOND / 1000), /* until_answer= */ false);
    (void)sim_client_recv(machine->client, &machine->answer);
    buffer_append_byte(&machine->answer, '\0');
    return machine->answer.data;
}

/* Both ways. */
static inline void block(const struct several *nodes, const struct machine *one,
                         const struct machine *other, bool blocks)
{
    sim_net_block(nodes->world, one->node, other->node, blocks);
    sim_net_block(nodes->world, other->node, one->node, blocks);
}

/* Nobody asks for a relay from now on, so two nodes that are blocked stay apart. */
static inline void forbid_relays(const struct several *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        struct peers *peers = nodes->machines[i]->minidb->cluster.peers;
        for (uint32_t at = 0; at < peers->members_count; at++) {
            peers->members[at].path.ask_ns = UINT64_MAX;
        }
    }
}

/* From the other nodes, until sim_net_heal. */
static inline void cut_off(const struct several *nodes, const struct machine *machine)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        if (nodes->machines[i] != machine) {
            block(nodes, machine, nodes->machines[i], true);
        }
    }
}

/* While this node leads, a follower that misses a few entries gets a copy. */
static inline void copy_to_laggards(struct consensus *consensus)
{
    consensus->lag_entries = 4;
    consensus->only_copies = true;
}

/* Followers apply nothing more; or they go on.  A comparison of replicas lets them go on, too. */
static inline void halt_followers(const struct several *nodes, bool halts)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        struct shard *shard = &nodes->machines[i]->minidb->shard;
        for (uint32_t partition = 0; partition < shard->keyspace.count; partition++) {
            struct replica *replica = consensus_replica(shard->consensus, partition);
            replica->halt_index = halts && !replica_is_leader(replica) ? replica->applied : 0;
            consensus_touch(shard->consensus, replica);
        }
    }
}

static inline struct kv *keys_on(const struct several *nodes, const struct machine *machine)
{
    return machine->minidb->shard.keyspace.partitions[nodes->partition];
}

/* Around the log and in good order, as a bug would: no seal breaks. */
static inline void drop(const struct several *nodes, const struct machine *machine, const char *key)
{
    struct kv *kv = keys_on(nodes, machine);
    CHECK(kv_delete(kv, slice_from(key), kv_hash(kv, slice_from(key))));
}

/* A bit of its value: the seal breaks. */
static inline void flip(const struct several *nodes, const struct machine *machine, const char *key)
{
    struct kv *kv = keys_on(nodes, machine);
    CHECK(kv_corrupt(kv, slice_from(key), kv_hash(kv, slice_from(key)), KV_HARM_FLIP));
}

/* In its own memory, whatever it would answer. */
static inline bool holds(const struct several *nodes, const struct machine *machine,
                         const char *key)
{
    struct kv *kv = keys_on(nodes, machine);
    return kv_peek(kv, slice_from(key), kv_hash(kv, slice_from(key))) != NULL;
}

/* The nth key of the partition that lies in the leaf of k, or in another one. */
static inline void key_name(const struct several *nodes, bool is_beside, uint32_t nth, char out[24])
{
    const struct kv *kv = keys_on(nodes, nodes->leader);
    uint32_t leaf = repair_child_of(REPAIR_ROOT, kv_hash(kv, slice_from("k")));
    for (uint32_t i = 0, found = 0; found <= nth; i++) {
        (void)snprintf(out, 24, "{k}%u", i);
        found += (repair_child_of(REPAIR_ROOT, kv_hash(kv, slice_from(out))) == leaf) == is_beside;
    }
}

static inline struct verify *verify_on(const struct machine *machine)
{
    return machine->minidb->cluster.verify;
}

/* As among very many keys: it is long until those of the partition are read in the background. */
static inline void put_off_comparing(const struct several *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        verify_on(nodes->machines[i])->groups[nodes->partition].read_ms = UINT64_MAX;
    }
    wait_ms(nodes, 2000); /* the sums of what was written last are compared */
}

/* No node looks for replicas to compare any more, not even after a write. */
static inline void stop_comparing(const struct several *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        verify_on(nodes->machines[i])->next_ms = UINT64_MAX;
    }
    wait_ms(nodes, 100);
}

/* Says what it is instead. */
static inline bool begins(const char *answer, const char *wanted)
{
    bool does = strncmp(answer, wanted, strlen(wanted)) == 0;
    if (!does) {
        printf("the answer is %s\n", answer);
    }
    return does;
}
