/*
 * tree_inner.h — an inner node of a tree: its branches, and what they add up to.
 *
 * A branch tells how many items it has and the order of its first one, so that the way down touches
 * one node a level.  Where branches begin with the same order, the keys of their first items
 * decide; these are looked up below, since a key may be of any size.
 *
 * Both numbers follow from what is below, and are taken from there again when memory has changed
 * them (base/seal.h).
 *
 * A node is as large as its branches need: another number of branches makes another node.
 */
#pragma once

#include "base/compiler.h"
#include "base/prefetch.h"
#include "storage/btree/tree_leaf.h"

struct tree_branch {
    struct tree_node *node;
    uint64_t tally; /* its items, times TREE_TALLY_ITEM */
    uint64_t order; /* of the first item; TREE_LIST: 0 */
};

struct tree_inner {
    struct tree_node node;
    uint64_t items;
    uint64_t bytes;
    uint64_t memory; /* of the nodes below */
    struct tree_branch branches[];
};

static inline const struct tree_inner *tree_inner_of(const struct tree_node *node)
{
    return (const struct tree_inner *)node;
}

/* Their product is 1.  A tally with a flipped bit stands for more items than memory can hold. */
#define TREE_TALLY_ITEM UINT64_C(0xf1de83e19937733d)
#define TREE_TALLY_INVERSE UINT64_C(0x9e3779b97f4a7c15)

COLD uint64_t tree_branch_recount(const struct tree_branch *branch);

static inline uint64_t tree_branch_items(const struct tree_branch *branch)
{
    uint64_t items = branch->tally * TREE_TALLY_INVERSE;
    return LIKELY((items - 1) >> 48 == 0) ? items : tree_branch_recount(branch);
}

/* True: its order was not that of its first item, and is now. */
bool tree_branch_restore_order(const struct tree_branch *branch);

/* The branch that holds the item of this rank, which becomes the rank in there.  With `before` = 1:
 * the branch that holds the item before it, if there is one. */
uint32_t tree_inner_seek(const struct tree_inner *inner, uint64_t *rank, uint32_t before);
/* TREE_SORTED: the branch in which (order, key) stands or would stand.  *end_order, an order that
 * the items of the node do not exceed, becomes one for the branch. */
uint32_t tree_inner_find(const struct tree_inner *inner, uint64_t order, struct slice key,
                         uint64_t *end_order);

/* Where an order stands among `count` that are spread evenly over [first, end), as hashes are. */
static inline uint32_t tree_order_guess(uint64_t first, uint64_t end, uint64_t order,
                                        uint64_t count)
{
    if (order <= first || order >= end) {
        return 0;
    }
    /* Halved, because a number with a sign is converted without a branch. */
    double share = (double)(int64_t)((order - first) / 2) / (double)(int64_t)((end - first) / 2);
    return (uint32_t)(share * (double)(int64_t)count);
}

/* The same in a branch whose node is of this level, and whose items do not exceed end_order.  The
 * node is not looked at. */
static inline uint32_t tree_branch_guess(const struct tree_branch *branch, unsigned level,
                                         uint64_t order, uint64_t end_order)
{
    uint64_t count = level == 0 ? tree_branch_items(branch) : TREE_BRANCHES * 3 / 4;
    return tree_order_guess(branch->order, end_order, order, count);
}

/* Fetches at once what it takes to look for an order around that place. */
static inline void tree_node_fetch(const struct tree_node *node, unsigned level, uint32_t guess)
{
    uintptr_t at = (uintptr_t)node +
                   (level == 0 ? sizeof(struct tree_leaf) + guess * sizeof(uint64_t)
                               : sizeof(struct tree_inner) + guess * sizeof(struct tree_branch));
    prefetch_line(node);
    prefetch_line((const void *)(at - CACHE_LINE_BYTES));
    prefetch_line((const void *)at);
    prefetch_line((const void *)(at + CACHE_LINE_BYTES));
}

/* A node above those of the row, which it takes over. */
struct tree_node *tree_inner_new(struct tree_heap *heap, const struct tree_row *row);
/* What is below a node with one branch.  Takes over a share of the node. */
struct tree_node *tree_inner_only(struct tree_heap *heap, struct tree_node *node);
/* The node itself, or a copy when it is shared.  Takes over a share of it. */
struct tree_inner *tree_inner_own(struct tree_heap *heap, struct tree_node *node);
/* Puts what is in `row` in the place of `removed` branches, which added up to `gone`.  The node is
 * owned, and given away. */
void tree_inner_splice(struct tree_heap *heap, struct tree_inner *inner, uint32_t at,
                       uint32_t removed, const struct tree_sums *gone, const struct tree_row *row,
                       struct tree_row *out);
uint64_t tree_node_order(const struct tree_node *node); /* of the first item below */
/* Less than a quarter full: two such nodes are never neighbours below one parent. */
bool tree_node_is_sparse(const struct tree_node *node);
