/*
 * evict.c — see evict.h.
 */
#include "partition/memory/evict.h"

#include "base/buffer.h"
#include "command/effect.h"
#include "partition/shard.h"
#include "replication/consensus.h"

enum {
    LOOKS_MAX = 64,       /* calls of kv_evict_next an iteration */
    PRESSED_SHARE = 1024, /* of the pressed partitions' memory between two samples, at least ... */
    PRESSURE_MAX = 7,     /* ... and an eighth at most */
    ALLOWANCE_SHARE = 8,  /* of the limit: so much more while deletions are under way */
    ALLOWANCE_MIN = 24 << 20,
};

static uint64_t last_index(const struct shard *shard, uint32_t partition)
{
    return shard->consensus != NULL ? consensus_replica(shard->consensus, partition)->window_last
                                    : shard->groups[partition].last_index;
}

static bool is_under_way(const struct shard *shard, struct evict_place place)
{
    return shard->groups[place.partition].applied < place.index &&
           place.index <= last_index(shard, place.partition) &&
           shard_may_remove(shard, place.partition);
}

void evict_sample(struct evict *evict, uint64_t allocated)
{
    const struct consensus *consensus = evict->shard->consensus;
    uint64_t for_others = consensus != NULL ? consensus->window_bytes : 0;
    evict->allocated = allocated > for_others ? allocated - for_others : 0;
    evict->keys_bytes = keyspace_stats(&evict->shard->keyspace).memory_bytes;
    if (!is_under_way(evict->shard, evict->first)) { /* else a slow disk would multiply them */
        evict->logged_bytes = 0;
    }
}

/* Memory in use by now, as far as keys have changed it since the last sample. */
static uint64_t in_use(const struct evict *evict)
{
    uint64_t keys_bytes = keyspace_stats(&evict->shard->keyspace).memory_bytes;
    uint64_t sum = evict->allocated + keys_bytes;
    uint64_t less = evict->keys_bytes + evict->logged_bytes;
    return sum > less ? sum - less : 0;
}

/* Logs that these keys go; what has been freed by then is counted at once. */
static uint64_t let_go(struct evict *evict, uint32_t partition, const struct kv_entry **entries,
                       uint32_t count)
{
    struct buffer body = { 0 };
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (evict->how.only_volatile) { /* a write that is under way may take its expiry away */
            effect_append_delete_volatile(&body, kv_entry_key(entries[i]));
        } else {
            effect_append_delete(&body, kv_entry_key(entries[i]));
        }
        bytes += kv_entry_memory_with_trees(entries[i]);
    }
    if (shard_propose_entry(evict->shard, partition, ENTRY_EFFECT, buffer_slice(&body))) {
        evict->evicted += count;
        evict->newest = (struct evict_place){ partition, last_index(evict->shard, partition) };
        evict->first = evict->logged_bytes == 0 ? evict->newest : evict->first;
        evict->logged_bytes += bytes;
    }
    buffer_free(&body);
    return bytes;
}

static uint64_t allowance(const struct evict *evict)
{
    uint64_t share = evict->limit / ALLOWANCE_SHARE;
    return share > ALLOWANCE_MIN ? share : ALLOWANCE_MIN;
}

/* What has to go for this node's own sake. */
static uint64_t excess(const struct evict *evict)
{
    if (evict->limit == 0 || evict->allocated < evict->limit / 8 * 7) {
        return 0;
    }
    uint64_t most = evict->limit + (evict->shard->consensus != NULL ? allowance(evict) / 2 : 0);
    uint64_t used = in_use(evict);
    return used > most ? used - most : 0;
}

void evict_step(struct evict *evict)
{
    const struct keyspace *keyspace = &evict->shard->keyspace;
    const struct kv_entry *entries[KV_EVICT_LOOKS + KV_SCAN_SLACK];
    uint64_t own_bytes = excess(evict);
    for (uint32_t i = 0; i < LOOKS_MAX && own_bytes + evict->owed_bytes > 0; i++) {
        uint32_t count = 0;
        struct kv *kv = keyspace->partitions[evict->partition];
        if ((own_bytes > 0 || evict->pressed_by[evict->partition] != 0) &&
            (!evict->how.only_volatile || kv_stats(kv)->volatile_keys > 0) &&
            shard_may_remove(evict->shard, evict->partition)) {
            count = kv_evict_next(kv, &evict->how, &evict->position, entries, ARRAY_COUNT(entries));
        } else {
            evict->position = 0;
        }
        uint64_t bytes = count > 0 ? let_go(evict, evict->partition, entries, count) : 0;
        own_bytes -= bytes < own_bytes ? bytes : own_bytes;
        evict->owed_bytes -= bytes < evict->owed_bytes ? bytes : evict->owed_bytes;
        if (evict->position == 0) {
            evict->partition = (evict->partition + 1) % keyspace->count;
        }
    }
}

/* A node that stands still stays at its limit, however much goes for it. */
static bool is_in_vain(const struct evict *evict)
{
    const struct consensus *consensus = evict->shard->consensus;
    const struct replica *replica = consensus_replica(consensus, evict->awaited.partition);
    uint64_t node = evict->pressed_by[evict->awaited.partition];
    struct raft_peer_view view;
    return node != 0 && evict->awaited.index <= replica->window_last &&
           raft_peer(replica->raft, node, &view) && view.match < evict->awaited.index;
}

void evict_press(struct evict *evict)
{
    if (is_in_vain(evict)) {
        evict->owed_bytes = 0;
        return;
    }
    evict->awaited = evict->newest;
    const struct keyspace *keyspace = &evict->shard->keyspace;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        bytes += evict->pressed_by[i] != 0 ? kv_stats(keyspace->partitions[i])->memory_bytes : 0;
    }
    evict->owed_bytes = (bytes << evict->pressure) / PRESSED_SHARE;
    if (bytes > 0 && evict->pressure < PRESSURE_MAX) {
        evict->pressure++;
    } else if (bytes == 0 && evict->pressure > 0) {
        evict->pressure--;
    }
}

bool evict_is_full(const struct evict *evict)
{
    uint64_t used = evict->limit != 0 ? in_use(evict) : 0;
    if (used <= evict->limit) {
        return false;
    }
    struct kv_stats held = keyspace_stats(&evict->shard->keyspace);
    bool has_nothing = (evict->how.only_volatile ? held.volatile_keys : held.keys) == 0;
    return has_nothing || used > evict->limit + allowance(evict);
}
