/*
 * items_fill_result.h — builds the new collection in which a command such as SINTERSTORE or
 * ZRANGESTORE stores its result.
 *
 * The items are known to be distinct, so they are inserted in bulk without lookups
 * (items_bulk_load.h).  The result is the same as that of inserting them one by one.
 */
#pragma once

#include "db/db.h"
#include "storage/values/items_bulk_load.h"

struct items_fill {
    struct command_ctx *ctx;
    struct items *items;
    struct items_bulk bulk;
    /* True once the bulk loader's size limit is reached, after which items are inserted one by
     * one. */
    bool is_bulk_over;
};

/* Opens `items` as a new collection at `key`, as db_items_new does, and prepares it for `count`
 * items. */
struct items_fill items_fill_begin(struct command_ctx *ctx, struct slice key, enum kv_type type,
                                   uint64_t count, struct items *items);
/* Adds an item to the new collection.  The items of a sorted set must be added in order.  Returns
 * false if memory has run out, which refuses the request (db/request_memory_limit.h). */
[[nodiscard]] bool items_fill_add(struct items_fill *fill, struct item item);
/* Finishes adding items, so that the collection can be used.  The caller must then call
 * db_items_end. */
void items_fill_end(struct items_fill *fill);
