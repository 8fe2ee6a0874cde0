/*
 * ranking.h — ids or vertices with their distances: a plain array, or a heap with the farthest on
 * top.
 */
#pragma once

#include "base/array.h"
#include "search/vector/vectors.h"

struct ranking {
    struct vectors_hit *items;
    uint32_t count, capacity;
    bool (*is_before)(void *context, uint32_t a, uint32_t b); /* as in struct vectors_query */
    void *context;
};

static inline bool ranking_is_before(const struct ranking *ranking, struct vectors_hit a,
                                     struct vectors_hit b)
{
    if (LIKELY(a.distance != b.distance)) {
        return a.distance < b.distance;
    }
    return ranking->is_before != NULL ? ranking->is_before(ranking->context, a.id, b.id)
                                      : a.id < b.id;
}

static inline void ranking_append(struct ranking *ranking, struct vectors_hit hit)
{
    ARRAY_RESERVE(ranking->items, ranking->count, ranking->capacity, 128);
    ranking->items[ranking->count++] = hit;
}

void ranking_push(struct ranking *heap, struct vectors_hit hit);
/* Pushes, and keeps only the nearest `limit`, which is at least 1. */
void ranking_offer(struct ranking *heap, struct vectors_hit hit, uint32_t limit);
struct vectors_hit ranking_pop(struct ranking *heap);
/* Turns the heap into an array, the nearest first.  False: cancelled. */
bool ranking_sort(struct ranking *heap, struct pace *pace);
void ranking_free(struct ranking *ranking);
