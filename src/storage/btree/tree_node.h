/*
 * tree_node.h — what a tree (tree.h) is made of: leaves with items, and inner nodes above them.
 *
 * All leaves are equally deep.  A change takes a node's share away from its parent and hands back
 * what stands in its place (struct tree_row): the node itself when nobody else points to it and the
 * change fits in, else other nodes, or none.
 *
 * A node that has become less than a quarter full is joined with a neighbour below the same
 * parent, if that leaves a quarter of one node free.  So a tree has few nodes whatever was removed,
 * though a single one may be nearly empty; and an item that comes and goes does not split and join
 * nodes all the time.
 *
 * Read next: tree_leaf.h, tree_inner.h.
 */
#pragma once

#include "storage/btree/tree.h"

enum {
    TREE_LEAF_BYTES = 4096, /* a larger leaf holds one item */
    TREE_BRANCHES = 83,     /* of an inner node: 2 KiB */
    TREE_ROW = 3,           /* a large item between two halves of a leaf */
};

struct tree_node {
    uint32_t refs;     /* who points here: inner nodes and trees */
    uint32_t size;     /* bytes allocated */
    uint32_t count;    /* items of a leaf, branches of an inner node */
    uint8_t level;     /* 0: a leaf */
    uint8_t widths[3]; /* tree_leaf.h */
};

struct tree_row {
    struct tree_node *nodes[TREE_ROW];
    uint32_t count;
};

/* What a node and all below it add up to. */
struct tree_sums {
    uint64_t items;
    uint64_t bytes;  /* of keys and values */
    uint64_t memory; /* of nodes */
    uint64_t weight; /* how full the node itself is */
};

struct tree_sums tree_node_sums(const struct tree_node *node);

/* A node with one reference and nothing else set; `size` is one of the allocator's classes. */
struct tree_node *tree_node_new(struct tree_heap *heap, size_t size, unsigned level);
/* Frees the node itself, not what is below it. */
void tree_node_free(struct tree_heap *heap, struct tree_node *node);

static inline void tree_node_ref(struct tree_node *node)
{
    node->refs += 1; /* 2^32 references would take 32 GiB */
}
