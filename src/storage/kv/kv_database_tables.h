/*
 * kv_database_tables.h — secondary hash tables, which find the keys of one database without a walk
 * over those of the others.
 *
 * A partition's *primary* table has all entries, and serves every lookup.  Each database also has a
 * *secondary* table that points to its own entries, unless it is the partition's *main* database or
 * has no keys.  A database that is alone is the main one, whatever its number, and so needs no
 * further memory.  The catalog has no secondary table, and neither have overlays.
 *
 * The main database needs no table because it has a large share of the keys, so that a walk over
 * all of them costs only a few times as much as one over its own.  When its share falls below a
 * quarter, it gets a table too.  Each key that then comes or goes fills a little of that table, so
 * nothing pauses, and the table is complete before the share falls to a sixth.  The next database
 * to have more than half of the keys becomes the main one, and gives up its table.
 *
 * A flush takes a database's table away, and no database becomes the main one until the flushed
 * entries are swept (kv_flush.h).
 *
 * Which database is the main one depends on a replica's history, so no result may depend on it.
 * The tables are neither logged nor saved.
 */
#pragma once

#include "storage/kv/kv_internal.h"

/* Returns the smallest table that has all entries of the database.  It may have others too. */
const struct kv_table *kv_database_table(const struct kv *kv, uint32_t database);

/* These record that an entry has entered or left the primary table and the partition's counts.  The
 * entry must not have been freed yet. */
void kv_database_tables_add(struct kv *kv, struct kv_entry *entry, uint64_t hash);
void kv_database_tables_remove(struct kv *kv, const struct kv_entry *entry, uint64_t hash);
/* Leaves the database without a table, and ends its being the main one.  Returns the table that it
 * had, which the caller then owns, or NULL if it was the main database. */
struct kv_table *kv_database_table_take(struct kv *kv, uint32_t database);
/* Reconsiders which database is the main one, after keys of `changed` have come or gone. */
void kv_main_database_review(struct kv *kv, uint32_t changed);
/* Gives up all secondary tables.  kv_reclaim frees them. */
void kv_database_tables_clear(struct kv *kv);

/* An entry's place in a secondary table.  `place.bucket` is NULL if it has none. */
struct kv_secondary_place {
    struct kv_table *table;
    struct kv_place place;
};

struct kv_secondary_place kv_secondary_find(const struct kv *kv, const struct kv_entry *entry,
                                            uint64_t hash);

static inline void kv_secondary_replace(struct kv_secondary_place secondary, uint64_t hash,
                                        struct kv_entry *entry)
{
    if (secondary.place.bucket != NULL) {
        kv_table_replace(secondary.table, secondary.place, hash, entry);
    }
}

/* Puts another entry of the same key into a place of the primary table, and into the key's
 * secondary table.  The old entry must not have been freed yet. */
static inline void kv_tables_replace(struct kv *kv, struct kv_place place, uint64_t hash,
                                     struct kv_entry *entry)
{
    if (UNLIKELY(kv->secondaries != NULL)) {
        kv_secondary_replace(kv_secondary_find(kv, kv_place_entry(place), hash), hash, entry);
    }
    kv_table_replace(&kv->table, place, hash, entry);
}
