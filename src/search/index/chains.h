/*
 * chains.h — a hash table that grows and shrinks by one bucket at a time (linear hashing).
 *
 * Its links lie inside the items.  It has as many buckets as items, so an empty one owns nothing.
 */
#pragma once

#include "search/room.h"

struct chain_link {
    struct chain_link *next;
    uint32_t hash;
    uint32_t id; /* for the item's use; fills the padding */
};

/* Zeroed: empty. */
struct chains {
    struct room_array buckets;
};

/* The chain that has all items with this hash, among others. */
struct chain_link *chains_find(const struct chains *chains, uint32_t hash);
/* The pointer that leads to a link, for who moves its item. */
struct chain_link **chains_pointer_to(const struct chains *chains, const struct chain_link *link);
void chains_add(uint64_t *bytes, struct chains *chains, struct chain_link *link);
void chains_remove(uint64_t *bytes, struct chains *chains, struct chain_link *link);
