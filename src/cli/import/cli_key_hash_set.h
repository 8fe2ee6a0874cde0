/*
 * cli_key_hash_set.h — a compact set of keys that stores only a 64-bit hash of each, in 11 to 22
 * bytes per key.  A key_list also stores the keys' names.  Both are empty when zeroed.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

struct key_set {
    /* The hash table, owned by this struct.  A slot that holds 0 is free. */
    uint64_t *slots;
    size_t capacity, count;
};

/* Returns the hash by which the set identifies a key.  It is never 0. */
uint64_t key_set_hash(uint32_t database, struct slice key);
/* Adds a key to the set.  Returns false if it was already there. */
bool key_set_add(struct key_set *set, uint32_t database, struct slice key);
bool key_set_has(const struct key_set *set, uint32_t database, struct slice key);
void key_set_remove(struct key_set *set, uint32_t database, struct slice key);
/* Frees the set's memory, and leaves it empty and usable. */
void key_set_free(struct key_set *set);

/* A list of distinct key names of one database. */
struct key_list {
    /* The key names, as a list for rdb_texts_next.  It may still contain keys that have been
     * removed from `set`. */
    struct buffer keys;
    struct key_set set;
    size_t removed;
};

void key_list_add(struct key_list *list, struct slice key);
void key_list_remove(struct key_list *list, struct slice key);
/* Moves all keys of `from` to `to`, leaving `from` empty. */
void key_list_move(struct key_list *to, struct key_list *from);
/* Iterates over the list's keys; `rest` must start as list->keys.  A key that was removed and added
 * again may be returned twice. */
bool key_list_next(const struct key_list *list, struct slice *rest, struct slice *out);
void key_list_free(struct key_list *list);

/* A list of keys for each database up to the highest that was used. */
struct key_lists {
    /* An owned array, indexed by the database. */
    struct key_list *at;
    uint32_t count;
};

void key_lists_add(struct key_lists *lists, uint32_t database, struct slice key);
void key_lists_free(struct key_lists *lists);
