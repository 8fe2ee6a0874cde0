/*
 * kv_database_tables.c — see kv_database_tables.h.
 */
#include "storage/kv/kv_database_tables.h"

#include "base/array.h"
#include "base/assert.h"

enum {
    /* The main database gets a secondary table when it has less than 1/MAIN_SHARE of the keys. */
    MAIN_SHARE = 4,
    /* The number of entries that are examined for that table whenever a key comes or goes. */
    FILL_STEP = 16,
};

/* The value of kv->main_database while every database has a complete secondary table. */
enum { NO_DATABASE = UINT16_MAX };
static_assert(DATABASE_CATALOG < UINT16_MAX, "kv->main_database holds every database");

struct secondary {
    uint32_t database;
    /* The database's table, which is owned. */
    struct kv_table *table;
};

struct kv_secondaries {
    /* The owned array of tables, sorted by database. */
    struct secondary *items;
    uint32_t count, capacity;
    /* The incomplete table of the main database, which is one of `items`, or NULL. */
    struct kv_table *filling;
    /* The hash from which on the primary table has yet to be examined for `filling`. */
    uint64_t fill_from;
};

/* ── the list of tables ──────────────────────────────────────────────────────────────────────── */

/* Returns the index at which the database's table is, or would have to be inserted. */
static uint32_t index_of(const struct kv_secondaries *all, uint32_t database)
{
    uint32_t low = 0;
    for (uint32_t high = all->count; low < high;) {
        uint32_t middle = (low + high) / 2;
        if (all->items[middle].database < database) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the database's secondary table, which may be incomplete, or NULL. */
static struct kv_table *table_find(const struct kv *kv, uint32_t database)
{
    const struct kv_secondaries *all = kv->secondaries;
    if (all == NULL || database == kv->main_database) {
        return all == NULL ? NULL : all->filling;
    }
    uint32_t at = index_of(all, database);
    return at < all->count && all->items[at].database == database ? all->items[at].table : NULL;
}

static size_t list_bytes(const struct kv_secondaries *all)
{
    return all == NULL ? 0 : sizeof(*all) + all->capacity * sizeof(*all->items);
}

static struct kv_table *table_add(struct kv *kv, uint32_t database)
{
    struct kv_table *table = mem_alloc(sizeof(*table));
    kv_table_init(table, kv->table.seed, &kv->stats.memory_bytes);
    table->is_secondary = true;
    kv->stats.memory_bytes -= list_bytes(kv->secondaries);
    if (kv->secondaries == NULL) {
        kv->secondaries = mem_zalloc(sizeof(*kv->secondaries));
    }
    struct kv_secondaries *all = kv->secondaries;
    ARRAY_RESERVE(all->items, all->count, all->capacity, 2);
    kv->stats.memory_bytes += list_bytes(all) + sizeof(*table);
    uint32_t at = index_of(all, database);
    memmove(&all->items[at + 1], &all->items[at], (all->count - at) * sizeof(*all->items));
    all->items[at] = (struct secondary){ database, table };
    all->count += 1;
    return table;
}

static void list_free(struct kv *kv)
{
    kv->stats.memory_bytes -= list_bytes(kv->secondaries);
    mem_free(kv->secondaries->items);
    mem_free(kv->secondaries);
    kv->secondaries = NULL;
}

/* Takes the database's table out of the list, which is freed with the last one. */
static struct kv_table *table_take(struct kv *kv, uint32_t database)
{
    struct kv_secondaries *all = kv->secondaries;
    uint32_t at = index_of(all, database);
    ASSERT(at < all->count && all->items[at].database == database);
    struct kv_table *table = all->items[at].table;
    all->count -= 1;
    memmove(&all->items[at], &all->items[at + 1], (all->count - at) * sizeof(*all->items));
    if (all->count == 0) {
        list_free(kv);
    }
    return table;
}

static void table_drop(struct kv *kv, uint32_t database)
{
    struct kv_table *table = table_take(kv, database);
    if (table->depth == 0) {
        kv_table_destroy(kv, table);
    } else {
        kv_table_detach(kv, table);
    }
}

/* ── the main database ───────────────────────────────────────────────────────────────────────── */

/* Adds the main database's keys among the next entries of the primary table to its own table.
 * Returns true if there are no further entries. */
static bool fill_step(struct kv *kv)
{
    struct kv_secondaries *all = kv->secondaries;
    struct kv_walk walk;
    kv_walk_begin(&walk, &kv->table, all->fill_from);
    const struct kv_walk_item *item = kv_walk_peek(&walk);
    /* A step never ends between equal hashes, because the next one could not begin there. */
    for (uint32_t seen = 0; item != NULL && (seen < FILL_STEP || item->hash == all->fill_from);
         seen++) {
        struct slice key = kv_entry_key_slice(item->entry);
        if (database_of(key) == kv->main_database &&
            kv_table_find(all->filling, key, item->hash).bucket == NULL) {
            kv_table_insert(all->filling, item->hash, item->entry);
        }
        all->fill_from = item->hash;
        kv_walk_advance(&walk);
        item = kv_walk_peek(&walk);
    }
    all->fill_from = item != NULL ? item->hash : 0;
    kv_walk_end(&walk);
    return item == NULL;
}

/* Begins or continues the main database's table if its share of all `keys` is too small.  Once the
 * table is complete, the partition has no main database. */
static void main_demote(struct kv *kv, uint64_t keys)
{
    struct kv_secondaries *all = kv->secondaries;
    uint32_t database = kv->main_database;
    uint64_t own = kv_database(kv, database).keys;
    if (all->filling == NULL && own * MAIN_SHARE < keys) {
        all->filling = table_add(kv, database);
        all->fill_from = 0;
    }
    if (all->filling != NULL && (all->filling->count == own || fill_step(kv))) {
        all->filling = NULL;
        kv->main_database = NO_DATABASE;
        if (own == 0) {
            table_drop(kv, database);
        }
    }
}

void kv_main_database_review(struct kv *kv, uint32_t changed)
{
    uint64_t keys = kv->stats.keys - kv_database(kv, DATABASE_CATALOG).keys;
    if (kv->secondaries != NULL && kv->main_database != NO_DATABASE) {
        main_demote(kv, keys);
    }
    if (kv->main_database != NO_DATABASE || kv->table.has_flushed) {
        return;
    }
    const struct kv_secondaries *all = kv->secondaries;
    if (all == NULL) {
        kv->main_database = 0;
        return;
    }
    uint32_t candidate = all->count == 1 ? all->items[0].database : changed;
    if (kv_database(kv, candidate).keys * 2 > keys) {
        table_drop(kv, candidate);
        kv->main_database = (uint16_t)candidate;
    }
}

/* ── entry points ────────────────────────────────────────────────────────────────────────────── */

const struct kv_table *kv_database_table(const struct kv *kv, uint32_t database)
{
    const struct kv_table *table = database == kv->main_database ? NULL : table_find(kv, database);
    return table != NULL ? table : &kv->table;
}

struct kv_secondary_place kv_secondary_find(const struct kv *kv, const struct kv_entry *entry,
                                            uint64_t hash)
{
    struct slice key = kv_entry_key_slice(entry);
    struct kv_secondary_place found = { .table = table_find(kv, database_of(key)) };
    if (found.table != NULL) {
        found.place = kv_table_find(found.table, key, hash);
        ASSERT(found.place.bucket != NULL || found.table == kv->secondaries->filling);
    }
    return found;
}

void kv_database_tables_add(struct kv *kv, struct kv_entry *entry, uint64_t hash)
{
    uint32_t database = database_of(kv_entry_key_slice(entry));
    if (database == DATABASE_CATALOG || kv_is_overlay(kv)) {
        return;
    }
    if (kv->secondaries == NULL && !kv->table.has_flushed &&
        kv_database(kv, kv->main_database).keys == 0) {
        kv->main_database = (uint16_t)database;
        return;
    }
    struct kv_table *table = table_find(kv, database);
    if (table == NULL && database != kv->main_database) {
        table = table_add(kv, database);
    }
    if (table != NULL) {
        kv_table_insert(table, hash, entry);
    }
    kv_main_database_review(kv, database);
}

void kv_database_tables_remove(struct kv *kv, const struct kv_entry *entry, uint64_t hash)
{
    uint32_t database = database_of(kv_entry_key_slice(entry));
    if (database == DATABASE_CATALOG) {
        return;
    }
    struct kv_secondary_place found = kv_secondary_find(kv, entry, hash);
    if (found.place.bucket != NULL) {
        kv_table_remove(found.table, found.place, hash);
        if (found.table->count == 0 && database != kv->main_database) {
            table_drop(kv, database);
        }
    }
    kv_main_database_review(kv, database);
}

struct kv_table *kv_database_table_take(struct kv *kv, uint32_t database)
{
    if (database != kv->main_database) {
        return table_take(kv, database);
    }
    if (table_find(kv, database) != NULL) {
        kv->secondaries->filling = NULL;
        table_drop(kv, database);
    }
    kv->main_database = NO_DATABASE;
    return NULL;
}

void kv_database_tables_clear(struct kv *kv)
{
    if (kv->secondaries != NULL) {
        /* Even the small tables are freed later, because a node may have a million of them. */
        for (uint32_t i = 0; i < kv->secondaries->count; i++) {
            kv_table_detach(kv, kv->secondaries->items[i].table);
        }
        list_free(kv);
    }
    kv->main_database = 0;
}
