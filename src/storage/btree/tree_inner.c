/*
 * tree_inner.c — searches and changes the inner nodes of a tree (tree_inner.h).
 *
 * When the number of branches changes, they are copied out of their node into a struct strip.
 * Adjacent children that fit into one node are merged, and new nodes are built from the result.
 */
#include "storage/btree/tree_inner.h"

#include "base/assert.h"
#include "base/memory_checksum.h"
#include "storage/btree/tree_leaf.h"
#include "storage/kv/kv_entry.h"

static_assert(sizeof(struct tree_inner) + TREE_BRANCHES * sizeof(struct tree_branch) <= 2048,
              "a full inner node takes 2 KiB");

/* A temporary array of branches taken out of inner nodes, with the totals of their subtrees. */
struct strip {
    /* The level of the inner node that the branches came from. */
    unsigned level;
    uint32_t count;
    uint64_t items;
    uint64_t bytes;
    uint64_t memory;
    struct tree_branch branches[TREE_BRANCHES + TREE_ROW];
};

static void strip_tidy(struct tree_heap *heap, struct strip *strip, uint32_t begin, uint32_t end);

static struct tree_inner *inner_of(struct tree_node *node)
{
    return (struct tree_inner *)node;
}

/* ── finding ─────────────────────────────────────────────────────────────────────────────────── */

uint32_t tree_inner_seek(const struct tree_inner *inner, uint64_t *rank, uint32_t before)
{
    const struct tree_branch *branches = inner->branches;
    uint32_t last = inner->node.count - 1;
    if (*rank < inner->items / 2) {
        uint32_t at = 0;
        for (; at < last && *rank >= tree_branch_items(&branches[at]) + before; at++) {
            *rank -= tree_branch_items(&branches[at]);
        }
        return at;
    }
    uint32_t at = last;
    uint64_t begin = inner->items - tree_branch_items(&branches[last]);
    for (; at > 0 && *rank < begin + before; at--) {
        begin -= tree_branch_items(&branches[at - 1]);
    }
    *rank -= begin;
    return at;
}

static struct tree_item first_item(const struct tree_node *node)
{
    while (node->level > 0) {
        node = tree_inner_of(node)->branches[0].node;
    }
    struct tree_item item;
    (void)tree_leaf_item(tree_leaf_of(node), 0, 0, &item);
    tree_leaf_check(&item, /* is_lazy= */ true);
    return item;
}

uint64_t tree_branch_recount(const struct tree_branch *branch)
{
    uint64_t items = tree_node_sums(branch->node).items;
    ((struct tree_branch *)(uintptr_t)branch)->tally = items * TREE_TALLY_ITEM;
    seals_restored += 1;
    return items;
}

bool tree_branch_restore_order(const struct tree_branch *branch)
{
    uint64_t broken = seals_broken;
    uint64_t order = first_item(branch->node).order;
    if (LIKELY(order == branch->order) || seals_broken != broken) {
        return false;
    }
    ((struct tree_branch *)(uintptr_t)branch)->order = order;
    seals_restored += 1;
    return true;
}

/* This is a galloping search, which starts where `order` would be if the sort keys were spread
 * evenly. */
uint32_t tree_inner_find(const struct tree_inner *inner, uint64_t order, struct slice key,
                         uint64_t *end_order)
{
    /* Every branch before `begin` starts at or before (order, key). */
    uint32_t begin = 0;
    uint32_t end = inner->node.count;
    uint32_t at = tree_order_guess(inner->branches[0].order, *end_order, order, end);
    for (uint32_t step = 1; begin < end; step *= 2) {
        at = at >= begin && at < end ? at : (begin + end) / 2;
        const struct tree_branch *branch = &inner->branches[at];
        bool is_behind = branch->order > order;
        if (branch->order == order) {
            is_behind = slice_compare_lazy(first_item(branch->node).key, key) > 0;
        }
        begin = is_behind ? begin : at + 1;
        end = is_behind ? at : end;
        /* If this step leaves [begin, end), the next iteration bisects instead. */
        at = is_behind ? at - step : at + step;
    }
    *end_order = begin < inner->node.count ? inner->branches[begin].order : *end_order;
    return begin == 0 ? 0 : begin - 1;
}

/* ── strips ──────────────────────────────────────────────────────────────────────────────────── */

uint64_t tree_node_order(const struct tree_node *node)
{
    return node->level == 0 ? tree_leaf_order(tree_leaf_of(node))
                            : tree_inner_of(node)->branches[0].order;
}

static struct tree_branch branch_of(struct tree_node *node)
{
    return (struct tree_branch){ node, tree_node_sums(node).items * TREE_TALLY_ITEM,
                                 tree_node_order(node) };
}

