/*
 * tree_leaf.h — a leaf of a tree: items packed one after the other.
 *
 *      columns, an entry an item:               free    items, the last one first     slack
 *      orders    value sizes    key sizes  -->      <-- key value seal | key value seal
 *
 *   orders       u64, TREE_SORTED only
 *   sizes        no column at all while they are equal, else u8 each, or u16 when one needs it
 *   seal         u8, of order, key and value (base/seal.h)
 *
 * So a list of short texts costs one byte an item or two, and what stands where is found by adding
 * sizes up, eight at a time.  Both ends have room to grow: neither pushing nor popping moves the
 * other items.
 *
 * A leaf has several items only while it is no larger than TREE_LEAF_BYTES.
 */
#pragma once

#include "base/order.h"
#include "storage/btree/tree_node.h"

enum { TREE_SEAL_BYTES = 1 };

struct tree_leaf {
    struct tree_node node; /* widths: bytes an item of each column */
    uint32_t bytes;        /* of keys, values and seals */
    uint32_t slack;        /* free bytes behind the first item */
    uint32_t value_size;   /* every item's, without a column for it */
    uint32_t key_size;
    char columns[];
};

static inline const struct tree_leaf *tree_leaf_of(const struct tree_node *node)
{
    return (const struct tree_leaf *)node;
}

static inline bool tree_leaf_is_long(const struct tree_leaf *leaf)
{
    return UNLIKELY(leaf->bytes > TREE_LONG_BYTES + TREE_SEAL_BYTES);
}

static inline bool tree_item_is_long(const struct tree_item *item)
{
    return UNLIKELY(item->key.size + item->value.size > TREE_LONG_BYTES);
}

/* Bytes of the items before this one: its offset. */
uint32_t tree_leaf_offset(const struct tree_leaf *leaf, uint32_t at);
/* Returns the item's size. */
uint32_t tree_leaf_item(const struct tree_leaf *leaf, uint32_t at, uint32_t offset,
                        struct tree_item *out_item);
/* Checks the seals of an item that tree_leaf_item has returned. */
void tree_leaf_check(const struct tree_item *item, bool is_lazy);
/* The keys of `count` items from `at` on, which has this offset; returns the items' size.  Their
 * seals are checked.  Not of a long leaf. */
uint32_t tree_leaf_keys(const struct tree_leaf *leaf, uint32_t at, uint32_t offset, uint32_t count,
                        struct slice *out_keys);
uint32_t tree_leaf_item_size(const struct tree_leaf *leaf, uint32_t at);
uint64_t tree_leaf_order(const struct tree_leaf *leaf); /* of the first item */
/* TREE_SORTED: the first item of this order or a higher one.  Quick when `guess` is close to it. */
uint32_t tree_leaf_place(const struct tree_leaf *leaf, uint64_t order, uint32_t guess);
/* TREE_SORTED: where (order, key) stands or would stand; true: it is there, at this offset.  Quick
 * when `guess` is close to it. */
MUST_USE bool tree_leaf_find(const struct tree_leaf *leaf, uint64_t order, struct slice key,
                             uint32_t guess, uint32_t *out_at, uint32_t *out_offset);
/* How much of a node the leaf fills, whatever the width of its columns. */
static inline uint32_t tree_leaf_weight(const struct tree_leaf *leaf)
{
    bool is_sorted = leaf->node.widths[0] != 0;
    return leaf->bytes + leaf->node.count * (is_sorted ? 8 + 2 + 2 : 2);
}

/* Writes over the item at this offset, in a leaf that nobody else points to; false: key or value
 * have another size, and nothing was done. */
MUST_USE bool tree_leaf_replace(struct tree_leaf *leaf, uint32_t at, uint32_t offset,
                                const struct tree_item *item);
/* As tree_leaf_splice, in a leaf that nobody else points to; false: it needs other leaves. */
MUST_USE bool tree_leaf_change(struct tree_leaf *leaf, uint32_t at, uint32_t removed,
                               const struct tree_item *item);

/* tree_leaf_build.c */
struct tree_node *tree_leaf_new(struct tree_heap *heap, enum tree_kind kind,
                                const struct tree_item *item);
/* A leaf of as many of these items as fit, at least one. */
struct tree_node *tree_leaf_fill(struct tree_heap *heap, enum tree_kind kind,
                                 const struct tree_item *items, uint32_t count);
/* Puts `item` (NULL: nothing) in the place of `removed` items.  Takes over a share of the leaf. */
void tree_leaf_splice(struct tree_heap *heap, struct tree_node *node, uint32_t at, uint32_t removed,
                      const struct tree_item *item, struct tree_row *out);
/* Takes over a share of both, which are neighbours and fit into one. */
struct tree_node *tree_leaf_join(struct tree_heap *heap, struct tree_node *left,
                                 struct tree_node *right);
void tree_leaf_verify(const struct tree_leaf *leaf);

/* tree_leaf_long.c */
struct tree_node *tree_leaf_long_new(struct tree_heap *heap, uint8_t order_width,
                                     const struct tree_item *item);
/* Lets go of its blocks, when nobody points to it any more. */
void tree_leaf_long_empty(struct tree_heap *heap, struct tree_node *node);
void tree_leaf_long_item(const struct tree_leaf *leaf, struct tree_item *out_item);
void tree_leaf_long_check(const struct tree_item *item, bool is_lazy);

/* The same for a key that was read lazily, and any other. */
static inline int slice_compare_lazy(struct slice lazy, struct slice key)
{
    tree_text_check(lazy, key.size);
    return slice_compare(lazy, key);
}
