/*
 * tree_diff.h — iterates in order over the items in which two trees differ.
 *
 * Nodes that the trees share are skipped, so the cost of comparing a tree with its changed copy is
 * proportional to the changes.  Items are read lazily (tree.h).
 */
#pragma once

#include "storage/btree/tree.h"

/* Returns the length, at most `most`, of the run of equal elements in two lists, starting at the
 * given ranks or going backwards from just before them.  Both lists must have `most` elements
 * there.  Long elements are equal only if they are the same block. */
uint64_t tree_count_same(const struct tree *a, uint64_t a_rank, const struct tree *b,
                         uint64_t b_rank, uint64_t most, bool is_forward);

struct tree_diff_side {
    struct tree_walk walk;
    struct tree_item item;
    /* True if `item` has been read, but not yet returned or skipped. */
    bool has_item;
};

struct tree_diff {
    struct tree_diff_side old, new;
};

/* One difference between two trees: an item that only one tree has, or whose value differs. */
struct tree_difference {
    struct tree_item old, new;
    bool has_old, has_new;
};

void tree_diff_begin(struct tree_diff *diff, const struct tree *old, const struct tree *new);
/* Repositions the comparison at `rank` of the old tree, whose earlier items are then ignored. */
void tree_diff_seek_old(struct tree_diff *diff, const struct tree *old, uint64_t rank);
/* Finds the next difference, or returns false if there are no more.  Long values are reported as
 * different unless they are the same block. */
[[nodiscard]] bool tree_diff_next(struct tree_diff *diff, struct tree_difference *out);
/* Verifies the checksums of a difference's long strings.  Returns false if the old and the new
 * value turn out to be equal. */
bool tree_difference_check(const struct tree_difference *difference);
