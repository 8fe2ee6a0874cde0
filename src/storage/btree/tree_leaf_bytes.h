/*
 * tree_leaf_bytes.h — where what stands in a leaf (tree_leaf.h), for those who read and write it.
 */
#pragma once

#include "base/endian.h"
#include "base/seal.h"
#include "storage/btree/tree_leaf.h"

enum { LEAF_ORDERS, LEAF_VALUE_SIZES, LEAF_KEY_SIZES, LEAF_COLUMNS }; /* as their bytes follow */

/* What an item takes in all columns together. */
static inline uint32_t leaf_widths(const uint8_t *widths)
{
    return (uint32_t)widths[LEAF_ORDERS] + widths[LEAF_VALUE_SIZES] + widths[LEAF_KEY_SIZES];
}

/* Where a column begins, from leaf->columns on. */
static inline size_t leaf_column(const struct tree_leaf *leaf, unsigned column)
{
    size_t before = 0;
    for (unsigned i = 0; i < column; i++) {
        before += leaf->node.widths[i];
    }
    return leaf->node.count * before;
}

static inline size_t leaf_used(const struct tree_leaf *leaf)
{
    return sizeof(*leaf) + (size_t)leaf->node.count * leaf_widths(leaf->node.widths) + leaf->bytes;
}

static inline uint64_t leaf_order(const struct tree_leaf *leaf, uint32_t at)
{
    return leaf->node.widths[LEAF_ORDERS] == 0 ? 0 : load_u64(leaf->columns + (size_t)at * 8);
}

/* Every item's size, when the column has no width. */
static inline uint32_t leaf_common_size(const struct tree_leaf *leaf, unsigned column)
{
    return column == LEAF_KEY_SIZES ? leaf->key_size : leaf->value_size;
}

static inline uint32_t leaf_size(const struct tree_leaf *leaf, unsigned column, uint32_t at)
{
    unsigned width = leaf->node.widths[column];
    if (width == 0) {
        return leaf_common_size(leaf, column);
    }
    const char *sizes = leaf->columns + leaf_column(leaf, column);
    return width == 1 ? (unsigned char)sizes[at] : load_u16(sizes + (size_t)at * 2);
}

static inline void leaf_set_size(struct tree_leaf *leaf, unsigned column, uint32_t at,
                                 uint32_t size)
{
    unsigned width = leaf->node.widths[column];
    char *sizes = leaf->columns + leaf_column(leaf, column);
    if (width == 1) {
        sizes[at] = (char)size;
    } else if (width == 2) {
        store_u16(sizes + (size_t)at * 2, (uint16_t)size);
    }
}

/* The items of offset >= `offset` end here, from the leaf on: the first one has the highest
 * address. */
static inline size_t leaf_data(const struct tree_leaf *leaf, uint32_t offset)
{
    return leaf->node.size - leaf->slack - offset;
}

/* What an item takes beside its columns. */
static inline uint32_t leaf_item_bytes(const struct tree_item *item)
{
    return (uint32_t)(item->key.size + item->value.size + TREE_SEAL_BYTES);
}

/* Free bytes between the columns and the items. */
static inline uint32_t leaf_below(const struct tree_leaf *leaf)
{
    return leaf->node.size - (uint32_t)leaf_used(leaf) - leaf->slack;
}

/* Whether the items before an offset can give way to another of this size, or those behind it. */
static inline bool leaf_side_has_room(const struct tree_leaf *leaf, bool is_front, uint32_t size)
{
    uint32_t widths = leaf_widths(leaf->node.widths);
    return is_front ? leaf->slack >= size && leaf_below(leaf) >= widths
                    : leaf_below(leaf) >= widths + size;
}

/* Which of them do: the fewer bytes, unless only the others have room.  At an end more items are
 * going to follow, so there it is worth making room. */
static inline bool leaf_front_gives_way(const struct tree_leaf *leaf, uint32_t offset,
                                        uint32_t size)
{
    bool is_front = offset < leaf->bytes - offset;
    bool stays = offset == 0 || offset == leaf->bytes || leaf_side_has_room(leaf, is_front, size) ||
                 !leaf_side_has_room(leaf, !is_front, size);
    return stays ? is_front : !is_front;
}

/* The slack that suits more items like the one of this size at this offset, of `bytes` without it:
 * all of the room at an end, else half. */
static inline uint32_t leaf_good_slack(const struct tree_leaf *leaf, uint32_t offset,
                                       uint32_t bytes, uint32_t size)
{
    uint32_t items = (leaf_below(leaf) + leaf->slack) / (size + leaf_widths(leaf->node.widths));
    bool is_front = offset < bytes - offset;
    return size * (offset == bytes ? 0 : offset == 0 ? items : (items + is_front) / 2);
}

/* Of an item whose key and value stand in a leaf, and are so long together. */
static inline char leaf_seal(uint64_t order, const char *key, size_t size)
{
    return (char)seal_8(seal_sum(order, slice_make(key, size)));
}

/* Writes an item into its place, which is free. */
static inline void leaf_write(struct tree_leaf *leaf, uint32_t at, uint32_t offset,
                              const struct tree_item *item)
{
    size_t size = item->key.size + item->value.size;
    char *key = (char *)leaf + leaf_data(leaf, offset) - leaf_item_bytes(item);
    slice_copy(key, item->key);
    slice_copy(key + item->key.size, item->value);
    if (leaf->node.widths[LEAF_ORDERS] != 0) {
        store_u64(leaf->columns + (size_t)at * 8, item->order);
    }
    key[size] = leaf_seal(leaf_order(leaf, at), key, size);
    leaf_set_size(leaf, LEAF_KEY_SIZES, at, (uint32_t)item->key.size);
    leaf_set_size(leaf, LEAF_VALUE_SIZES, at, (uint32_t)item->value.size);
}
