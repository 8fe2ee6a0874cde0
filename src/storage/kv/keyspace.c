/*
 * keyspace.c — making, freeing and summing up the partitions.
 */
#include "storage/kv/keyspace.h"

#include "base/assert.h"
#include "base/database_prefix.h"
#include "base/mem.h"
#include "storage/kv/key_access_count_batch.h"
#include "storage/kv/kv_flush.h"
#include "storage/kv/recent_key_removals.h"

void keyspace_init(struct keyspace *keyspace, uint32_t count, uint64_t hash_seed)
{
    ASSERT(count >= PARTITIONS_MIN && count <= PARTITIONS_MAX);
    ASSERT((count & (count - 1)) == 0);
    *keyspace = (struct keyspace){
        .count = count,
        .slot_shift = 14 - (uint32_t)__builtin_ctz(count),
        .hash_seed = hash_seed,
        .replaced_at = mem_zalloc(count * sizeof(uint64_t)),
        .cluster_version = VERSION_NEWEST,
        .databases = DATABASES_MIN,
        .encodings = { /* the defaults of Redis 7.2 */
            .hash_entries = 512,
            .hash_bytes = 64,
            .intset_entries = 512,
            .set_entries = 128,
            .set_bytes = 64,
            .zset_entries = 128,
            .zset_bytes = 64,
            .list_size = -2,
        },
    };
    for (uint32_t i = 0; i < count; i++) {
        keyspace->partitions[i] = kv_new(hash_seed);
    }
}

void keyspace_deinit(struct keyspace *keyspace)
{
    for (uint32_t i = 0; i < keyspace->count; i++) {
        kv_free(keyspace->partitions[i]);
    }
    keyspace->count = 0;
    mem_free(keyspace->replaced_at);
    keyspace->replaced_at = NULL;
    removals_free(keyspace);
    keyspace_collect_uses(keyspace, /* is_wanted= */ false);
}

void keyspace_set_families(struct keyspace *keyspace, const struct families *families)
{
    keyspace->families = families->count > 0 ? families : NULL;
}

struct slot_partitions keyspace_slot_partitions(const struct keyspace *keyspace, uint32_t slot)
{
    const struct families *families = keyspace->families;
    struct slot_partitions found = { .count = 1, .items = { slot >> keyspace->slot_shift } };
    for (uint32_t family = 0; families != NULL && family < families->count; family++) {
        uint32_t partition = (uint32_t)family_place(families, family, slot) >> keyspace->slot_shift;
        bool is_new = true;
        for (uint32_t i = 0; i < found.count; i++) {
            is_new &= found.items[i] != partition;
        }
        if (is_new) {
            found.items[found.count++] = partition;
        }
    }
    return found;
}

void keyspace_count_uses(struct keyspace *keyspace, bool is_lru, bool is_lfu)
{
    keyspace->counts_uses = is_lru || is_lfu;
    keyspace->is_lfu = is_lfu;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        kv_set_lru(keyspace->partitions[i], is_lru);
    }
}

void keyspace_collect_uses(struct keyspace *keyspace, bool is_wanted)
{
    if (is_wanted != (keyspace->uses != NULL)) {
        mem_free(keyspace->uses);
        keyspace->uses = is_wanted ? mem_zalloc(sizeof(*keyspace->uses)) : NULL;
    }
}

uint64_t keyspace_applied(const struct keyspace *keyspace, uint32_t partition)
{
    const struct key_changes *changes = &keyspace->changes;
    if (changes->kv != NULL && changes->partition == partition) {
        return changes->version - 1;
    }
    return keyspace->applied.index(keyspace->applied.context, partition);
}

void keyspace_note_prepared(struct keyspace *keyspace, uint32_t partition)
{
    const struct kv *kv = keyspace->partitions[partition];
    if (!keyspace->may_have_prepared && kv_database(kv, DATABASE_CATALOG).keys > 0) {
        char room[CATALOG_KEY_BYTES];
        struct slice key = database_transactions_key(room);
        keyspace->may_have_prepared = kv_peek(kv, key, kv_hash(kv, key)) != NULL;
    }
}

void keyspace_report_replaced(struct keyspace *keyspace, uint32_t partition)
{
    keyspace->replaced_at[partition] = ++keyspace->replacements;
    kv_set_lru(keyspace->partitions[partition], keyspace->counts_uses && !keyspace->is_lfu);
    keyspace_note_prepared(keyspace, partition);
    struct key_change change = {
        .kind = CHANGE_REPLACED,
        .partition = partition,
        .database = CHANGE_ALL_DATABASES,
    };
    changes_report(&keyspace->changes, &change, /* is_hidden= */ false);
}

struct kv_stats keyspace_stats(const struct keyspace *keyspace)
{
    struct kv_stats sum = { 0 };
    for (uint32_t i = 0; i < keyspace->count; i++) {
        const struct kv_stats *one = kv_stats(keyspace->partitions[i]);
        struct kv_stats live;
        if (UNLIKELY(kv_has_flushed(keyspace->partitions[i]))) {
            live = kv_live_stats(keyspace->partitions[i]);
            one = &live;
        }
        struct kv_database hidden = kv_database(keyspace->partitions[i], DATABASE_CATALOG);
        sum.keys += one->keys - hidden.keys;
        sum.volatile_keys += one->volatile_keys - hidden.volatile_keys;
        sum.expire_ms_sum += one->expire_ms_sum - hidden.expire_ms_sum;
        sum.key_bytes += one->key_bytes;
        sum.value_bytes += one->value_bytes;
        sum.memory_bytes += one->memory_bytes;
        sum.data_bytes += one->data_bytes;
        sum.answer_bytes += one->answer_bytes;
        sum.long_strings += one->long_strings;
        sum.large_collections += one->large_collections;
        sum.expired += one->expired;
    }
    return sum;
}

struct kv_database keyspace_database(const struct keyspace *keyspace, uint32_t database)
{
    struct kv_database sum = { 0 };
    for (uint32_t i = 0; i < keyspace->count; i++) {
        kv_database_add(&sum, kv_database(keyspace->partitions[i], database));
    }
    return sum;
}
