/*
 * node_set.h — a bit set of nodes, each identified by its position in a list or table.  A zeroed
 * set is empty.
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>

enum { NODE_SET_WORDS = (NODES_KNOWN_MAX + 63) / 64, NODE_SET_END = NODE_SET_WORDS * 64 };

struct node_set {
    uint64_t words[NODE_SET_WORDS];
};

static inline bool node_set_has(const struct node_set *set, uint32_t place)
{
    return (set->words[place / 64] >> place % 64 & 1) != 0;
}

static inline void node_set_add(struct node_set *set, uint32_t place)
{
    set->words[place / 64] |= UINT64_C(1) << place % 64;
}

static inline void node_set_remove(struct node_set *set, uint32_t place)
{
    set->words[place / 64] &= ~(UINT64_C(1) << place % 64);
}

/* Returns the lowest member of the set that is >= `from`, or NODE_SET_END if there is none. */
static inline uint32_t node_set_next(const struct node_set *set, uint32_t from)
{
    for (; from < NODE_SET_END; from = (from / 64 + 1) * 64) {
        uint64_t left = set->words[from / 64] >> from % 64;
        if (left != 0) {
            return from + (uint32_t)__builtin_ctzll(left);
        }
    }
    return NODE_SET_END;
}

static inline bool node_set_is_empty(const struct node_set *set)
{
    return node_set_next(set, 0) == NODE_SET_END;
}

static inline uint32_t node_set_count(const struct node_set *set)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < NODE_SET_WORDS; i++) {
        count += (uint32_t)__builtin_popcountll(set->words[i]);
    }
    return count;
}

/* Iterates over the set in ascending order.  The loop's body may remove the current member. */
#define NODE_SET_EACH(place, set)                                                                  \
    for (uint32_t place = node_set_next(set, 0); (place) < NODE_SET_END;                           \
         (place) = node_set_next(set, (place) + 1))
