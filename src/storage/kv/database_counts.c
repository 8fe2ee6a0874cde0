/*
 * database_counts.c — see database_counts.h.
 */
#include "storage/kv/database_counts.h"

#include "base/array.h"

#include <string.h>

void database_counts_free(struct database_counts *counts)
{
    mem_free(counts->items);
    *counts = (struct database_counts){ 0 };
}

/* Returns the index of the first item whose database is not below this one.  It is at most as far
 * from the end as the numbers are apart, so a table with few gaps needs few steps. */
static uint32_t place_of(const struct database_counts *counts, uint32_t database)
{
    if (counts->count == 0 || counts->items[counts->count - 1].database < database) {
        return counts->count;
    }
    uint32_t last = counts->count - 1;
    uint32_t distance = counts->items[last].database - database;
    uint32_t low = distance < last ? last - distance : 0;
    uint32_t high = database < last ? database : last;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (counts->items[middle].database < database) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct kv_database database_counts_get(const struct database_counts *counts, uint32_t database)
{
    uint32_t at = place_of(counts, database);
    return at < counts->count && counts->items[at].database == database ? counts->items[at].sum
                                                                        : (struct kv_database){ 0 };
}

static void drop_empty_items(struct database_counts *counts)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < counts->count; i++) {
        if (counts->items[i].sum.keys > 0) {
            counts->items[kept++] = counts->items[i];
        }
    }
    counts->count = kept;
}

/* Empty items stay until their room is needed, so that a database whose only key comes and goes
 * does not move the others each time. */
struct kv_database *database_counts_at(struct database_counts *counts, uint32_t database)
{
    uint32_t at = place_of(counts, database);
    if (at < counts->count && counts->items[at].database == database) {
        return &counts->items[at].sum;
    }
    if (counts->count == counts->capacity) {
        drop_empty_items(counts);
        at = place_of(counts, database);
    }
    ARRAY_RESERVE(counts->items, counts->count, counts->capacity, 2);
    struct database_count *item = &counts->items[at];
    memmove(item + 1, item, (counts->count++ - at) * sizeof(*item));
    *item = (struct database_count){ .database = database };
    return &item->sum;
}

void database_counts_add_all(struct database_counts *sums, const struct database_counts *more)
{
    for (uint32_t i = 0; i < more->count; i++) {
        if (more->items[i].sum.keys > 0) {
            kv_database_add(database_counts_at(sums, more->items[i].database), more->items[i].sum);
        }
    }
}
