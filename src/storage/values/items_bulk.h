/*
 * items_bulk.h — many items at once into a large collection that has few so far.
 *
 * They are collected, sorted, and become whole leaves.  The result is that of items_large_put for
 * each in turn, in a fraction of the time.  Not for streams, nor for fields that expire.
 */
#pragma once

#include "storage/values/items_large.h"

/* Zeroed: ready. */
struct items_bulk {
    struct items_large *large; /* NULL until something is added; not to be used until the end */
    struct buffer texts, rows;
};

/* Copies the item.  `large` is the same each time. */
void items_bulk_add(struct items_bulk *bulk, struct items_large *large, const struct item *item);
void items_bulk_end(struct items_bulk *bulk);
