/*
 * tree_defrag.h — the nodes of a tree (tree.h) move out of nearly empty pages.
 *
 * A node with one parent simply moves.  A leaf with several, as after COPY, is *forwarded*: the
 * first parent that is visited gets a copy, and a table leads the others to the same copy.  So the
 * trees share as much as before.  Inner nodes with several parents stay where they are.
 *
 * The shape of the tree and the sizes of its nodes do not change.
 */
#pragma once

#include "base/mover.h"
#include "storage/btree/tree.h"

/* The leaves that have been copied, while some parent still points to the old one. */
struct tree_forwards {
    /* Where the trees' nodes are counted. */
    struct tree_heap *heap;
    /* From the address of an old leaf to its copy.  It has a share of both, so neither changes. */
    struct tree table;
    /* So many more bytes may be copied. */
    uint64_t room_bytes;
};

static inline struct tree_forwards tree_forwards_make(struct tree_heap *heap, uint64_t room_bytes)
{
    return (struct tree_forwards){ heap, { .kind = TREE_SORTED }, room_bytes };
}

/* Empties the table in constant time: the heap frees its leaves in steps.  A parent that has not
 * been visited keeps its old leaf. */
void tree_forwards_clear(struct tree_forwards *forwards);

/* Offers the nodes from the item of this rank on, at least one leaf.  Returns the rank at which to
 * go on, which is the tree's count at the end.  is_shared: the struct tree has several owners.
 * Only MOVE_ALL needs `forwards`. */
uint64_t tree_defrag(struct mover *mover, struct tree_forwards *forwards, struct tree *tree,
                     uint64_t rank, bool is_shared);
