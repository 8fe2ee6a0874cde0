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
    uint32_t guess;     /* where the order may stand in the node */
};

/* One level down. */
static void fetch_step(struct fetch *fetch, uint64_t order, struct slice key)
{
    const struct tree_inner *inner = tree_inner_of(fetch->node);
    uint32_t at = tree_inner_find(inner, order, key, &fetch->end_order);
    fetch->guess =
        tree_branch_fetch(&inner->branches[at], inner->node.level - 1u, order, fetch->end_order);
    fetch->node = inner->branches[at].node;
}

/* The item, if it is there; for a change, all between its place and the nearer end, which gives way
 * (tree_leaf.c). */
static void fetch_item(const struct fetch *fetch, const struct tree_wanted *wanted)
{
    const struct tree_leaf *leaf = tree_leaf_of(fetch->node);
    uint32_t at = tree_leaf_place(leaf, wanted->order, fetch->guess);
    if (at == leaf->node.count || leaf->node.size > TREE_LEAF_BYTES) {
        return; /* most of a long item comes by itself when it is read */
    }
    struct tree_item item;
    uint32_t offset = tree_leaf_offset(leaf, at);
    uint32_t size = tree_leaf_item(leaf, at, offset, &item);
    const char *begin = item.key.data;
    const char *end = begin + size;
    if (wanted->to_change && offset < leaf->bytes / 2) {
        end += offset;
    } else if (wanted->to_change) {
        begin -= leaf->bytes - offset - size;
    }
    prefetch(begin, (size_t)(end - begin) + 1);
}

void tree_prefetch(const struct tree_wanted *wanted, uint32_t count)
{
    struct fetch fetches[TREE_PREFETCH_MAX];
    ASSERT(count <= TREE_PREFETCH_MAX);
    uint32_t levels = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct tree_node *root = wanted[i].tree->root;
        fetches[i] = (struct fetch){ .node = root, .end_order = UINT64_MAX };
        levels = root != NULL && root->level > levels ? root->level : levels;
    }
    for (; levels > 0; levels--) {
        for (uint32_t i = 0; i < count; i++) {
            if (fetches[i].node != NULL && fetches[i].node->level == levels) {
                fetch_step(&fetches[i], wanted[i].order, wanted[i].key);
            }
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        if (fetches[i].node != NULL) {
            fetch_item(&fetches[i], &wanted[i]);
        }
    }
}
