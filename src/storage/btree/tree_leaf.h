/*
 * tree_leaf.h — the leaves of a B+ tree, in which items are packed back to back.
 *
 *      columns, one entry per item:             free    items, the last one first     slack
 *      orders    value sizes    key sizes  -->      <-- key value sum  | key value sum
 *
 *   orders       u64 sort keys, TREE_SORTED only
 *   sizes        no column at all while they are equal, else u8 each, or u16 when one needs it
 *   sum          u8 checksum of order, key and value (base/memory_checksum.h)
 *
 * So a list of short strings has one or two bytes of overhead per item, and an item's position is
 * found by adding up sizes, eight at a time.  Both ends have room to grow, so neither pushing nor
 * popping moves the other items.
 *
 * A leaf that is larger than TREE_LEAF_BYTES holds only one item.
 */
#pragma once

#include "base/compare.h"
#include "storage/btree/tree_node.h"

enum { TREE_SEAL_BYTES = 1 };

struct tree_leaf {
    /* The common node header.  Its `widths` give the bytes per item in the leaf's arrays (columns)
     * of sort keys, value sizes and key sizes. */
    struct tree_node node;
    /* The total size of the leaf's keys, values and checksums. */
    uint32_t bytes;
    /* The number of free bytes at the end of the allocation, after the first item (items are stored
     * in reverse order). */
    uint32_t slack;
    /* The size of every value in the leaf, if all are equal, so that the leaf needs no array of
     * value sizes.  key_size does the same for keys. */
    uint32_t value_size;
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

/* Returns the offset of item `at`, which is the total size of the items before it. */
uint32_t tree_leaf_offset(const struct tree_leaf *leaf, uint32_t at);
/* Reads item `at`, whose offset is `offset`, without verifying its checksum.  Returns the item's
 * size. */
uint32_t tree_leaf_item(const struct tree_leaf *leaf, uint32_t at, uint32_t offset,
                        struct tree_item *out_item);
/* Verifies the checksums of an item that tree_leaf_item has returned.  With `is_lazy` it skips
 * strings of more than TREE_LONG_BYTES. */
void tree_leaf_check(const struct tree_item *item, bool is_lazy);
/* Reads and verifies the keys of `count` items, starting with item `at` at `offset`.  Returns the
 * total size of those items.  The leaf must not hold a long item. */
uint32_t tree_leaf_keys(const struct tree_leaf *leaf, uint32_t at, uint32_t offset, uint32_t count,
                        struct slice *out_keys);
uint32_t tree_leaf_item_size(const struct tree_leaf *leaf, uint32_t at);
/* Returns the 64-bit sort key of the leaf's first item. */
uint64_t tree_leaf_order(const struct tree_leaf *leaf);
/* Returns the index of the first item of a TREE_SORTED leaf whose sort key is >= `order`.  The
 * search is fast if `guess` is close to the result. */
uint32_t tree_leaf_place(const struct tree_leaf *leaf, uint64_t order, uint32_t guess);
/* Finds the index at which (order, key) is or belongs in a TREE_SORTED leaf.  Returns true if the
 * item exists, and then sets *out_offset.  The search is fast if `guess` is close to the result. */
[[nodiscard]] bool tree_leaf_find(const struct tree_leaf *leaf, uint64_t order, struct slice key,
                                  uint32_t guess, uint32_t *out_at, uint32_t *out_offset);
/* Returns how full the leaf is, in bytes, as if each key size and value size were stored at its
 * maximum width. */
static inline uint32_t tree_leaf_weight(const struct tree_leaf *leaf)
{
    bool is_sorted = leaf->node.widths[0] != 0;
    return leaf->bytes + leaf->node.count * (is_sorted ? 8 + 2 + 2 : 2);
}

/* Overwrites item `at`, at `offset`, in an unshared leaf.  Returns false, and changes nothing, if
 * the size of the key or the value differs. */
[[nodiscard]] bool tree_leaf_replace(struct tree_leaf *leaf, uint32_t at, uint32_t offset,
                                     const struct tree_item *item);
/* Replaces `removed` items at index `at` with `item` (or nothing, if NULL), in place in an unshared
 * leaf.  Returns false if the leaf would have to be reallocated, split or removed. */
[[nodiscard]] bool tree_leaf_change(struct tree_leaf *leaf, uint32_t at, uint32_t removed,
                                    const struct tree_item *item);

/* Returns a new leaf with one item.  The functions that build leaves are in tree_leaf_build.c. */
struct tree_node *tree_leaf_new(struct tree_heap *heap, enum tree_kind kind,
                                const struct tree_item *item);
/* Returns a new leaf with as many of the items as fit, which is at least one. */
struct tree_node *tree_leaf_fill(struct tree_heap *heap, enum tree_kind kind,
                                 const struct tree_item *items, uint32_t count);
/* Replaces `removed` items at index `at` with `item` (or nothing, if NULL).  It consumes a
 * reference to the leaf, and stores the leaves that replace it in `out`. */
void tree_leaf_splice(struct tree_heap *heap, struct tree_node *node, uint32_t at, uint32_t removed,
                      const struct tree_item *item, struct tree_row *out);
/* Merges two adjacent leaves, which must fit into one, and returns the new leaf.  It consumes a
 * reference to each. */
struct tree_node *tree_leaf_join(struct tree_heap *heap, struct tree_node *left,
                                 struct tree_node *right);
void tree_leaf_verify(const struct tree_leaf *leaf);

/* Returns a new leaf for one long item, whose key and value are stored in separate blocks
 * (tree_overflow_leaf.c). */
struct tree_node *tree_leaf_long_new(struct tree_heap *heap, uint8_t order_width,
                                     const struct tree_item *item);
/* Releases the key and value blocks of a long item's leaf, once the leaf has no references left. */
void tree_leaf_long_empty(struct tree_heap *heap, struct tree_node *node);
void tree_leaf_long_item(const struct tree_leaf *leaf, struct tree_item *out_item);
void tree_leaf_long_check(const struct tree_item *item, bool is_lazy);

/* Compares a key whose checksums may be unverified (`lazy`) with another key like slice_compare,
 * after verifying the bytes that the comparison needs. */
static inline int slice_compare_lazy(struct slice lazy, struct slice key)
{
    tree_text_check(lazy, key.size);
    return slice_compare(lazy, key);
}
