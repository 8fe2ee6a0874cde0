/*
 * tree_diff.h — the items in which two trees differ, in order.
 *
 * Nodes that the trees share are skipped, so comparing a tree with its changed copy costs as much
 * as was changed.  Items are read lazily (tree.h).
 */
#pragma once

#include "storage/btree/tree.h"

/* TREE_LIST: how many elements are the same in both from these ranks on, or before them; no more
 * than `most`, and so many are there.  Long ones count as different unless they are one block. */
uint64_t tree_count_same(const struct tree *a, uint64_t a_rank, const struct tree *b,
                         uint64_t b_rank, uint64_t most, bool is_forward);

struct tree_diff_side {
    struct tree_walk walk;
    struct tree_item item;
    bool has_item; /* `item` has been read, and not yet been returned or passed */
};

struct tree_diff {
    struct tree_diff_side old, new;
};

/* An item that only one tree has, or that has another value in each. */
struct tree_difference {
    struct tree_item old, new;
    bool has_old, has_new;
};

void tree_diff_begin(struct tree_diff *diff, const struct tree *old, const struct tree *new);
/* Goes on from this rank of the old tree: its items before that are left out. */
void tree_diff_seek_old(struct tree_diff *diff, const struct tree *old, uint64_t rank);
/* Long values count as different unless they are one block.  False: there are no more. */
MUST_USE bool tree_diff_next(struct tree_diff *diff, struct tree_difference *out);
/* Checks the long texts of a difference.  False: its values have the same bytes after all. */
bool tree_difference_check(const struct tree_difference *difference);
