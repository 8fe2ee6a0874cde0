/*
 * items_fill.h — a command stores its result as a new collection (SINTERSTORE, ZRANGESTORE).
 *
 * The items differ, so none is searched for, and many are put at once (items_bulk.h).  The value is
 * the one that putting them one by one gives.
 */
#pragma once

#include "db/db.h"
#include "storage/values/items_bulk.h"

struct items_fill {
    struct command_ctx *ctx;
    struct items *items;
    struct items_bulk bulk;
    bool is_bulk_over; /* the rest is put one by one */
};

/* Opens `items` as db_items_new does, for `count` items. */
struct items_fill items_fill_begin(struct command_ctx *ctx, struct slice key, enum kv_type type,
                                   uint64_t count, struct items *items);
/* Those of a sorted set come in order.  False: there is no room for more, and the request is
 * refused (db/room.h). */
MUST_USE bool items_fill_add(struct items_fill *fill, struct item item);
/* After that the collection can be used, and db_items_end must follow. */
void items_fill_end(struct items_fill *fill);
