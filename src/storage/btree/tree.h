/*
 * tree.h — many items in order: a counted B+ tree whose nodes can be shared.
 *
 * Every node knows how many items lie below it, so the n-th item, the rank of an item and a range
 * by rank are found in logarithmic time.  Nodes count who points to them.  tree_share makes another
 * tree of the same contents at no cost; whichever is changed then copies the nodes on its way from
 * the root to the item, and no others.  So a snapshot, a view or COPY keeps a large value as it was
 * while writes go on.
 *
 *   TREE_LIST     items stand where they were put: by position
 *   TREE_SORTED   items stand by (order, key), both as unsigned bytes; no two are equal
 *
 * The order of the items depends on what was put and removed alone, never on how the nodes came to
 * be.  No operation looks at more than a few nodes: what is no longer needed becomes trash, and
 * tree_reclaim gives it back little by little.
 *
 * Each item has a seal, which is checked whenever the item is read (base/seal.h).
 *
 * The key and the value of a *long* item stand in blocks (storage/kv/kv_block.h), which it may
 * share with a request, a draft or a reply.  Who reads *lazily* gets long texts unchecked and
 * perhaps not yet in memory, and has to check what it uses of them.
 *
 * Deterministic; no clock, no I/O.  Owned by one data thread.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    TREE_LONG_BYTES = VALUE_BYTES_MAX, /* a text or an item of more is long */
    TREE_ITEM_BYTES_MAX = 1 << 30,     /* sums of a few stay below 32 bits */
};

struct buffer;
struct kv_block;
struct spool;
struct tree_heap;
struct tree_node; /* tree.c */
struct stale;     /* stale.c */

/* Is told before `gone` items of a tree from this rank on make way for `come` others: by
 * tree_insert, tree_replace and tree_remove, but not when a range is shared. */
struct tree_observer {
    void (*on_splice)(struct tree_observer *, uint64_t rank, uint64_t gone, uint64_t come);
};

/* What a value outside trees has left to free.  tree_reclaim takes it off the heap's list; the
 * step frees about as much as a node, and puts on the list what remains. */
struct tree_litter {
    struct tree_litter *next;
    void (*free_step)(struct tree_litter *, struct tree_heap *);
};

/* Where nodes are allocated and counted.  Zeroed but for the pointer: ready. */
struct tree_heap {
    uint64_t *memory_bytes;  /* what all nodes take is kept here; not owned */
    uint64_t nodes_bytes;    /* the same by itself: that count may have more in it */
    struct tree_node *trash; /* nodes that nobody points to any more */
    struct tree_litter *litter;
    struct stale *stale; /* what sorted sets have yet to sweep */
    uint64_t frozen;     /* values that replies still read (items_large_freeze): it has to stay */

    struct spool *spool; /* borrowed, or NULL: long texts that lie in it are not copied at once */
    struct kv_block *const *lent; /* tree_lend */
    uint32_t lent_count;
    bool has_long_texts;            /* from a draft, or in parts (items_long.h) */
    struct kv_block *arriving[2];   /* owned (items_long.h) */
    struct tree_observer *observer; /* borrowed, while one list is edited; or NULL */
    struct buffer *journal;         /* borrowed, while an edit is observed; or NULL */
};

/* Counts memory that was allocated, or freed. */
static inline void tree_heap_count(struct tree_heap *heap, int64_t bytes)
{
    *heap->memory_bytes += (uint64_t)bytes;
    heap->nodes_bytes += (uint64_t)bytes;
}

static inline bool tree_heap_has_trash(const struct tree_heap *heap)
{
    return heap->trash != NULL || heap->litter != NULL;
}

/* Until the next call, a long item that is put shares those of the blocks that are its texts. */
static inline void tree_lend(struct tree_heap *heap, struct kv_block *const *blocks, uint32_t count)
{
    heap->lent = blocks;
    heap->lent_count = count;
}

/* The nodes that `from` still counts are `to`'s from now on.  `from` has no trees and no trash. */
static inline void tree_heap_hand_over(struct tree_heap *from, struct tree_heap *to)
{
    *to->memory_bytes += from->nodes_bytes;
    to->nodes_bytes += from->nodes_bytes;
    *from->memory_bytes -= from->nodes_bytes;
    from->nodes_bytes = 0;
}

enum tree_kind { TREE_LIST, TREE_SORTED };

/* Zeroed but for the kind: empty, and takes no memory. */
struct tree {
    struct tree_node *root; /* a share; NULL: empty */
    enum tree_kind kind;
};

struct tree_item {
    uint64_t order;     /* TREE_SORTED: compared first */
    struct slice key;   /* TREE_SORTED: compared next; TREE_LIST: the element */
    struct slice value; /* TREE_SORTED: goes with the key, and is not compared */
};

/* ── long texts: keys and values that a tree has returned ────────────────────────────────────── */

static inline bool tree_text_is_long(struct slice text)
{
    return UNLIKELY(text.size > TREE_LONG_BYTES);
}

/* Without reading long texts: they count as different unless they are one block. */
static inline bool tree_text_is_same(struct slice one, struct slice other)
{
    return tree_text_is_long(one) ? one.data == other.data : slice_equal(one, other);
}

static inline bool tree_item_has_long_text(const struct tree_item *item)
{
    return tree_text_is_long(item->key) || tree_text_is_long(item->value);
}

/* Both are for either text of a long item. */
struct kv_block *tree_text_block(struct slice text);
void tree_text_check_part(struct slice text, size_t offset, size_t size);

