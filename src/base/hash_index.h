/*
 * hash_index.h — a chained hash table of nodes that stand inside of what they index.
 *
 * The index knows only hashes.  Its user walks a chain and compares the keys.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct hash_node {
    struct hash_node *next;
    uint64_t hash;
};

/* A zeroed index is empty.  It owns its buckets, but not the nodes. */
struct hash_index {
    struct hash_node **buckets;
    size_t capacity, count;
};

void hash_index_deinit(struct hash_index *index);
/* The node's hash has to be set. */
void hash_index_add(struct hash_index *index, struct hash_node *node);
void hash_index_remove(struct hash_index *index, struct hash_node *node);

/* Returns the first node of the chain that holds all nodes with this hash, among others. */
static inline struct hash_node *hash_index_chain(const struct hash_index *index, uint64_t hash)
{
    return index->count > 0 ? index->buckets[hash & (index->capacity - 1)] : NULL;
}
