/*
 * kv_flush.c — see kv_flush.h.
 */
#include "storage/kv/kv_flush.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/compare.h"
#include "storage/kv/kv_database_tables.h"

/* The number of entries from which a flush estimates the size of all. */
enum { SAMPLE_KEYS = 32 };

/* A flush of one database whose entries are not all swept. */
struct flush {
    uint32_t database;
    /* The owned table that has exactly the remaining entries, or NULL if they have to be searched
     * for in the primary table. */
    struct kv_table *table;
    /* The value of kv->changes from which on the entries were flushed. */
    uint64_t changes;
    /* The hash at which the sweep goes on. */
    uint64_t from;
    /* The number of remaining entries, which is never 0. */
    uint64_t keys;
    /* The mean sizes of a sample of the entries. */
    uint64_t key_bytes, value_bytes, data_bytes;
};

struct kv_flushes {
    /* The owned array of flushes, the oldest first.  It is never empty. */
    struct flush *items;
    uint32_t count, capacity;
    /* The databases that may have flushed entries.  None of them is the main one. */
    struct database_set databases;
};

bool kv_has_flushed(const struct kv *kv)
{
    return kv->table.has_flushed;
}

bool kv_entry_is_flushed(const struct kv *kv, const struct kv_entry *entry, uint64_t hash)
{
    struct slice key = kv_entry_key_slice(entry);
    uint32_t database = database_of(key);
    if (database == DATABASE_CATALOG ||
        !database_set_has(&kv->databases->flushes->databases, database)) {
        return false;
    }
    const struct kv_table *own = kv_database_table(kv, database);
    return own == &kv->table || kv_table_find(own, key, hash).bucket == NULL;
}

uint32_t kv_live_range(struct kv_walk *walk, const struct kv *kv, uint64_t low, uint64_t high)
{
    kv_walk_begin(walk, &kv->table, low);
    uint32_t count = kv_walk_range(walk, low, high);
    if (UNLIKELY(kv->table.has_flushed)) {
        walk->count = 0;
        for (uint32_t i = 0; i < count; i++) {
            if (kv_is_live(kv, walk->items[i].entry, walk->items[i].hash)) {
                walk->items[walk->count++] = walk->items[i];
            }
        }
    }
    return walk->count;
}

struct kv_stats kv_live_stats(const struct kv *kv)
{
    struct kv_stats stats = kv->stats;
    for (uint32_t i = 0; kv->table.has_flushed && i < kv->databases->flushes->count; i++) {
        const struct flush *flush = &kv->databases->flushes->items[i];
        stats.key_bytes -= min_u64(stats.key_bytes, flush->keys * flush->key_bytes);
        stats.value_bytes -=
            min_u64(stats.value_bytes - stats.answer_bytes, flush->keys * flush->value_bytes);
        stats.data_bytes -= min_u64(stats.data_bytes, flush->keys * flush->data_bytes);
    }
    return stats;
}

/* ── flushing ────────────────────────────────────────────────────────────────────────────────── */

static void sizes_sample(const struct kv *kv, struct flush *flush)
{
    struct kv_walk walk;
    uint64_t count = 0, wanted = min_u64(flush->keys, SAMPLE_KEYS);
    kv_walk_begin(&walk, kv_database_table(kv, flush->database), 0);
    for (; count < wanted && kv_walk_peek(&walk) != NULL; kv_walk_advance(&walk)) {
        const struct kv_entry *entry = kv_walk_peek(&walk)->entry;
        if (database_of(kv_entry_key_slice(entry)) == flush->database) {
            flush->key_bytes += kv_entry_key_slice(entry).size;
            flush->value_bytes += kv_entry_value_size(entry);
            flush->data_bytes += kv_entry_data_bytes(entry);
            count++;
        }
    }
    kv_walk_end(&walk);
    flush->key_bytes /= wanted;
    flush->value_bytes /= wanted;
    flush->data_bytes /= wanted;
}

void kv_flush_begin(struct kv *kv, uint32_t database)
{
    struct flush flush = {
        .database = database,
        .changes = ++kv->changes,
        .keys = kv_database(kv, database).keys,
    };
    ASSERT(flush.keys > 0 && kv->databases != NULL && !kv_is_overlay(kv));
    sizes_sample(kv, &flush);
    kv_database_uncount(kv, database);
    flush.table = kv_database_table_take(kv, database);
    if (!kv->table.has_flushed) {
        kv->databases->flushes = mem_zalloc(sizeof(struct kv_flushes));
        kv->table.has_flushed = true;
    }
    struct kv_flushes *all = kv->databases->flushes;
    ARRAY_RESERVE(all->items, all->count, all->capacity, 1);
    all->items[all->count++] = flush;
    database_set_add(&all->databases, database);
}

