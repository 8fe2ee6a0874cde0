/*
 * sim_probe.c — see sim_probe.h.
 */
#include "sim_probe.h"

#include "base/endian.h"
#include "cluster/raft/confchange.h"
#include "cluster/raft/raft_internal.h"
#include "replication/consensus.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/values/items.h"

static const struct replica *replica_of(const struct sim_machine *machine, uint32_t group)
{
    const struct consensus *consensus = machine->node->cluster.consensus;
    if (machine->node->cluster.role != &member_role) {
        return NULL;
    }
    return consensus_replica(consensus, group == SIM_GROUP_META ? (uint32_t)GROUP_META : group);
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 29;
}

uint64_t probe_fingerprint(const struct sim_machine *machine, uint32_t group)
{
    const struct replica *replica = replica_of(machine, group);
    if (replica == NULL) {
        bool has_group = machine->node->has_shard && group < SIM_PARTITIONS;
        return has_group ? machine->node->shard.groups[group].applied + 1 : 0;
    }
    const struct raft *raft = replica->raft;
    /* Factors of their own, so that the products do not wait for each other. */
    uint64_t sum = raft->term * UINT64_C(0x9e3779b97f4a7c15);
    sum += raft->voted_for * UINT64_C(0xbf58476d1ce4e5b9);
    sum += raft->log.last_index * UINT64_C(0x94d049bb133111eb);
    sum += raft->log.last_term * UINT64_C(0xd6e8feb86659fd93);
    sum += raft->log.durable_index * UINT64_C(0xa0761d6478bd642f);
    sum += raft->commit_index * UINT64_C(0xe7037ed1a0b428db);
    sum += replica->applied * UINT64_C(0x8ebc6af09c88c6e3);
    sum += ((uint64_t)raft->role << 1 ^ raft->is_suspect) * UINT64_C(0x589965cc75374cc3);
    if (replica->width > 1) {
        sum += machine->node->shard.groups[group].applied * UINT64_C(0xeb44accab455d165);
    }
    return sum + raft->persisted_id * UINT64_C(0x1d8e4e27c47d124f);
}

bool probe_group(const struct sim_machine *machine, uint32_t group, struct probe *out)
{
    *out = (struct probe){ 0 };
    if (!machine->node->has_shard || machine->node->is_joining) {
        return false;
    }
    const struct replica *replica = replica_of(machine, group);
    if (replica == NULL && group < SIM_PARTITIONS) { /* a lone node */
        out->applied = machine->node->shard.groups[group].applied;
        out->last = machine->node->shard.groups[group].last_index;
        out->touched = out->applied;
        return true;
    }
    if (replica == NULL) {
        return false;
    }
    const struct raft *raft = replica->raft;
    *out = (struct probe){
        .raft = raft,
        .role = raft_role(raft),
        .term = raft_term(raft),
        .voted_for = raft_voted_for(raft),
        .leader = raft_leader(raft),
        .first = raft_first_index(raft),
        .last = raft_last_index(raft),
        .commit = raft_commit_index(raft),
        .durable = raft_durable_index(raft),
        .applied = replica->applied,
        .is_hard_state_durable = raft_hard_state_is_durable(raft),
        .is_vacated = replica->is_vacated,
        .partition = group,
        .width = 1,
        .touched = replica->applied,
    };
    if (group != SIM_GROUP_META) {
        const struct group *state = &machine->node->shard.groups[group];
        out->partition = replica->first;
        out->width = replica->width;
        out->layout = machine->node->cluster.consensus->layout;
        out->touched = state->is_damaged ? UINT64_MAX : state->applied;
    }
    return true;
}

bool probe_entry(const struct sim_machine *machine, uint32_t group, uint64_t index,
                 struct slice *out)
{
    const struct replica *replica = replica_of(machine, group);
    if (replica == NULL || index < replica->window_first || index > replica->window_last) {
        return false;
    }
    *out = replica_bytes(replica, index);
    return true;
}

uint64_t probe_number(const struct sim_machine *machine)
{
    return machine->node->cluster.consensus->options.node;
}

bool probe_gossip(const struct sim_machine *machine, uint32_t other, struct membership_view *out)
{
    const struct sim_machine *target = &machine->sim->machines[other];
    uint64_t number = members_number(target->config.node_id);
    const struct gossip *gossip = machine->is_serving ? machine->node->cluster.gossip : NULL;
    return gossip != NULL && gossip_view(gossip, number, out);
}

