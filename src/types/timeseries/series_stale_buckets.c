/*
 * series_stale_buckets.c — see series_stale_buckets.h.
 */
#include "types/timeseries/series_stale_buckets.h"

#include "base/wire_reader.h"

void series_stale_free(struct series_stale *stale)
{
    if (!series_stale_is_unused(stale)) {
        tree_free(&stale->heap, &stale->sources);
        tree_free(&stale->heap, &stale->buckets);
        while (tree_reclaim(&stale->heap, UINT32_MAX)) {
        }
        *stale = (struct series_stale){ 0 };
    }
}

bool series_stale_find(struct series_stale *stale, struct slice key,
                       struct series_stale_source *out)
{
    struct tree_item row;
    if (series_stale_is_unused(stale) || !tree_find(&stale->sources, 0, key, &row)) {
        return false;
    }
    *out = (struct series_stale_source){ stale, load_u32(row.value.data) };
    return true;
}

struct series_stale_source series_stale_enter(struct series_stale *stale, struct slice key)
{
    struct series_stale_source source;
    if (series_stale_find(stale, key, &source)) {
        return source;
    }
    stale->heap.memory_bytes = &stale->heap_bytes;
    stale->sources.kind = stale->buckets.kind = TREE_SORTED;
    uint32_t number = (uint32_t)tree_count(&stale->sources);
    (void)tree_put(&stale->heap, &stale->sources,
                   &(struct tree_item){ 0, key, slice_make(&number, sizeof(number)) });
    return (struct series_stale_source){ stale, number };
}

bool series_stale_key_at(const struct series_stale *stale, uint64_t rank, struct slice *out_key)
{
    struct tree_item row;
    if (series_stale_is_unused(stale) || !tree_at(&stale->sources, rank, &row)) {
        return false;
    }
    *out_key = row.key;
    return true;
}

static uint64_t order_of(struct series_stale_source source, uint32_t position)
{
    return (uint64_t)source.number << 32 | position;
}

/* Keys are compared by their bytes, so a start is stored with its highest byte first. */
static uint64_t swapped(uint64_t start)
{
    return __builtin_bswap64(start);
}

void series_stale_add(struct series_stale_source source, uint32_t position, uint64_t start,
                      size_t cost)
{
    struct series_stale *stale = source.all;
    uint64_t key = swapped(start);
    struct tree_item row = { order_of(source, position), slice_make(&key, sizeof(key)),
                             slice_from("") };
    stale->cost += tree_put(&stale->heap, &stale->buckets, &row) ? cost : 0;
}

bool series_stale_first(struct series_stale_source source, uint32_t position, uint64_t *out_start)
{
    const struct tree *buckets = &source.all->buckets;
    uint64_t order = order_of(source, position);
    struct tree_item row;
    if (!tree_at(buckets, tree_rank(buckets, order, slice_from("")), &row) || row.order != order) {
        return false;
    }
    *out_start = swapped(load_u64(row.key.data));
    return true;
}

void series_stale_remove(struct series_stale_source source, uint32_t position, uint64_t start)
{
    uint64_t key = swapped(start);
    (void)tree_delete(&source.all->heap, &source.all->buckets, order_of(source, position),
                      slice_make(&key, sizeof(key)));
}