/* Initialises an empty temporary array of branches.  A struct initialiser would also clear the
 * array, which takes kilobytes. */
static void strip_begin(struct strip *strip, unsigned level)
{
    strip->level = level;
    strip->count = 0;
    strip->items = strip->bytes = strip->memory = 0;
}

/* Appends the inner node's branches to the temporary array `strip`, and consumes a reference to the
 * node. */
static void strip_take(struct tree_heap *heap, struct strip *strip, struct tree_node *node)
{
    const struct tree_inner *inner = tree_inner_of(node);
    ASSERT(strip->count + node->count <= ARRAY_COUNT(strip->branches));
    memcpy(strip->branches + strip->count, inner->branches, node->count * sizeof(*inner->branches));
    strip->count += node->count;
    strip->items += inner->items;
    strip->bytes += inner->bytes;
    strip->memory += inner->memory;
    if (node->refs == 1) {
        tree_node_free(heap, node);
        return;
    }
    node->refs -= 1;
    for (uint32_t i = 0; i < node->count; i++) {
        tree_node_ref(inner->branches[i].node);
    }
}

/* Replaces `removed` branches at index `at` of the temporary array `strip` with the nodes in `row`.
 * The caller updates the array's totals. */
static void strip_splice(struct strip *strip, uint32_t at, uint32_t removed,
                         const struct tree_row *row)
{
    struct tree_branch *branches = strip->branches;
    uint32_t count = strip->count - removed + row->count;
    ASSERT(count <= ARRAY_COUNT(strip->branches));
    memmove(branches + at + row->count, branches + at + removed,
            (strip->count - at - removed) * sizeof(*branches));
    for (uint32_t i = 0; i < row->count; i++) {
        branches[at + i] = branch_of(row->nodes[i]);
    }
    strip->count = count;
}

/* Returns a new inner node with the branches [begin, end) of the temporary array `strip`, whose
 * totals must be those of exactly that range. */
static struct tree_node *strip_node(struct tree_heap *heap, const struct strip *strip,
                                    uint32_t begin, uint32_t end)
{
    size_t bytes = (end - begin) * sizeof(struct tree_branch);
    size_t size = kv_size_class(sizeof(struct tree_inner) + bytes);
    struct tree_node *node = tree_node_new(heap, size, strip->level);
    struct tree_inner *inner = inner_of(node);
    node->count = end - begin;
    inner->items = strip->items;
    inner->bytes = strip->bytes;
    inner->memory = strip->memory;
    memcpy(inner->branches, strip->branches + begin, bytes);
    return node;
}

/* Splits the branches of the temporary array `strip` into two new nodes, of which the left one gets
 * `cut` branches. */
static void strip_halve(struct tree_heap *heap, struct strip *strip, uint32_t cut,
                        struct tree_row *out)
{
    /* Only the smaller half is summed, because summing has to read each child node. */
    bool is_left = cut < strip->count / 2;
    uint32_t begin = is_left ? 0 : cut;
    uint32_t end = is_left ? cut : strip->count;
    struct tree_sums half = { 0 };
    for (uint32_t i = begin; i < end; i++) {
        struct tree_sums sums = tree_node_sums(strip->branches[i].node);
        half.items += sums.items;
        half.bytes += sums.bytes;
        half.memory += sums.memory;
    }
    strip->items -= half.items;
    strip->bytes -= half.bytes;
    strip->memory -= half.memory;
    out->count = 2;
    out->nodes[is_left ? 1 : 0] =
        strip_node(heap, strip, is_left ? cut : 0, is_left ? strip->count : cut);
    strip->items = half.items;
    strip->bytes = half.bytes;
    strip->memory = half.memory;
    out->nodes[is_left ? 0 : 1] = strip_node(heap, strip, begin, end);
}

/* ── joining ─────────────────────────────────────────────────────────────────────────────────── */

static uint64_t node_weight(const struct tree_node *node)
{
    return node->level == 0 ? tree_leaf_weight(tree_leaf_of(node)) : node->count;
}

static uint64_t quarter(const struct tree_node *node)
{
    return node->level == 0 ? TREE_LEAF_BYTES / 4 : TREE_BRANCHES / 4;
}

bool tree_node_is_sparse(const struct tree_node *node)
{
    return node_weight(node) < quarter(node);
}

static bool nodes_fit(const struct tree_node *left, const struct tree_node *right)
{
    return node_weight(left) + node_weight(right) <= quarter(left) * 3;
}

static struct tree_node *nodes_join(struct tree_heap *heap, struct tree_node *left,
                                    struct tree_node *right)
{
    if (left->level == 0) {
        return tree_leaf_join(heap, left, right);
    }
    struct strip strip;
    strip_begin(&strip, left->level);
    strip_take(heap, &strip, left);
    uint32_t seam = strip.count;
    strip_take(heap, &strip, right);
    strip_tidy(heap, &strip, seam - 1, seam);
    return strip_node(heap, &strip, 0, strip.count);
}

