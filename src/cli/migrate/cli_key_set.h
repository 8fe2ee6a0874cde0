/*
 * cli_key_set.h — which keys were seen, by a hash of 64 bits: 11 to 22 bytes a key.  Zeroed it is
 * empty.
 */
#pragma once

#include "base/slice.h"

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
/* It is empty then. */
void key_set_free(struct key_set *set);
