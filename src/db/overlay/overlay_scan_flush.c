/*
 * overlay_scan_flush.c — operations on all keys of a partition in an overlay (overlay.h): counting,
 * scanning, and emptying and swapping databases.
 */
#include "db/overlay/overlay.h"

#include "base/array.h"
#include "db/overlay/remote_key_hooks.h"
#include "db/request_memory_limit.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_random_key.h"

enum {
    WALK_STEP = 256,
    /* The number of attempts to pick a random stored key that has no uncommitted write in the
     * overlay, before scanning instead. */
    RANDOM_TRIES = 32,
};

/* ── counting and scanning ───────────────────────────────────────────────────────────────────── */

static bool reach_all_of(struct effects *effects, uint32_t partition)
{
    effects->has_seen_all = true;
    if (UNLIKELY(remote_shares_table(effects))) {
        /* A cross-group transaction's coordinator keeps the keys fetched from all partitions in one
         * table, so the request has to run again with a table for each partition. */
        (void)remote_need_partition(effects, partition, /* database= */ 0,
                                    /* needs_names= */ false);
        return false;
    }
    return effects_reach(effects, partition, /* key= */ NULL, /* may_change= */ true);
}

static uint64_t own_count(const struct layer *layer, uint32_t database)
{
    return layer->kv == NULL ? 0 : kv_database(layer->kv, database).keys;
}

uint64_t effects_count(struct effects *effects, uint32_t partition, uint32_t database)
{
    if (!reach_all_of(effects, partition)) {
        return 0;
    }
    uint64_t stored = kv_database(effects->keyspace->partitions[partition], database).keys +
                      remote_need_partition(effects, partition, database, /* needs_names= */ false);
    const struct layer *layer = layer_look(effects, partition);
    if (layer == NULL) {
        return stored;
    }
    uint64_t hidden =
        database == 0 ? layer->hidden_in_first : database_counts_get(&layer->hidden, database).keys;
    return own_count(layer, database) + (layer_is_cleared(layer, database) ? 0 : stored - hidden);
}

/* Returns true if uncommitted writes (the overlay) hide this stored entry, because they have
 * changed its key or emptied its database. */
static bool is_hidden(const struct effects *effects, const struct layer *layer,
                      const struct kv_entry *entry)
{
    struct slice key = kv_entry_key(entry);
    return layer_is_cleared(layer, database_of(key)) ||
           write_entry_find(effects->overlay, key, keyspace_hash(effects->keyspace, key)) != NULL;
}

/* Scans both the uncommitted writes (overlay) and the stored keys, and returns the keys only up to
 * the smaller of the two scan positions reached. */
uint32_t effects_scan(struct effects *effects, uint32_t partition, uint32_t database,
                      uint64_t *position, uint32_t count, const struct kv_entry **out,
                      uint32_t out_max)
{
    if (!reach_all_of(effects, partition)) {
        *position = 0;
        return 0;
    }
    (void)remote_need_partition(effects, partition, database, /* needs_names= */ true);
    const struct kv *kv = effects->keyspace->partitions[partition];
    const struct layer *layer = layer_look(effects, partition);
    if (layer == NULL) {
        return kv_scan_database(kv, database, position, count, out, out_max);
    }
    uint64_t own_end = layer->kv == NULL ? 0 : *position;
    uint32_t own = layer->kv == NULL
                       ? 0
                       : kv_scan_database(layer->kv, database, &own_end, count, out, out_max / 2);
    uint32_t all = own + kv_scan_database(kv, database, position, count, out + own, out_max / 2);
    /* Position 0 means the end of a table, so subtracting 1 makes it compare as the largest
     * position. */
    *position = own_end - 1 < *position - 1 ? own_end : *position;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < all; i++) {
        if (kv_hash(kv, kv_entry_key(out[i])) <= *position - 1 &&
            (i < own || !is_hidden(effects, layer, out[i]))) {
            out[kept++] = out[i];
        }
    }
    return kept;
}

/* The callback of walk_live, which visits the unexpired keys of a database.  Returning false
 * stops the walk. */
typedef bool visit_fn(void *context, const struct kv_entry *entry);
static void walk_live(struct effects *effects, uint32_t partition, uint32_t database,
                      uint64_t now_ms, visit_fn *fn, void *context)
{
    const struct kv_entry *entries[2 * (WALK_STEP + KV_SCAN_SLACK)];
    uint64_t position = 0;
    do {
        uint32_t count = effects_scan(effects, partition, database, &position, WALK_STEP, entries,
                                      ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            if (database_of(kv_entry_key(entries[i])) == database &&
                !kv_entry_is_gone(entries[i], now_ms) && !fn(context, entries[i])) {
                return;
            }
        }
    } while (position != 0);
}

struct drawing {
    struct prng *prng;
    uint64_t seen;
    const struct kv_entry *drawn;
};

static bool draw(void *context, const struct kv_entry *entry)
{
    struct drawing *drawing = context;
    drawing->drawn = prng_below(drawing->prng, ++drawing->seen) == 0 ? entry : drawing->drawn;
    return drawing->seen < WALK_STEP;
}

const struct kv_entry *effects_random(struct effects *effects, uint32_t partition,
                                      struct prng *prng, uint32_t database, uint64_t now_ms)
{
    uint64_t count = effects_count(effects, partition, database);
    (void)remote_need_partition(effects, partition, database, /* needs_names= */ count > 0);
    const struct kv *kv = effects->keyspace->partitions[partition];
    const struct layer *layer = layer_look(effects, partition);
    if (count == 0 || layer == NULL) {
        return count == 0 ? NULL : kv_random(kv, prng, database, now_ms);
    }
    bool is_own = prng_below(prng, count) < own_count(layer, database);
    for (uint32_t i = 0; i < RANDOM_TRIES; i++) {
        const struct kv_entry *entry = kv_random(is_own ? layer->kv : kv, prng, database, now_ms);
        if (entry == NULL) {
            break;
        }
        if (is_own || !is_hidden(effects, layer, entry)) {
            return entry;
        }
    }
    struct drawing drawing = { .prng = prng };
    walk_live(effects, partition, database, now_ms, draw, &drawing);
    return drawing.drawn;
}

