/*
 * node_index_map.h — a small hash table from a node's number to its position in a list of nodes.  A
 * zeroed table is empty.
 *
 * Entries cannot be removed: code that changes the list rebuilds the table.
 */
#pragma once

#include "base/assert.h"
#include "base/limits.h"

#include <stdint.h>

enum { NODE_INDEX_SLOTS = 512, NODE_INDEX_NONE = UINT16_MAX };

static_assert((int)NODE_INDEX_SLOTS > (int)NODES_KNOWN_MAX, "a search ends at a free slot");

struct node_index {
    /* The node number in each slot, or 0 if the slot is free. */
    uint64_t numbers[NODE_INDEX_SLOTS];
    uint16_t places[NODE_INDEX_SLOTS];
};

/* Returns the slot that holds the node number, or the free slot where it belongs.  Node numbers are
 * hashes already, so they are not hashed again. */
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

/* Records the position of a node.  The table holds at most NODES_KNOWN_MAX nodes. */
static inline void node_index_put(struct node_index *index, uint64_t number, uint32_t place)
{
    ASSERT(place < NODES_KNOWN_MAX);
    uint32_t slot = node_index_slot(index, number);
    index->numbers[slot] = number;
    index->places[slot] = (uint16_t)place;
}
