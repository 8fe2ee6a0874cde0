/*
 * txn_cluster.h — for tests: four nodes around one transaction across groups.
 *
 * One coordinates; one leads the key h, whose partition is the home; one leads the key p; and the
 * fourth looks on.  In requests, %h is h and %p is p.
 */
#pragma once

#include "support/small_cluster.h"

#include "request/exec/txn/coordinator/coordinator.h"

enum { MS = 1000 * 1000, SETTLED_MS = 1200 }; /* an election, a patience and a round */

struct scene {
    struct several nodes;
    struct machine *coordinator, *home, *part, *witness;
    char h[16], p[16];
};

static inline struct replica *replica_of(const struct machine *machine, const char *key)
{
    const struct shard *shard = &machine->minidb->shard;
    return consensus_replica(shard->consensus,
                             keyspace_partition(&shard->keyspace, slice_from(key)));
}

/* One that `leader` leads, and of which `apart` holds no replica, unless that is NULL. */
static inline void key_find(const struct machine *leader, const struct machine *apart, char out[16])
{
    for (uint32_t i = 0; i < 10000; i++) {
        (void)snprintf(out, 16, "key%u", i);
        if (replica_is_leader(replica_of(leader, out)) &&
            (apart == NULL || replica_of(apart, out)->is_vacant)) {
            return;
        }
    }
    FAIL("no such key");
}

/* What has come since the last request, or comes within so long. */
static inline const char *heard(struct machine *machine, uint64_t ms)
{
    pass(machine, ms * MS, /* until_answer= */ false);
    (void)sim_client_recv(machine->client, &machine->answer);
    (void)is_whole(&machine->answer); /* it ends the text */
    return machine->answer.data;
}

static inline const char *request(const struct scene *scene, struct machine *machine,
                                  const char *format, uint64_t ms)
{
    struct buffer line = { 0 };
    for (const char *at = format; *at != '\0'; at++) {
        if (*at == '%') {
            buffer_append_text(&line, *++at == 'h' ? scene->h : scene->p);
        } else {
            buffer_append_byte(&line, *at);
        }
    }
    buffer_append(&line, "\r\n", 3);
    machine->answer.size = 0;
    send_text(machine, line.data);
    buffer_free(&line);
    pass(machine, ms * MS, /* until_answer= */ true);
    return heard(machine, 0);
}

static inline struct scene scene_of_groups(uint64_t seed, const char *groups,
                                           const char *strong_reads)
{
    struct scene scene = {
        .nodes = several_with(seed, 4,
                              (const char *const[]){ "partitions", "64", "groups", groups,
                                                     "strong-reads", strong_reads, NULL }),
    };
    scene.coordinator = scene.nodes.machines[0];
    scene.home = scene.nodes.machines[1];
    scene.part = scene.nodes.machines[2];
    scene.witness = scene.nodes.machines[3];
    const struct machine *apart = strcmp(groups, "64") == 0 ? scene.coordinator : NULL;
    key_find(scene.home, apart, scene.h);
    key_find(scene.part, apart, scene.p);
    for (uint32_t i = 0; i < scene.nodes.count; i++) { /* so each has its links */
        CHECK(begins(request(&scene, scene.nodes.machines[i], "MSET %h 0 %p 0", 1000), "+OK"));
    }
    wait_ms(&scene.nodes, 1000);
    return scene;
}

static inline struct scene scene_with(uint64_t seed, const char *strong_reads)
{
    return scene_of_groups(seed, "64", strong_reads);
}

static inline struct scene scene_new(uint64_t seed)
{
    return scene_with(seed, "readindex");
}

static inline const struct txn_stats *stats_of(const struct scene *scene)
{
    return txns_stats(scene->coordinator->minidb->cluster.txns);
}

/* What the one sends to the other takes 100 ms. */
static inline void delay(const struct scene *scene, const struct machine *from,
                         const struct machine *to)
{
    sim_net_clog(scene->nodes.world, from->node, to->node, 100 * (uint64_t)MS);
}

static inline void damage(const struct machine *machine, const char *key)
{
    struct shard *shard = &machine->minidb->shard;
    shard->groups[keyspace_partition(&shard->keyspace, slice_from(key))].is_damaged = true;
    shard->damaged_count++;
}

static inline void await_holder(const struct scene *scene, const struct machine *machine,
                                enum holder_state state)
{
    const struct list *holders = &machine->minidb->cluster.txns->participant.holders;
    for (uint32_t i = 0; i < 100000; i++) {
        for (struct list *at = holders->next; at != holders; at = at->next) {
            if (OWNER_OF(at, struct holder, in_all)->state == state) {
                return;
            }
        }
        pass(scene->coordinator, MS / 200, /* until_answer= */ false);
    }
    FAIL("it never got there");
}

static const char transfer[] = "EXEC 2 INCR %h 2 INCR %p";

static inline void stop_at(const struct scene *scene, const char *line, enum holder_state state,
                           uint64_t pause_ms)
{
    (void)request(scene, scene->coordinator, line, 0);
    await_holder(scene, scene->part, state);
    sim_node_pause(scene->coordinator->node, pause_ms * MS);
    wait_ms(&scene->nodes, 20);
}

static inline void check_both(const struct scene *scene, int value)
{
    char wanted[32];
    (void)snprintf(wanted, sizeof(wanted), "*2\r\n$1\r\n%d\r\n$1\r\n%d\r\n", value, value);
    CHECK(begins(request(scene, scene->witness, "MGET %h %p", 3000), wanted));
}

/* The new leader does not give the group back by itself. */
static inline void hand_over(const struct scene *scene, struct machine *from,
                             const struct machine *to)
{
    replica_of(from, scene->p)->transfer_until_ms = 0;
    replica_of(to, scene->p)->transfer_until_ms = UINT64_MAX;
    CHECK_EQ(consensus_transfer(from->minidb->shard.consensus, replica_of(from, scene->p),
                                to->minidb->shard.consensus->options.node),
             RAFT_OK);
    wait_ms(&scene->nodes, 30);
    CHECK(replica_is_leader(replica_of(to, scene->p)));
}
