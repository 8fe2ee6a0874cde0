/*
 * hash_index.c — see hash_index.h.
 */
#include "base/hash_index.h"

#include "base/mem.h"

enum { BUCKETS_MIN = 16 };

static struct hash_node **bucket_of(const struct hash_index *index, uint64_t hash)
{
    return &index->buckets[hash & (index->capacity - 1)];
}

static void node_link(struct hash_index *index, struct hash_node *node)
{
    struct hash_node **bucket = bucket_of(index, node->hash);
    node->next = *bucket;
    *bucket = node;
}

static void resize(struct hash_index *index, size_t capacity)
{
    struct hash_index old = *index;
    index->buckets = mem_zalloc(capacity * sizeof(struct hash_node *));
    index->capacity = capacity;
    for (size_t i = 0; i < old.capacity; i++) {
        for (struct hash_node *node = old.buckets[i], *next = NULL; node != NULL; node = next) {
            next = node->next;
            node_link(index, node);
        }
    }
    mem_free((void *)old.buckets);
}

void hash_index_deinit(struct hash_index *index)
{
    mem_free((void *)index->buckets);
    *index = (struct hash_index){ 0 };
}

void hash_index_add(struct hash_index *index, struct hash_node *node)
{
    if (++index->count > index->capacity) {
        resize(index, index->capacity > 0 ? 2 * index->capacity : BUCKETS_MIN);
    }
    node_link(index, node);
}

void hash_index_remove(struct hash_index *index, struct hash_node *node)
{
    struct hash_node **at = bucket_of(index, node->hash);
    while (*at != node) {
        at = &(*at)->next;
    }
    *at = node->next;
    if (--index->count < index->capacity / 8 && index->capacity > BUCKETS_MIN) {
        resize(index, index->capacity / 2);
    }
}
