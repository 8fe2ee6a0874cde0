/*
 * tree.h — a counted, copy-on-write B+ tree, which stores the items of large collections in order.
 *
 * Every node knows how many items are below it, so the n-th item, the rank of an item and a range
 * by rank are found in logarithmic time.  Nodes are reference-counted.  tree_share makes a second
 * tree with the same contents in constant time; a change to either tree then copies only the nodes
 * on the path from the root to the item.  So a snapshot, a view or COPY keeps a large value as it
 * was while writes continue.
 *
 *   TREE_LIST     items are ordered by the position at which they were inserted
 *   TREE_SORTED   items are sorted by (order, key), both unsigned; no two are equal
 *
 * `order` is an item's 64-bit sort key, such as a hash or a score.  The sequence of the items
 * depends only on what was inserted and removed, never on the shape of the tree.  No operation
 * visits more than a few nodes: nodes that are no longer needed go on a trash list, and
 * tree_reclaim frees them incrementally.
 *
 * Each item has a checksum, which is verified whenever the item is read (base/memory_checksum.h).
 *
 * The key and the value of a *long* item are stored in separate blocks
 * (storage/kv/kv_shared_long_string.h), which may be shared with a request, a staged value or a
 * reply.  A *lazy* read returns long strings unverified and perhaps not yet materialised, so the
 * caller must check the parts that it uses.
 *
 * The code is deterministic and uses no clock or I/O.  A tree is owned by one data thread.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

enum {
    /* A string or an item with more bytes than this is *long*, and is stored outside the leaf. */
    TREE_LONG_BYTES = VALUE_BYTES_MAX,
    /* The maximum size of an item.  It is low enough that the sum of a few sizes fits into 32
     * bits. */
    TREE_ITEM_BYTES_MAX = 1 << 30,
};

struct buffer;
struct kv_block;
struct spool;
struct tree_heap;
struct tree_node; /* defined in tree_node.h */
struct stale;     /* defined in zset_lazy_range_delete.c */

/* A callback that runs just before `gone` items of a tree, starting at `rank`, are replaced by
 * `come` new items.  tree_insert, tree_replace and tree_remove call it, but tree_share_range does
 * not. */
struct tree_observer {
    void (*on_splice)(struct tree_observer *, uint64_t rank, uint64_t gone, uint64_t come);
};

/* Memory outside trees that is to be freed incrementally.  tree_reclaim unlinks it from the heap's
 * list and calls free_step, which frees about a node's worth and links any remainder back in. */
struct tree_deferred_free {
    struct tree_deferred_free *next;
    void (*free_step)(struct tree_deferred_free *, struct tree_heap *);
};

/* The allocation context that a set of trees shares: memory accounting and lists of nodes to free.
 * To initialise it, zero it and set `memory_bytes`. */
struct tree_heap {
    /* Points to the owner's memory counter, to which the size of every node is added. */
    uint64_t *memory_bytes;
    /* The memory that the nodes alone take.  *memory_bytes may include other things as well. */
    uint64_t nodes_bytes;
    /* The list of unreferenced nodes, which tree_reclaim will free. */
    struct tree_node *trash;
    struct tree_deferred_free *deferred_free;
    /* The list of ranges that were removed from sorted sets and still have to be swept from their
     * member indexes (zset_lazy_range_delete.h). */
    struct stale *stale;
    /* The number of values frozen for streamed replies (items_large_freeze), and of trees that are
     * held on to (pinned) for sorted sets with removed members still to sweep
     * (zset_lazy_range_delete.h).  The heap must not be freed until this is 0. */
    uint64_t frozen;

    /* The buffer of a large request (not owned), or NULL.  Long strings inside it are copied lazily
     * when they are inserted. */
    struct spool *spool;
    /* The blocks that new items of more than TREE_LONG_BYTES may share instead of copying their
     * strings; see tree_lend. */
    struct kv_block *const *lent;
    uint32_t lent_count;
    /* True once a string of more than TREE_LONG_BYTES has arrived in parts, or from a large value
     * that was built in chunks under a hidden key.  Only then may such long items of streams be
     * serialised in parts (items_long_strings.h). */
    bool has_long_texts;
    /* The key and value blocks of a long item that is being received in parts
     * (items_long_strings.h).  The heap owns them. */
    struct kv_block *arriving[2];
    /* The observer of the list that is being edited (not owned), or NULL. */
    struct tree_observer *observer;
    /* The buffer (not owned) in which an edit records its changes for change listeners, or NULL if
     * no edit is being observed. */
    struct buffer *journal;
};

