/*
 * sim_memory.c — memory that does not keep what was written: a bit flips, a key is gone, or one
 * that was deleted is there again.
 *
 * At most one replica of a partition is harmed at a time, so a majority knows better: the others
 * have to find it, and mend it (verify.h).  What clients read meanwhile must be right.
 * A key that is gone or there again, with counts and sums to match, stands for a mistake of this
 * program.  A replica cannot know of that by itself.  So while clients read, a leader's bytes alone
 * change, and a follower that has met such a mistake passes reads on, as that of a cache does.
 */
#include "base/assert.h"
#include "invariants/checks.h"
#include "replication/consensus.h"
#include "sim.h"
#include "storage/kv/kv_internal.h"

#include <stdio.h>

enum { HARMS_MAX = 4, KEYS_MAX = 16 }; /* of one replica */

/* The group's voters that run; 0 unless all do, and there are enough of them. */
static uint32_t voters_of(const struct sim *sim, uint32_t group, uint32_t *out_leader)
{
    uint32_t voters = 0;
    uint32_t wanted = 0;
    *out_leader = UINT32_MAX;
    for (uint32_t i = 0; i < sim->count; i++) {
        struct probe probe;
        if (!sim->machines[i].is_serving || !probe_group(&sim->machines[i], group, &probe) ||
            probe.raft == NULL || probe.last == 0) {
            continue;
        }
        const struct raft_config *config = probe_config(&probe);
        voters |= config != NULL && raft_config_is_voter(config, probe_number(&sim->machines[i]))
                      ? 1u << i
                      : 0;
        if (probe.role == RAFT_LEADER && config != NULL) {
            *out_leader = i;
            wanted = config->members_count;
        }
    }
    bool is_whole = wanted >= 3 && (uint32_t)__builtin_popcount(voters) == wanted;
    return is_whole && (voters & ~sim->core) == 0 ? voters : 0;
}

/* True: it is a mistake, which breaks no seal. */
static bool harm(struct sim *sim, struct kv *kv, uint32_t number)
{
    const struct kv_entry *entry = kv_successor(kv, prng_next(&sim->prng), 0, /* now_ms= */ 0);
    char name[32];
    struct slice ghost = slice_make(name, (size_t)snprintf(name, sizeof(name), "ghost:%u", number));
    if (entry == NULL || prng_chance(&sim->prng, 1, 4)) {
        kv_put(kv, ghost, kv_hash(kv, ghost), slice_from("deleted long ago"), KV_NO_EXPIRY,
               /* version= */ 1);
        return true;
    }
    uint64_t hash = kv_hash(kv, kv_entry_key(entry));
    /* A leader does not let expire what it has lost: under a successor whose clock is behind, that
     * key would outlive its twin. */
    if (prng_chance(&sim->prng, 1, 3) && kv_entry_expire_ms(entry) == KV_NO_EXPIRY) {
        (void)kv_delete(kv, kv_entry_key(entry), hash);
        return true;
    }
    (void)kv_corrupt(kv, kv_entry_key(entry), hash, KV_HARM_FLIP);
    return false;
}

/* Half of the keys, so that clients meet some. */
static void harm_contents(struct sim *sim, struct kv *kv)
{
    const struct kv_entry *entries[KEYS_MAX + KV_SCAN_SLACK];
    uint32_t count = kv_scan(kv, &(uint64_t){ 0 }, KEYS_MAX, entries, ARRAY_COUNT(entries));
    for (uint32_t i = 0; i < count; i++) {
        struct slice key = kv_entry_key(entries[i]);
        if (prng_chance(&sim->prng, 1, 2)) {
            (void)kv_corrupt(kv, key, kv_hash(kv, key), KV_HARM_FLIP);
        }
    }
}

/* A bit of a bucket flips, or all of it is zeroed. */
static void harm_table(struct sim *sim, struct kv *kv)
{
    const struct kv_entry *entry = kv_successor(kv, prng_next(&sim->prng), 0, /* now_ms= */ 0);
    if (entry == NULL) {
        return;
    }
    struct slice key = kv_entry_key(entry);
    if (prng_chance(&sim->prng, 1, 2)) {
        (void)kv_corrupt(kv, key, kv_hash(kv, key), KV_HARM_LOSE);
        return;
    }
    struct kv_place place = kv_table_find(&kv->table, key, kv_hash(kv, key));
    ASSERT(place.bucket != NULL);
    uint64_t *word =
        prng_chance(&sim->prng, 1, 2) ? &place.bucket->head : &place.bucket->slots[place.slot];
    *word ^= UINT64_C(1) << prng_below(&sim->prng, 64);
}

void sim_memory_rot_leaders(struct sim *sim)
{
    for (uint32_t group = 0; group < SIM_PARTITIONS; group++) {
        uint32_t leader = 0;
        if (voters_of(sim, group, &leader) != 0) {
            sim_say(sim, "node%u: memory of group %u goes bad", leader + 1, group);
            struct kv *kv = sim->machines[leader].node->shard.keyspace.partitions[group];
            harm_contents(sim, kv);
            harm_table(sim, kv);
        }
    }
}

uint32_t sim_memory_rot(struct sim *sim, bool spares_leaders)
{
    uint32_t harmed = 0;
    for (uint32_t group = 0; group < SIM_PARTITIONS; group++) {
        uint32_t leader = 0;
        uint32_t voters = voters_of(sim, group, &leader);
        uint32_t victim = (uint32_t)prng_below(&sim->prng, sim->count);
        if ((voters >> victim & 1) == 0 || (spares_leaders && victim == leader)) {
            continue;
        }
        struct kv *kv = sim->machines[victim].node->shard.keyspace.partitions[group];
        uint64_t harms = 1 + prng_below(&sim->prng, HARMS_MAX);
        sim_say(sim, "node%u: memory of group %u goes bad", victim + 1, group);
        for (uint64_t i = 0; i < harms; i++) {
            if (harm(sim, kv, (uint32_t)i) && spares_leaders) {
                consensus_replica(sim->machines[victim].node->shard.consensus, group)
                    ->reads_rest_ms = UINT64_MAX;
            }
        }
        harmed++;
    }
    return harmed;
}
