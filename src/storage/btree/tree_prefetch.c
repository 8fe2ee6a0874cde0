/*
 * tree_prefetch.c — the memory that a batch of items needs, fetched ahead of the lookups.
 *
 * As with keys (kv_prefetch.c) each step says where the next one is: a node a level, the orders of
 * a leaf, the item.  All items of a batch take a step before any of them takes the next, so they
 * wait together.  In inner nodes and leaves an order is looked for where it would stand if orders
 * were spread evenly, which those of hashes are.
 *
 * Read next: tree_inner.h, tree_leaf.h.
 */
#include "base/assert.h"
#include "base/prefetch.h"
#include "storage/btree/tree_inner.h"
#include "storage/btree/tree_leaf_bytes.h"

/* How far one of the batch has come. */
struct fetch {
    const struct tree_node *node;
    uint64_t end_order; /* which the node's items do not exceed */
    uint32_t level;     /* of the node, which may not have come yet */
    uint32_t guess;     /* where the order may stand in the node */
};

/* One level down. */
static void fetch_step(struct fetch *fetch, uint64_t order, struct slice key)
{
    const struct tree_inner *inner = tree_inner_of(fetch->node);
    uint32_t at = tree_inner_find(inner, order, key, &fetch->end_order);
    fetch->level -= 1;
    fetch->guess = tree_branch_guess(&inner->branches[at], fetch->level, order, fetch->end_order);
    fetch->node = inner->branches[at].node;
}

/* The item, if it is there, and the one before it; for a change, all that gives way to one like it
 * (tree_leaf.c). */
static void fetch_item(const struct fetch *fetch, const struct tree_wanted *wanted)
{
    const struct tree_leaf *leaf = tree_leaf_of(fetch->node);
    uint32_t at = tree_leaf_place(leaf, wanted->order, fetch->guess);
    if (at == leaf->node.count || leaf->node.size > TREE_LEAF_BYTES) {
        return; /* most of a long item comes by itself when it is read */
    }
    uint32_t offset = tree_leaf_offset(leaf, at);
    uint32_t size = tree_leaf_item_size(leaf, at);
    const char *place = (const char *)leaf + leaf_data(leaf, offset);
    prefetch(place - size, 2 * (size_t)size);
    if (!wanted->to_change || leaf_order(leaf, at) == wanted->order) {
        return;
    }
    prefetch(leaf->columns + at * sizeof(uint64_t), (leaf->node.count - at) * sizeof(uint64_t));
    if (leaf_front_gives_way(leaf, offset, size)) {
        prefetch(place, offset + size);
    } else {
        prefetch(place - (leaf->bytes - offset), leaf->bytes - offset);
    }
}

void tree_prefetch(const struct tree_wanted *wanted, uint32_t count)
{
    struct fetch fetches[TREE_PREFETCH_MAX];
    ASSERT(count <= TREE_PREFETCH_MAX);
    uint32_t levels = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct tree_node *root = wanted[i].tree->root;
        uint32_t level = root != NULL ? root->level : 0;
        fetches[i] = (struct fetch){ .node = root, .end_order = UINT64_MAX, .level = level };
        levels = level > levels ? level : levels;
    }
    for (; levels > 0; levels--) {
        for (uint32_t i = 0; i < count; i++) {
            if (fetches[i].level == levels) {
                fetch_step(&fetches[i], wanted[i].order, wanted[i].key);
            }
        }
        /* With nothing in between, or each would wait for the translation of its address alone. */
        for (uint32_t i = 0; i < count; i++) {
            if (fetches[i].level == levels - 1) {
                tree_node_fetch(fetches[i].node, levels - 1, fetches[i].guess);
            }
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        if (fetches[i].node != NULL) {
            fetch_item(&fetches[i], &wanted[i]);
        }
    }
}