/* Adds `bytes` to the heap's memory counters.  It is negative for memory that was freed. */
static inline void tree_heap_count(struct tree_heap *heap, int64_t bytes)
{
    *heap->memory_bytes += (uint64_t)bytes;
    heap->nodes_bytes += (uint64_t)bytes;
}

static inline bool tree_heap_has_trash(const struct tree_heap *heap)
{
    return heap->trash != NULL || heap->deferred_free != NULL;
}

/* Offers blocks for sharing until the next call.  If a string of a newly inserted long item is one
 * of these blocks, the item references it instead of copying it. */
static inline void tree_lend(struct tree_heap *heap, struct kv_block *const *blocks, uint32_t count)
{
    heap->lent = blocks;
    heap->lent_count = count;
}

/* Transfers the accounting of all nodes from one heap to another.  `from` must have no trees of its
 * own and no nodes waiting to be freed. */
static inline void tree_heap_hand_over(struct tree_heap *from, struct tree_heap *to)
{
    *to->memory_bytes += from->nodes_bytes;
    to->nodes_bytes += from->nodes_bytes;
    *from->memory_bytes -= from->nodes_bytes;
    from->nodes_bytes = 0;
}

enum tree_kind { TREE_LIST, TREE_SORTED };

/* A B+ tree.  With only `kind` set it is empty, and takes no memory. */
struct tree {
    /* A counted reference to the root node, or NULL if the tree is empty. */
    struct tree_node *root;
    enum tree_kind kind;
};

struct tree_item {
    /* In a TREE_SORTED tree, the primary sort key, such as a hash or a score. */
    uint64_t order;
    /* In a TREE_SORTED tree, the secondary sort key.  In a TREE_LIST tree, the list element. */
    struct slice key;
    /* In a TREE_SORTED tree, the value that is stored with the key.  It does not affect the
     * sorting. */
    struct slice value;
};

/* ── long texts: keys and values that a tree has returned ────────────────────────────────────── */

static inline bool tree_text_is_long(struct slice text)
{
    return UNLIKELY(text.size > TREE_LONG_BYTES);
}

/* Returns whether two strings from trees are equal, without reading long strings: those count as
 * equal only if they are the same block. */
static inline bool tree_text_is_same(struct slice one, struct slice other)
{
    return tree_text_is_long(one) ? one.data == other.data : slice_equal(one, other);
}

static inline bool tree_item_has_long_text(const struct tree_item *item)
{
    return tree_text_is_long(item->key) || tree_text_is_long(item->value);
}

/* Returns the separate block that holds the key or the value of an item of more than
 * TREE_LONG_BYTES.  tree_text_check_part verifies part of such a string. */
struct kv_block *tree_text_block(struct slice text);
void tree_text_check_part(struct slice text, size_t offset, size_t size);

/* Verifies the checksums of the first `size` bytes of a string that was read with `is_lazy`.  Such
 * a read verifies only strings of up to TREE_LONG_BYTES. */
static inline void tree_text_check(struct slice text, size_t size)
{
    if (tree_text_is_long(text)) {
        tree_text_check_part(text, 0, size);
    }
}

/* Verifies the checksums of the item's long strings, which a read with `is_lazy` has skipped. */
static inline void tree_item_check(const struct tree_item *item)
{
    tree_text_check(item->key, item->key.size);
    tree_text_check(item->value, item->value.size);
}

/* Returns whether the tree has an item of more than TREE_LONG_BYTES.  It descends only into
 * subtrees with more data than that. */
bool tree_has_long(const struct tree *tree);

/* ── reading: slices are valid until the tree changes ────────────────────────────────────────── */

uint64_t tree_count(const struct tree *tree);
/* Returns the total size of the tree's keys and values. */
uint64_t tree_bytes(const struct tree *tree);
/* Returns the memory that the tree's nodes take, including nodes shared with other trees. */
uint64_t tree_memory(const struct tree *tree);

/* Looks up (order, key) in a TREE_SORTED tree.  Returns false if there is no such item. */
[[nodiscard]] bool tree_find(const struct tree *tree, uint64_t order, struct slice key,
                             struct tree_item *out_item);
[[nodiscard]] bool tree_find_lazily(const struct tree *tree, uint64_t order, struct slice key,
                                    struct tree_item *out_item);
/* The most lookups in one call of tree_prefetch, which prefetches the nodes that the lookups will
 * need, so that their cache misses overlap. */
enum { TREE_PREFETCH_MAX = 32 };
struct tree_wanted {
    const struct tree *tree;
    uint64_t order;
    struct slice key;
    /* True if the item will be inserted or removed, so that the neighbours that will move are
     * prefetched too. */
    bool to_change;
};
void tree_prefetch(const struct tree_wanted *wanted, uint32_t count);
/* Returns the number of items that sort before (order, key), which need not be in the tree. */
uint64_t tree_rank(const struct tree *tree, uint64_t order, struct slice key);
/* Finds the item at a 0-based rank.  Returns false if the rank is past the end. */
[[nodiscard]] bool tree_at(const struct tree *tree, uint64_t rank, struct tree_item *out_item);
[[nodiscard]] bool tree_at_lazily(const struct tree *tree, uint64_t rank,
                                  struct tree_item *out_item);