/* ── changing ────────────────────────────────────────────────────────────────────────────────── */

static void clear(struct effects *effects, uint32_t partition, const struct database_set *databases)
{
    if (!reach_all_of(effects, partition)) {
        return;
    }
    (void)remote_need_partition(effects, partition, /* database= */ 0, /* needs_names= */ false);
    struct layer *layer = layer_use(effects, partition);
    struct overlay *overlay = effects->overlay;
    if (layer->cleared == NULL) {
        layer->cleared = arena_alloc(&overlay->arena, sizeof(*layer->cleared));
        database_set_clear(layer->cleared);
    }
    database_set_add_all(layer->cleared, databases);
    if (kv_has_keys_in(effects->keyspace->partitions[partition], databases)) {
        /* Sizes are not tracked for each database, so all data of the partition is counted as
         * removed. */
        layer_count_gone(effects, partition, UINT64_MAX);
    }
    for (struct write_entry *write_entry = write_entry_at(overlay, layer->first);
         write_entry != NULL; write_entry = write_entry_at(overlay, write_entry->next)) {
        if (database_set_has(databases, database_of(write_entry->key))) {
            write_entry_delete(overlay, write_entry);
            write_entry->writer = (struct writer){ 0 };
        }
    }
}

void effects_clear(struct effects *effects, uint32_t partition)
{
    struct database_set all;
    database_set_fill(&all);
    clear(effects, partition, &all);
}

void effects_clear_database(struct effects *effects, uint32_t database)
{
    struct database_set only = { 0 };
    database_set_add(&only, database);
    for (uint32_t partition = 0; partition < effects->keyspace->count; partition++) {
        clear(effects, partition, &only);
    }
}

/* The keys of one partition during SWAPDB, after they have left one database and before they enter
 * the other. */
struct swapping {
    struct effects *effects;
    uint32_t partition;
    struct swapped {
        /* The key's entry, owned by this struct. */
        struct kv_entry *entry;
        const struct kv_entry *origin;
    } *keys;
    size_t count, capacity;
    /* The memory that the collected keys take, not counting the large values that they share with
     * the keyspace. */
    uint64_t bytes;
};

static bool swap_take(void *context, const struct kv_entry *entry)
{
    struct swapping *swapping = context;
    ARRAY_RESERVE(swapping->keys, swapping->count, swapping->capacity, WALK_STEP);
    struct slice key = kv_entry_key(entry);
    struct effects_key place = { key, keyspace_hash(swapping->effects->keyspace, key),
                                 swapping->partition };
    if (kv_entry_is_stub(entry)) {
        entry = effects_find(swapping->effects, place, /* now_ms= */ 0);
    }
    if (entry != NULL && remote_need_key(swapping->effects, place) && kv_entry_check(entry)) {
        bool is_shared = (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0;
        swapping->bytes += sizeof(struct swapped) + (is_shared ? key.size : kv_entry_memory(entry));
        swapping->keys[swapping->count++] = (struct swapped){
            .entry = kv_entry_share(entry),
            .origin = overlay_origin(swapping->effects, swapping->partition, entry),
        };
    }
    const struct overlay *overlay = swapping->effects->overlay;
    uint64_t copied_bytes = swapping->bytes + (overlay != NULL ? overlay_held_bytes(overlay) : 0);
    if (room_exceeds_tier(swapping->effects->keyspace, copied_bytes)) {
        overlay_refuse_for_room(swapping->effects);
    }
    return effects_have_room(swapping->effects, swapping->bytes);
}

void effects_swap_databases(struct effects *effects, uint32_t one, uint32_t other, uint64_t now_ms)
{
    struct database_set both = { 0 };
    database_set_add(&both, one);
    database_set_add(&both, other);
    struct swapping swapping = { .effects = effects };
    char *room = mem_alloc(KEY_FORM_BYTES_MAX);
    for (uint32_t p = 0; p < effects->keyspace->count && !effects->is_too_large; p++) {
        uint64_t keys = effects_count(effects, p, one) + effects_count(effects, p, other);
        /* A partition whose stored keys are all hidden by uncommitted writes is cleared too,
         * because clearing a database must hold for all partitions. */
        const struct layer *layer = layer_look(effects, p);
        if (keys == 0 && (layer == NULL || layer->first == 0)) {
            continue;
        }
        swapping.partition = p;
        swapping.count = swapping.bytes = 0;
        walk_live(effects, p, one, now_ms, swap_take, &swapping);
        walk_live(effects, p, other, now_ms, swap_take, &swapping);
        clear(effects, p, &both);
        for (size_t i = 0; i < swapping.count; i++) {
            struct kv_entry *entry = swapping.keys[i].entry;
            struct slice from = kv_entry_key(entry);
            struct slice to =
                database_key(room, database_of(from) == one ? other : one, database_bare(from));
            struct effects_key key = { to, keyspace_hash(effects->keyspace, to), p };
            overlay_put_copy(effects, key, entry, swapping.keys[i].origin, kv_entry_expiry(entry));
            kv_entry_free(entry);
        }
    }
    mem_free(room);
    mem_free(swapping.keys);
}