uint64_t probe_incarnation(const struct sim_machine *machine)
{
    const struct gossip *gossip = machine->node->cluster.gossip;
    return gossip != NULL ? gossip_stats(gossip).membership.incarnation : 0;
}

void probe_target(const struct sim_machine *machine, uint32_t group,
                  const struct raft_config *current, struct raft_config *out)
{
    struct node *node = machine->node;
    members_target(&node->cluster.members, &cluster_targets(&node->cluster)->placement,
                   node->cluster.meta.cluster_version, replica_of(machine, group)->group, current,
                   out);
}

bool probe_is_as_wanted(const struct sim_machine *machine, uint32_t group,
                        const struct probe *probe)
{
    uint64_t index = 0;
    const struct raft_config *config = raft_config(probe->raft, &index);
    struct raft_config target;
    probe_target(machine, group, config, &target);
    return index <= probe->commit && raft_config_equal(config, &target);
}

const struct raft_config *probe_config(const struct probe *probe)
{
    bool is_committed = probe->raft->config.index <= probe->raft->commit_index;
    return is_committed ? &probe->raft->config.config : &probe->raft->config_before.config;
}

static uint64_t members_digest(const struct members *members)
{
    struct buffer bytes = { 0 };
    members_encode(members, &bytes);
    uint64_t digest = hash_key(buffer_slice(&bytes), 3);
    buffer_free(&bytes);
    return digest;
}

/* In the order of their ranks: SPOP and the like pick by it. */
static uint64_t value_digest(const struct kv_entry *entry)
{
    struct kv_scratch scratch;
    if (kv_entry_type(entry) == KV_STRING ||
        (kv_entry_type(entry) == KV_JSON && kv_entry_large(entry) == NULL)) {
        return hash_key(kv_entry_value(entry, &scratch), 2);
    }
    struct items items;
    struct items_walk walk;
    struct item item;
    uint64_t digest = kv_entry_type(entry);
    items_of(&items, entry);
    items_walk_begin(&walk, &items, 0);
    while (items_next(&walk, &item)) {
        digest = mix(digest, hash_key(item.member, 4));
        digest = mix(digest, hash_key(item.value, load_u64(&item.score)));
    }
    return digest;
}

/* The same of a stub's value, which is read once.  False: it cannot be. */
static bool cold_digest(const struct sim_machine *machine, const struct kv *kv,
                        const struct kv_entry *stub, uint64_t *out)
{
    uint64_t name = mix(hash_key(kv_entry_key(stub), 1), kv_entry_version(stub));
    name = mix(name, kv_stub_of(stub).contents);
    struct sim_cold_digest *known = &machine->sim->cold_digests[name % SIM_COLD_DIGESTS];
    if (known->stub != name) {
        struct kv_entry *entry = tiering_read(machine->node, kv, stub);
        if (entry == NULL) {
            return false;
        }
        *known = (struct sim_cold_digest){ name, value_digest(entry) };
        kv_entry_free(entry);
    }
    *out = known->value;
    return true;
}

uint64_t probe_digest(const struct sim_machine *machine, uint32_t group)
{
    if (group == SIM_GROUP_META) {
        return members_digest(&machine->node->cluster.members) | 1;
    }
    const struct kv *kv = machine->node->shard.keyspace.partitions[group];
    const struct kv_entry *entries[KV_SCAN_SLACK + 64];
    uint64_t position = 0;
    uint64_t digest = 0;
    do {
        uint32_t count = kv_scan(kv, &position, 64, entries, KV_SCAN_SLACK + 64);
        for (uint32_t i = 0; i < count; i++) {
            uint64_t value = 0;
            if (!kv_entry_is_stub(entries[i])) {
                value = value_digest(entries[i]);
            } else if (!cold_digest(machine, kv, entries[i], &value)) {
                return 0;
            }
            uint64_t hash = mix(hash_key(kv_entry_key(entries[i]), 1), value);
            hash = mix(hash, kv_entry_expire_ms(entries[i]));
            digest += mix(hash, kv_entry_version(entries[i])); /* in any order */
        }
    } while (position != 0);
    return mix(digest, sessions_digest(&machine->node->shard.sessions[group])) | 1;
}
