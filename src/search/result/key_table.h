/*
 * key_table.h — a hash table that only grows: the groups of a GROUPBY, or their distinct values.
 */
#pragma once

#include "search/result/work.h"

struct key_entry {
    struct key_entry *next; /* that was added before it */
    uint64_t hash;
    struct slice key;
    uint64_t value[]; /* zero at first */
};

/* Set the first two members, and zero the others. */
struct key_table {
    struct search_work *work;
    size_t value_bytes;
    struct key_entry *newest;
    struct key_entry **slots;
    size_t count, slot_count;
    size_t held_bytes;
    struct arena entries;
};

/* Finds the entry, or adds one with a copy of the key.  Entries never move. */
struct key_entry *key_table_put(struct key_table *table, struct slice key);
void key_table_free(struct key_table *table);