/* Merges the child of each branch in [begin, end) with its right neighbour, if the two fit into one
 * node. */
static void strip_tidy(struct tree_heap *heap, struct strip *strip, uint32_t begin, uint32_t end)
{
    for (uint32_t at = end; at-- > begin;) {
        struct tree_branch *branch = &strip->branches[at];
        if (at + 1 >= strip->count || !nodes_fit(branch->node, branch[1].node)) {
            continue;
        }
        strip->memory -= tree_node_sums(branch->node).memory;
        strip->memory -= tree_node_sums(branch[1].node).memory;
        struct tree_row joined = { { nodes_join(heap, branch->node, branch[1].node) }, 1 };
        strip->memory += tree_node_sums(joined.nodes[0]).memory;
        strip_splice(strip, at, 2, &joined);
    }
}

/* ── changing ────────────────────────────────────────────────────────────────────────────────── */

struct tree_node *tree_inner_new(struct tree_heap *heap, const struct tree_row *row)
{
    struct strip strip;
    strip_begin(&strip, row->nodes[0]->level + 1u);
    for (uint32_t i = 0; i < row->count; i++) {
        struct tree_sums sums = tree_node_sums(row->nodes[i]);
        strip.items += sums.items;
        strip.bytes += sums.bytes;
        strip.memory += sums.memory;
    }
    strip_splice(&strip, 0, 0, row);
    strip_tidy(heap, &strip, 0, row->count);
    return strip_node(heap, &strip, 0, strip.count);
}

struct tree_node *tree_inner_only(struct tree_heap *heap, struct tree_node *node)
{
    ASSERT(node->count == 1);
    struct strip strip;
    strip_begin(&strip, node->level);
    strip_take(heap, &strip, node);
    return strip.branches[0].node;
}

struct tree_inner *tree_inner_own(struct tree_heap *heap, struct tree_node *node)
{
    if (node->refs == 1) {
        return inner_of(node);
    }
    struct strip strip;
    strip_begin(&strip, node->level);
    strip_take(heap, &strip, node);
    return inner_of(strip_node(heap, &strip, 0, strip.count));
}

/* Returns whether the child at `at` is underfull and can be merged with a neighbour.  The
 * neighbours are read only for an underfull child, since that may cause cache misses. */
static bool has_to_join(const struct tree_inner *inner, uint32_t at)
{
    const struct tree_branch *branch = &inner->branches[at];
    return tree_node_is_sparse(branch->node) &&
           ((at > 0 && nodes_fit(branch[-1].node, branch->node)) ||
            (at + 1 < inner->node.count && nodes_fit(branch->node, branch[1].node)));
}

void tree_inner_splice(struct tree_heap *heap, struct tree_inner *inner, uint32_t at,
                       uint32_t removed, const struct tree_sums *gone, const struct tree_row *row,
                       struct tree_row *out)
{
    ASSERT(inner->node.refs == 1);
    struct tree_sums come = { 0 };
    for (uint32_t i = 0; i < row->count; i++) {
        struct tree_sums sums = tree_node_sums(row->nodes[i]);
        come.items += sums.items;
        come.bytes += sums.bytes;
        come.memory += sums.memory;
        come.weight += sums.weight;
    }
    inner->items += come.items - gone->items;
    inner->bytes += come.bytes - gone->bytes;
    inner->memory += come.memory - gone->memory;
    *out = (struct tree_row){ { &inner->node }, 1 };
    if (row->count == 1 && removed == 1) {
        inner->branches[at] = branch_of(row->nodes[0]);
        if (come.weight >= gone->weight || !has_to_join(inner, at)) {
            return;
        }
    }
    struct strip strip;
    strip_begin(&strip, inner->node.level);
    strip_take(heap, &strip, &inner->node);
    strip_splice(&strip, at, removed, row);
    bool is_first = at == 0;
    bool is_last = at + row->count == strip.count;
    strip_tidy(heap, &strip, is_first ? 0 : at - 1, at + row->count);
    if (strip.count > TREE_BRANCHES) {
        /* A node that grows at either end is split there, so that sequential insertions leave full
         * nodes behind. */
        uint32_t cut = is_last    ? TREE_BRANCHES
                       : is_first ? strip.count - TREE_BRANCHES
                                  : strip.count / 2;
        strip_halve(heap, &strip, cut, out);
        return;
    }
    out->count = strip.count == 0 ? 0 : 1;
    out->nodes[0] = strip.count == 0 ? NULL : strip_node(heap, &strip, 0, strip.count);
}