enum { TREE_DEPTH_MAX = 16 };
/* An iterator that moves over a tree's items in either direction.  The tree must not change while
 * it is in use. */
struct tree_walk {
    /* The nodes on the path from the root to the current leaf. */
    const struct tree_node *nodes[TREE_DEPTH_MAX];
    uint32_t at[TREE_DEPTH_MAX];
    /* The length of the path, or 0 if the iterator has passed either end. */
    uint32_t depth;
    uint32_t offset;
    /* If true, the checksums of long strings are left for the caller to verify.  It may be set
     * after tree_walk_begin. */
    bool is_lazy;
};
/* Positions the iterator on the item at `rank`; it has ended if there is no such item.  tree_next
 * and tree_previous both return the current item, and then step in their direction. */
void tree_walk_begin(struct tree_walk *walk, const struct tree *tree, uint64_t rank);
[[nodiscard]] bool tree_next(struct tree_walk *walk, struct tree_item *out_item);
/* Reads the keys of up to `max` items, moving forward.  Returns how many it read, which is 0 at the
 * end. */
uint32_t tree_next_keys(struct tree_walk *walk, uint32_t max, struct slice *out_keys);
[[nodiscard]] bool tree_previous(struct tree_walk *walk, struct tree_item *out_item);

/* Skips a shared subtree while two copy-on-write versions of a tree are compared.  If both
 * iterators are at the start of the same node, moves them past it and the shared siblings that
 * follow.  Returns the number of items skipped, or 0. */
uint64_t tree_skip_shared(struct tree_walk *a, struct tree_walk *b);
/* Advances both iterators to the next leaf that their trees share, or to the end, and stores how
 * many items each has passed.  Each must be at the start of a leaf or have ended.  The cost is
 * proportional to the leaves passed. */
void tree_find_shared(struct tree_walk *a, struct tree_walk *b, uint64_t *out_a, uint64_t *out_b);

/* ── changing: arguments may not point into the tree ─────────────────────────────────────────── */

/* Inserts an item into a TREE_SORTED tree, or replaces its value.  Returns true if the item is
 * new. */
bool tree_put(struct tree_heap *heap, struct tree *tree, const struct tree_item *item);
/* Appends an item without searching.  The item must sort after all items in the tree. */
void tree_put_last(struct tree_heap *heap, struct tree *tree, const struct tree_item *item);
/* Deletes (order, key) from a TREE_SORTED tree.  Returns false if there is no such item. */
bool tree_delete(struct tree_heap *heap, struct tree *tree, uint64_t order, struct slice key);
/* Inserts an element at `rank` of a TREE_LIST tree.  `rank` must be at most the number of items. */
void tree_insert(struct tree_heap *heap, struct tree *tree, uint64_t rank, struct slice element);
/* Appends one new leaf with as many of the items as fit, and returns how many that is (at least
 * one).  The items must belong after all items in the tree. */
uint32_t tree_append(struct tree_heap *heap, struct tree *tree, const struct tree_item *items,
                     uint32_t count);
/* Replaces the element at `rank` of a TREE_LIST tree.  The element must exist. */
void tree_replace(struct tree_heap *heap, struct tree *tree, uint64_t rank, struct slice element);
/* Removes `count` items starting at `rank`, all of which must exist.  It takes logarithmic time,
 * however many they are. */
void tree_remove(struct tree_heap *heap, struct tree *tree, uint64_t rank, uint64_t count);

/* ── sharing and freeing ─────────────────────────────────────────────────────────────────────── */

/* Returns a copy-on-write copy of the tree, in constant time. */
struct tree tree_share(const struct tree *tree);
/* Returns a copy-on-write copy of `count` items starting at `rank`, all of which must exist.  It
 * takes logarithmic time. */
struct tree tree_share_range(struct tree_heap *heap, const struct tree *tree, uint64_t rank,
                             uint64_t count);
/* Empties the tree in constant time.  tree_reclaim later frees the nodes that no other tree
 * shares. */
void tree_free(struct tree_heap *heap, struct tree *tree);
/* Frees up to `budget` unreferenced nodes.  Returns true if more remain to be freed. */
bool tree_reclaim(struct tree_heap *heap, uint32_t budget);

/* Asserts every invariant of the tree.  Only tests use it. */
void tree_verify(const struct tree *tree);
