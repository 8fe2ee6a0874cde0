/*
 * node_index.h — from a node's number to its place in a list, in constant time.  All zero: empty.
 *
 * Nothing is removed: whoever changes the list makes the index anew.
 */
#pragma once

#include "base/assert.h"
#include "base/limits.h"

#include <stdint.h>

enum { NODE_INDEX_SLOTS = 512, NODE_INDEX_NONE = UINT16_MAX };

_Static_assert((int)NODE_INDEX_SLOTS > (int)NODES_KNOWN_MAX, "a search ends at a free slot");

struct node_index {
    uint64_t numbers[NODE_INDEX_SLOTS]; /* 0: free */
    uint16_t places[NODE_INDEX_SLOTS];
};

/* Numbers are hashes already. */
static inline uint32_t node_index_slot(const struct node_index *index, uint64_t number)
{
    uint32_t slot = number % NODE_INDEX_SLOTS;
    while (index->numbers[slot] != number && index->numbers[slot] != 0) {
        slot = (slot + 1) % NODE_INDEX_SLOTS;
    }
    return slot;
}

static inline uint32_t node_index_find(const struct node_index *index, uint64_t number)
{
    uint32_t slot = node_index_slot(index, number);
    return index->numbers[slot] != 0 ? index->places[slot] : NODE_INDEX_NONE;
}

/* For at most NODES_KNOWN_MAX numbers. */
static inline void node_index_put(struct node_index *index, uint64_t number, uint32_t place)
{
    ASSERT(place < NODES_KNOWN_MAX);
    uint32_t slot = node_index_slot(index, number);
    index->numbers[slot] = number;
    index->places[slot] = (uint16_t)place;
}
