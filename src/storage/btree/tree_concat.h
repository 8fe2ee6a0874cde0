/*
 * tree_concat.h — joins two trees (tree.h) without copying their items.
 */
#pragma once

#include "storage/btree/tree.h"

/* Puts the items of `tail` behind all others, where they belong.  The trees then share nodes. */
void tree_concat(struct tree_heap *heap, struct tree *tree, const struct tree *tail);