/* Checks the first bytes of any text that was read lazily. */
static inline void tree_text_check(struct slice text, size_t size)
{
    if (tree_text_is_long(text)) {
        tree_text_check_part(text, 0, size);
    }
}

/* Checks all that was left out of an item that was read lazily. */
static inline void tree_item_check(const struct tree_item *item)
{
    tree_text_check(item->key, item->key.size);
    tree_text_check(item->value, item->value.size);
}

/* Whether an item is long.  It looks only at nodes with so many bytes below them. */
bool tree_has_long(const struct tree *tree);

/* ── reading: slices are valid until the tree changes ────────────────────────────────────────── */

uint64_t tree_count(const struct tree *tree);
uint64_t tree_bytes(const struct tree *tree);  /* of keys and values */
uint64_t tree_memory(const struct tree *tree); /* of its nodes, shared or not */

/* TREE_SORTED only. */
MUST_USE bool tree_find(const struct tree *tree, uint64_t order, struct slice key,
                        struct tree_item *out_item);
MUST_USE bool tree_find_lazily(const struct tree *tree, uint64_t order, struct slice key,
                               struct tree_item *out_item);
/* Fetches the memory that finding these items is going to need.  They wait for it together. */
enum { TREE_PREFETCH_MAX = 32 };
struct tree_wanted {
    const struct tree *tree;
    uint64_t order;
    struct slice key;
    bool to_change; /* put or removed: its neighbours are going to move */
};
void tree_prefetch(const struct tree_wanted *wanted, uint32_t count);
/* How many items stand before (order, key), which may be missing. */
uint64_t tree_rank(const struct tree *tree, uint64_t order, struct slice key);
/* False: there are not so many. */
MUST_USE bool tree_at(const struct tree *tree, uint64_t rank, struct tree_item *out_item);
MUST_USE bool tree_at_lazily(const struct tree *tree, uint64_t rank, struct tree_item *out_item);

enum { TREE_DEPTH_MAX = 16 };
/* Goes from item to item in either direction.  The tree must not change meanwhile. */
struct tree_walk {
    const struct tree_node *nodes[TREE_DEPTH_MAX]; /* from the root down */
    uint32_t at[TREE_DEPTH_MAX];
    uint32_t depth; /* 0: at an end */
    uint32_t offset;
    bool is_lazy; /* may be set after tree_walk_begin */
};
/* A walk stands on an item, or has ended.  Both ways return this item and go on to the next one in
 * their direction.  rank >= count: ended. */
void tree_walk_begin(struct tree_walk *walk, const struct tree *tree, uint64_t rank);
MUST_USE bool tree_next(struct tree_walk *walk, struct tree_item *out_item);
/* The keys of up to `max` items at once, forward; returns how many: 0 at the end. */
uint32_t tree_next_keys(struct tree_walk *walk, uint32_t max, struct slice *out_keys);
MUST_USE bool tree_previous(struct tree_walk *walk, struct tree_item *out_item);

/* Of two trees, one of which was a copy of the other: when both walks stand at the beginning of a
 * node that the trees share, moves both past it and the shared siblings that follow.  Returns how
 * many items that were; 0: there is none. */
uint64_t tree_skip_shared(struct tree_walk *a, struct tree_walk *b);
/* Moves both to the next leaf that the trees share, or to both ends.  They stand at the beginning
 * of leaves, or have ended.  *out_a, *out_b: how many items stood before.  It costs by the leaves
 * that are passed. */
void tree_find_shared(struct tree_walk *a, struct tree_walk *b, uint64_t *out_a, uint64_t *out_b);

/* ── changing: arguments may not point into the tree ─────────────────────────────────────────── */

/* TREE_SORTED: true when the item is new; else its value was replaced. */
bool tree_put(struct tree_heap *heap, struct tree *tree, const struct tree_item *item);
/* The same, without a search, for one that belongs behind all others. */
void tree_put_last(struct tree_heap *heap, struct tree *tree, const struct tree_item *item);
/* TREE_SORTED: false when there is no such item. */
bool tree_delete(struct tree_heap *heap, struct tree *tree, uint64_t order, struct slice key);
/* TREE_LIST: the item becomes the one of this rank; rank <= count. */
void tree_insert(struct tree_heap *heap, struct tree *tree, uint64_t rank, struct slice element);
/* Puts the first of these items behind all others, where they belong: a whole leaf at once.
 * Returns how many, at least one. */
uint32_t tree_append(struct tree_heap *heap, struct tree *tree, const struct tree_item *items,
                     uint32_t count);
/* TREE_LIST: rank < count. */
void tree_replace(struct tree_heap *heap, struct tree *tree, uint64_t rank, struct slice element);
/* Removes `count` items from this rank on; there are so many.  Logarithmic, however many. */
void tree_remove(struct tree_heap *heap, struct tree *tree, uint64_t rank, uint64_t count);

/* ── sharing and freeing ─────────────────────────────────────────────────────────────────────── */

/* The same contents once more. */
struct tree tree_share(const struct tree *tree);
/* The same for `count` items from this rank on; there are so many.  Logarithmic. */
struct tree tree_share_range(struct tree_heap *heap, const struct tree *tree, uint64_t rank,
                             uint64_t count);
/* Empties it: its share of the nodes becomes trash.  In constant time. */
void tree_free(struct tree_heap *heap, struct tree *tree);
/* Gives up to `budget` nodes back; true while there are more. */
bool tree_reclaim(struct tree_heap *heap, uint32_t budget);

/* Checks every invariant; for tests. */
void tree_verify(const struct tree *tree);
