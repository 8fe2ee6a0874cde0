/*
 * tree_diff.c — see tree_diff.h.
 */
#include "storage/btree/tree_diff.h"

#include "storage/btree/tree_leaf.h"

static void side_begin(struct tree_diff_side *side, const struct tree *tree, uint64_t rank)
{
    tree_walk_begin(&side->walk, tree, rank);
    side->walk.is_lazy = true;
    side->item = (struct tree_item){ 0 };
    side->has_item = false;
}

/* < 0: the item of `a` comes first, or `b` has none. */
static int side_compare(const struct tree_diff_side *a, const struct tree_diff_side *b)
{
    if (!a->has_item || !b->has_item) {
        return b->has_item - a->has_item;
    }
    uint64_t left = a->item.order;
    uint64_t right = b->item.order;
    if (left != right || a->item.key.data == b->item.key.data) {
        return (left > right) - (left < right);
    }
    tree_text_check(b->item.key, a->item.key.size);
    return tree_key_compare_lazy(a->item.key, b->item.key);
}

void tree_diff_begin(struct tree_diff *diff, const struct tree *old, const struct tree *new)
{
    side_begin(&diff->old, old, 0);
    side_begin(&diff->new, new, 0);
}

void tree_diff_seek_old(struct tree_diff *diff, const struct tree *old, uint64_t rank)
{
    side_begin(&diff->old, old, rank);
}

bool tree_diff_next(struct tree_diff *diff, struct tree_difference *out)
{
    struct tree_diff_side *a = &diff->old;
    struct tree_diff_side *b = &diff->new;
    for (;;) {
        while (!a->has_item && !b->has_item && tree_skip_shared(&a->walk, &b->walk) > 0) {
        }
        a->has_item = a->has_item || tree_next(&a->walk, &a->item);
        b->has_item = b->has_item || tree_next(&b->walk, &b->item);
        if (!a->has_item && !b->has_item) {
            return false;
        }
        int order = side_compare(a, b);
        a->has_item = a->has_item && order > 0;
        b->has_item = b->has_item && order < 0;
        if (order != 0 || !tree_text_is_same(a->item.value, b->item.value)) {
            *out = (struct tree_difference){ a->item, b->item, order <= 0, order >= 0 };
            return true;
        }
    }
}

bool tree_difference_check(const struct tree_difference *difference)
{
    if (!difference->has_new) {
        tree_text_check(difference->old.key, difference->old.key.size);
        return true;
    }
    tree_item_check(&difference->new);
    if (!difference->has_old || difference->old.value.size != difference->new.value.size) {
        return true;
    }
    tree_item_check(&difference->old);
    return !slice_equal(difference->old.value, difference->new.value);
}
