/*
 * cli_key_set.h — which keys were seen, by a hash of 64 bits: 11 to 22 bytes a key.  Zeroed it is
 * empty, and so is a list, which also has their names.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

struct key_set {
    uint64_t *slots; /* owned; 0: free */
    size_t capacity, count;
};

/* Never 0. */
uint64_t key_set_hash(uint32_t database, struct slice key);
/* False: it was there. */
bool key_set_add(struct key_set *set, uint32_t database, struct slice key);
bool key_set_has(const struct key_set *set, uint32_t database, struct slice key);
void key_set_remove(struct key_set *set, uint32_t database, struct slice key);
/* It is empty then. */
void key_set_free(struct key_set *set);

/* Keys of one database, each once. */
struct key_list {
    struct buffer keys; /* rdb_texts_next; it may also name keys that were removed */
    struct key_set set;
    size_t removed;
};

void key_list_add(struct key_list *list, struct slice key);
void key_list_remove(struct key_list *list, struct slice key);
/* Adds all of `from`, which is empty then. */
void key_list_move(struct key_list *to, struct key_list *from);
/* `rest` begins as list->keys.  A key that was removed and added again may come twice. */
bool key_list_next(const struct key_list *list, struct slice *rest, struct slice *out);
void key_list_free(struct key_list *list);
