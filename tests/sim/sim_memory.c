/*
 * sim_memory.c — memory that does not keep what was written: a bit flips, a key is gone, or one
 * that was deleted is there again.
 *
 * At most one replica of a partition is harmed at a time, so a majority knows better: the others
 * have to find it, and mend it (verify.h).  What clients read meanwhile must be right.
 * A key that is gone or there again, with counts and sums to match, stands for a mistake of this
 * program.  A replica cannot know of that by itself, and serves it until replicas are compared.  So
 * while clients read, a leader's bytes alone change, and one kind of read may be wrong: that of a
 * key which a follower has lost, through that follower (docs/operations/REPAIR.md).  If a leader
 * hands over to that follower meanwhile, nothing can be said of that key from its loss on.
 */
#include "base/assert.h"
#include "base/database_prefix.h"
#include "invariants/checks.h"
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

/* Keys are lost only while clients are idle, so no answer spans the end of what is judged. */
static void note_lost(const struct sim_machine *machine, struct slice name)
{
    uint32_t partition = keyspace_partition(&machine->node->shard.keyspace, name);
    const struct sim_history *history = &machine->sim->history;
    for (uint32_t i = 0; i < history->keys_count; i++) {
        struct sim_key *key = &history->keys[i];
        if (slice_equal(name, slice_from(key->name)) ||
            slice_equal(name, slice_from(sim_twin_of(key).name))) {
            key->lost_on |= 1u << machine->number;
            key->lost_in |= 1u << partition;
            key->lost_at = key->lost_at != 0 ? key->lost_at : history->clock;
        }
    }
}

/* The keys of a partition, whose memory is about to go bad. */
static struct kv *victim_of(struct sim_machine *machine, uint32_t group)
{
    sim_say(machine->sim, "node%u: memory of group %u goes bad", machine->number + 1, group);
    machine->sim->had_bad_memory = true;
    machine->bad_memory |= 1u << group;
    return machine->node->shard.keyspace.partitions[group];
}

static void harm(const struct sim_machine *machine, struct kv *kv, uint32_t number)
{
    struct sim *sim = machine->sim;
    const struct kv_entry *entry =
        kv_successor(kv, prng_next(&sim->prng), sim->plan.database, /* now_ms= */ 0);
    char name[32];
    struct slice ghost = slice_make(name, (size_t)snprintf(name, sizeof(name), "ghost:%u", number));
    if (entry == NULL || prng_chance(&sim->prng, 1, 4)) {
        kv_put(kv, ghost, kv_hash(kv, ghost), slice_from("deleted long ago"), KV_NO_EXPIRY,
               /* version= */ 1);
        return;
    }
    uint64_t hash = kv_hash(kv, kv_entry_key(entry));
    /* A leader does not let expire what it has lost: under a successor whose clock is behind, that
     * key would outlive its twin. */
    if (prng_chance(&sim->prng, 1, 3) && kv_entry_expire_ms(entry) == KV_NO_EXPIRY) {
        note_lost(machine, database_bare(kv_entry_key(entry)));
        (void)kv_delete(kv, kv_entry_key(entry), hash);
        return;
    }
    (void)kv_corrupt(kv, kv_entry_key(entry), hash, KV_HARM_FLIP);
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
    const struct kv_entry *entry =
        kv_successor(kv, prng_next(&sim->prng), sim->plan.database, /* now_ms= */ 0);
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
            struct kv *kv = victim_of(&sim->machines[leader], group);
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
        struct kv *kv = victim_of(&sim->machines[victim], group);
        uint64_t harms = 1 + prng_below(&sim->prng, HARMS_MAX);
        for (uint64_t i = 0; i < harms; i++) {
            harm(&sim->machines[victim], kv, (uint32_t)i);
        }
        harmed++;
    }
    return harmed;
}

void sim_memory_mended(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->count; i++) {
        sim->machines[i].bad_memory = 0;
    }
    for (uint32_t i = 0; i < sim->history.keys_count; i++) {
        sim->history.keys[i].lost_on = sim->history.keys[i].lost_in = 0;
    }
}

bool sim_memory_misleads(const struct sim *sim, const struct sim_key *key)
{
    for (uint32_t left = key->lost_in; left != 0; left &= left - 1) {
        uint32_t leader = 0;
        if (voters_of(sim, (uint32_t)__builtin_ctz(left), &leader) != 0 &&
            (key->lost_on >> leader & 1) != 0) {
            return true;
        }
    }
    return false;
}