void kv_flushes_forget(struct kv *kv)
{
    if (!kv->table.has_flushed) {
        return;
    }
    struct kv_flushes *all = kv->databases->flushes;
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->items[i].table != NULL) {
            kv_table_detach(kv, all->items[i].table);
        }
    }
    mem_free(all->items);
    mem_free(all);
    kv->databases->flushes = NULL;
    kv->table.has_flushed = false;
}

/* ── sweeping ────────────────────────────────────────────────────────────────────────────────── */

static void flush_end(struct kv *kv, struct flush *flush)
{
    struct kv_flushes *all = kv->databases->flushes;
    uint32_t database = flush->database;
    if (flush->table != NULL) {
        kv_table_destroy(kv, flush->table);
    }
    all->count -= 1;
    memmove(flush, flush + 1, (size_t)(all->items + all->count - flush) * sizeof(*flush));
    if (all->count == 0) {
        kv_flushes_forget(kv);
        kv_main_database_review(kv, database);
    }
}

/* Takes a flushed key out of the table of the flush that it belongs to, and returns that flush.
 * At most one flush has no table, because no database becomes the main one during a sweep. */
static struct flush *flush_leave(struct kv_flushes *all, struct slice key, uint64_t hash)
{
    struct flush *of_main = NULL;
    uint32_t database = database_of(key);
    for (struct flush *flush = all->items; flush < all->items + all->count; flush++) {
        if (flush->database != database) {
            continue;
        }
        if (flush->table == NULL) {
            of_main = flush;
            continue;
        }
        struct kv_place place = kv_table_find(flush->table, key, hash);
        if (place.bucket != NULL) {
            kv_table_remove(flush->table, place, hash);
            return flush;
        }
    }
    ASSERT(of_main != NULL);
    return of_main;
}

void kv_sweep_place(struct kv *kv, struct kv_place place, uint64_t hash)
{
    struct slice key = kv_entry_key_slice(kv_place_entry(place));
    struct flush *flush = flush_leave(kv->databases->flushes, key, hash);
    kv_remove_flushed(kv, place, hash, flush->changes);
    if (--flush->keys == 0) {
        flush_end(kv, flush);
    }
}

/* Sweeps for the oldest flush until it or the budget is at its end.  It never stops between equal
 * hashes, because the next call could not begin there. */
static void sweep_oldest(struct kv *kv, uint32_t *budget)
{
    struct flush *flush = &kv->databases->flushes->items[0];
    uint64_t changes = flush->changes;
    struct kv_walk walk;
    kv_walk_begin(&walk, flush->table != NULL ? flush->table : &kv->table, flush->from);
    for (; kv_is_sweeping(kv, changes); kv_walk_advance(&walk)) {
        const struct kv_walk_item *item = kv_walk_peek(&walk);
        ASSERT(item != NULL);
        bool is_over = *budget == 0 && item->hash != flush->from;
        flush->from = item->hash;
        if (is_over) {
            break;
        }
        *budget -= *budget > 0;
        if (kv_entry_is_flushed(kv, item->entry, item->hash)) {
            struct slice key = kv_entry_key_slice(item->entry);
            struct kv_place place = kv_table_find(&kv->table, key, item->hash);
            ASSERT(place.bucket != NULL);
            kv_sweep_place(kv, place, item->hash);
        }
    }
    kv_walk_end(&walk);
}

bool kv_is_sweeping(const struct kv *kv, uint64_t changes)
{
    return kv->table.has_flushed && kv->databases->flushes->items[0].changes <= changes;
}

bool kv_sweep_until(struct kv *kv, uint64_t changes, uint32_t *budget)
{
    while (*budget > 0 && kv_is_sweeping(kv, changes)) {
        sweep_oldest(kv, budget);
    }
    return !kv_is_sweeping(kv, changes);
}

bool kv_sweep(struct kv *kv, uint32_t *budget)
{
    return kv_sweep_until(kv, UINT64_MAX, budget);
}

void kv_sweep_all(struct kv *kv)
{
    while (!kv_sweep(kv, &(uint32_t){ UINT32_MAX })) {
    }
}
