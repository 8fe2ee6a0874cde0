/*
 * database_counts.h — counts of keys by database, which take no memory for unused databases.
 */
#pragma once

#include <stdint.h>

/* The counts of one database (base/database_prefix.h). */
struct kv_database {
    uint64_t keys, volatile_keys;
    unsigned __int128 expire_ms_sum;
};

struct database_count {
    struct kv_database sum;
    uint32_t database;
};

/* A table that is empty when zeroed. */
struct database_counts {
    /* An owned array in ascending order of the database.  An item may have no keys any more. */
    struct database_count *items;
    uint32_t count, capacity;
};

static inline void kv_database_add(struct kv_database *sum, struct kv_database more)
{
    sum->keys += more.keys;
    sum->volatile_keys += more.volatile_keys;
    sum->expire_ms_sum += more.expire_ms_sum;
}

/* Frees the table's memory, and leaves it empty and usable. */
void database_counts_free(struct database_counts *counts);
struct kv_database database_counts_get(const struct database_counts *counts, uint32_t database);
/* Returns the database's counts for a change.  The pointer is valid until the next call. */
struct kv_database *database_counts_at(struct database_counts *counts, uint32_t database);
/* Adds the counts of each database in `more` to `sums`. */
void database_counts_add_all(struct database_counts *sums, const struct database_counts *more);
