/*
 * sparse_array.c — see sparse_array.h.
 */
#include "storage/values/sparse_array.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/memory_checksum.h"

enum {
    FREE_STEP_BYTES = 4 << 10,
    FANOUT_BITS = 5,
    FANOUT = 1 << FANOUT_BITS,
    LINE_BYTES = CACHE_LINE_BYTES,
    PAGE_BYTES = SPARSE_PAGE_BYTES,
    PAGE_BITS = 8 * PAGE_BYTES
};

struct sparse_node {
    uint32_t refs;
};

/* A leaf of the array's radix tree: cache lines of data, with a checksum for each.  The last page
 * has only as many lines as it needs. */
struct page {
    struct sparse_node node;
    uint32_t seals[SPARSE_PAGE_LINES];
    unsigned char bytes[];
};
static_assert(sizeof(struct page) == LINE_BYTES, "the lines of a page are cache lines");

struct branch {
    alignas(LINE_BYTES) struct sparse_node node;
    /* The node's height in the radix tree.  At level 1 its children are pages. */
    uint32_t level;
    /* The number of allocated pages in this subtree. */
    uint32_t pages;
    /* The number of children already released while this node is being freed incrementally. */
    uint32_t dropped;
    /* The number of the array's bytes from this subtree's first page on. */
    uint32_t rest_bytes;
    struct tree_deferred_free deferred_free;
    struct sparse_node *children[FANOUT];
};

static const alignas(LINE_BYTES) char zeros[PAGE_BYTES];

static struct page *as_page(struct sparse_node *node)
{
    return (void *)node;
}

static struct branch *as_branch(struct sparse_node *node)
{
    return (void *)node;
}

static uint32_t child_of(uint32_t page, uint32_t level)
{
    return page >> FANOUT_BITS * (level - 1) & (FANOUT - 1);
}

static uint32_t line_sum(const void *bytes, size_t line)
{
    return seal_sum(0, slice_make((const char *)bytes + line * LINE_BYTES, LINE_BYTES));
}

static void line_check(const struct page *page, size_t line)
{
    seals_broken += page->seals[line] != line_sum(page->bytes, line);
}

/* ── nodes ───────────────────────────────────────────────────────────────────────────────────── */

/* `rest_bytes` is the number of the array's bytes from the node's first page on. */
static uint32_t node_memory(uint32_t rest_bytes, uint32_t level)
{
    uint32_t bytes = rest_bytes < PAGE_BYTES ? rest_bytes : PAGE_BYTES;
    return level > 0 ? sizeof(struct branch)
                     : (1 + (bytes + LINE_BYTES - 1) / LINE_BYTES) * LINE_BYTES;
}

struct sparse_array sparse_array_make(uint32_t size)
{
    struct sparse_array array = { .size = size };
    for (uint64_t reach = PAGE_BYTES; reach < size; reach *= FANOUT) {
        array.levels += 1;
    }
    return array;
}

uint64_t sparse_array_memory_max(uint64_t size)
{
    uint64_t nodes = (size + PAGE_BYTES - 1) / PAGE_BYTES;
    uint64_t memory = nodes * SPARSE_PAGE_MEMORY;
    while (nodes > 1) {
        nodes = (nodes + FANOUT - 1) / FANOUT;
        memory += nodes * sizeof(struct branch);
    }
    return memory;
}

static void node_share(struct sparse_node *node)
{
    if (node != NULL) {
        node->refs += 1;
    }
}

struct sparse_array sparse_array_share(const struct sparse_array *array)
{
    node_share(array->root);
    return *array;
}

static void node_unref(struct tree_heap *heap, struct sparse_node *node, uint32_t level,
                       uint32_t page_memory)
{
    if (node == NULL || --node->refs > 0) {
        return;
    }
    if (level > 0) {
        as_branch(node)->deferred_free.next = heap->deferred_free;
        heap->deferred_free = &as_branch(node)->deferred_free;
    } else {
        tree_heap_count(heap, -(int64_t)page_memory);
        mem_free(node);
    }
}

static void branch_free(struct tree_deferred_free *deferred_free, struct tree_heap *heap)
{
    struct branch *branch = OWNER_OF(deferred_free, struct branch, deferred_free);
    uint64_t bytes = heap->nodes_bytes;
    while (branch->dropped < FANOUT) {
        if (bytes - heap->nodes_bytes >= FREE_STEP_BYTES) {
            deferred_free->next = heap->deferred_free;
            heap->deferred_free = deferred_free;
            return;
        }
        uint32_t child = branch->dropped++;
        node_unref(heap, branch->children[child], branch->level - 1,
                   node_memory(branch->rest_bytes - child * PAGE_BYTES, 0));
    }
    tree_heap_count(heap, -(int64_t)sizeof(*branch));
    mem_free(branch);
}

void sparse_array_free(struct tree_heap *heap, struct sparse_array *array)
{
    node_unref(heap, array->root, array->levels, node_memory(array->size, 0));
    *array = sparse_array_make(array->size);
}

/* Returns a new node that only this array owns: a copy of the shared node `old`, or an empty node
 * if `old` is NULL.  It lies on the path to the page `number`. */
static struct sparse_node *node_renew(struct tree_heap *heap, struct sparse_array *array,
                                      struct sparse_node *old, uint32_t level, uint32_t number)
{
    uint32_t first = number >> FANOUT_BITS * level << FANOUT_BITS * level;
    uint32_t rest_bytes = array->size - first * PAGE_BYTES;
    uint32_t memory = node_memory(rest_bytes, level);
    struct sparse_node *node = mem_zalloc_aligned(LINE_BYTES, memory);
    tree_heap_count(heap, memory);
    if (old != NULL) {
        memcpy(node, old, memory);
        old->refs -= 1;
        for (uint32_t i = 0; level > 0 && i < FANOUT; i++) {
            node_share(as_branch(node)->children[i]);
        }
    } else if (level > 0) {
        as_branch(node)->level = level;
        as_branch(node)->rest_bytes = rest_bytes;
        as_branch(node)->deferred_free.free_step = branch_free;
    } else {
        uint32_t seal = line_sum(zeros, 0);
        for (uint32_t line = 0; line < SPARSE_PAGE_LINES; line++) {
            as_page(node)->seals[line] = seal;
        }
    }
    array->memory += old == NULL ? memory : 0;
    node->refs = 1;
    return node;
}

static ALWAYS_INLINE const struct page *page_find(const struct sparse_array *array, uint32_t number)
{
    struct sparse_node *node = array->root;
    for (uint32_t level = array->levels; level > 0 && node != NULL; level--) {
        node = as_branch(node)->children[child_of(number, level)];
    }
    return as_page(node);
}

static struct page *path_renew(struct tree_heap *heap, struct sparse_array *array, uint32_t number)
{
    bool is_new = page_find(array, number) == NULL;
    struct sparse_node **link = &array->root;
    array->pages += is_new;
    for (uint32_t level = array->levels;; level--) {
        if (*link == NULL || (*link)->refs > 1) {
            *link = node_renew(heap, array, *link, level, number);
        }
        if (level == 0) {
            return as_page(*link);
        }
        as_branch(*link)->pages += is_new;
        link = &as_branch(*link)->children[child_of(number, level)];
    }
}

/* Returns a page for writing.  If it is missing or shared, it is allocated or copied first. */
static ALWAYS_INLINE struct page *page_own(struct tree_heap *heap, struct sparse_array *array,
                                           uint32_t number)
{
    struct sparse_node *node = array->root;
    for (uint32_t level = array->levels; LIKELY(node != NULL && node->refs == 1); level--) {
        if (level == 0) {
            return as_page(node);
        }
        node = as_branch(node)->children[child_of(number, level)];
    }
    return path_renew(heap, array, number);
}

/* Returns the byte offset of the rank-th allocated page, counting from 0. */
static uint32_t page_offset(const struct sparse_array *array, uint32_t rank)
{
    ASSERT(rank < array->pages);
    struct sparse_node *node = array->root;
    uint32_t number = 0;
    for (uint32_t level = array->levels; level > 0; level--) {
        const struct branch *branch = as_branch(node);
        for (uint32_t i = 0;; i++) {
            ASSERT(i < FANOUT);
            node = branch->children[i];
            uint32_t pages = node == NULL ? 0 : level == 1 ? 1 : as_branch(node)->pages;
            if (rank < pages) {
                number = number * FANOUT + i;
                break;
            }
            rank -= pages;
        }
    }
    return number * PAGE_BYTES;
}

struct sparse_run sparse_array_run(const struct sparse_array *array, uint32_t rank, size_t size_max)
{
    uint32_t begin = page_offset(array, rank);
    uint32_t end = begin + PAGE_BYTES;
    while (end - begin < size_max && ++rank < array->pages && page_offset(array, rank) == end) {
        end += PAGE_BYTES;
    }
    return (struct sparse_run){ .offset = begin,
                                .size = (end < array->size ? end : array->size) - begin,
                                .pages = (end - begin) / PAGE_BYTES };
}

/* A moved node stays aligned to a cache line, because its size and its allocator size class are
 * both multiples of a line. */
uint32_t sparse_array_defrag(struct mover *mover, struct sparse_array *array, uint32_t offset,
                             bool is_shared)
{
    uint64_t number = offset / PAGE_BYTES;
    do {
        struct sparse_node **link = &array->root;
        bool is_below_shared = is_shared;
        /* The number of pages that the current node spans. */
        uint64_t pages = 0;
        for (uint32_t level = array->levels;; level--) {
            pages = UINT64_C(1) << FANOUT_BITS * level;
            if (*link != NULL && (*link)->refs == 1 && number % pages == 0) {
                uint32_t memory = node_memory(array->size - (uint32_t)number * PAGE_BYTES, level);
                *link = mover_offer(mover, *link, memory, is_below_shared);
            } else {
                mover->seen += *link == NULL || level == 0;
            }
            if (*link == NULL || level == 0) {
                break;
            }
            is_below_shared |= (*link)->refs > 1;
            link = &as_branch(*link)->children[child_of((uint32_t)number, level)];
        }
        number += pages - number % pages;
    } while (number * PAGE_BYTES < array->size && mover_has_budget(mover));
    return number * PAGE_BYTES < array->size ? (uint32_t)number * PAGE_BYTES : array->size;
}

/* ── bits ────────────────────────────────────────────────────────────────────────────────────── */

bool sparse_array_test_bit(const struct sparse_array *array, uint32_t bit)
{
    const struct page *page = page_find(array, bit / PAGE_BITS);
    uint32_t at = bit % PAGE_BITS / 8;
    bool is_set = page != NULL && (page->bytes[at] >> bit % 8 & 1) != 0;
    if (!is_set && page != NULL) {
        line_check(page, at / LINE_BYTES);
    }
    return is_set;
}

void sparse_array_check_bit(const struct sparse_array *array, uint32_t bit)
{
    const struct page *page = page_find(array, bit / PAGE_BITS);
    if (page != NULL) {
        line_check(page, bit % PAGE_BITS / 8 / LINE_BYTES);
    }
}

/* Returns the checksum of a cache line in which only this bit is set.  Such a line is found as a
 * window into a static table. */
static uint32_t single_sum(uint32_t bit)
{
    static const unsigned char single[9][LINE_BYTES] = { { 0 },  { 1 },  { 2 },  { 4 },  { 8 },
                                                         { 16 }, { 32 }, { 64 }, { 128 } };
    return line_sum(
        (const char *)single + (size_t)(1 + bit % 8) * LINE_BYTES - bit / 8 % LINE_BYTES, 0);
}

/* The checksums are linear, so setting a bit changes any line's checksum by the same XOR as it
 * changes that of a line of zeros. */
void sparse_array_set_bits(struct tree_heap *heap, struct sparse_array *array, const uint32_t *bits,
                           size_t count)
{
    uint32_t zeros_sum = line_sum(zeros, 0);
    for (const uint32_t *bit = bits; bit < bits + count; bit++) {
        struct page *page = page_own(heap, array, *bit / PAGE_BITS);
        uint32_t at = *bit % PAGE_BITS / 8;
        unsigned char mask = (unsigned char)(1u << *bit % 8);
        if ((page->bytes[at] & mask) == 0) {
            page->bytes[at] |= mask;
            page->seals[at / LINE_BYTES] ^= single_sum(*bit) ^ zeros_sum;
        }
    }
}

/* ── cells ───────────────────────────────────────────────────────────────────────────────────── */

const void *sparse_array_cell(const struct sparse_array *array, uint32_t offset)
{
    ASSERT(offset < array->size);
    const struct page *page = page_find(array, offset / PAGE_BYTES);
    uint32_t at = offset % PAGE_BYTES;
    if (page == NULL) {
        return &zeros[at];
    }
    line_check(page, at / LINE_BYTES);
    return &page->bytes[at];
}

void sparse_array_prefetch(const struct sparse_array *array, uint32_t offset)
{
    const struct page *page = page_find(array, offset / PAGE_BYTES);
    if (page != NULL) {
        prefetch_line(page);
        prefetch_line(&page->bytes[offset % PAGE_BYTES]);
    }
}

struct sparse_edit sparse_array_edit(struct tree_heap *heap, struct sparse_array *array,
                                     uint32_t offset)
{
    ASSERT(offset < array->size);
    struct page *page = page_own(heap, array, offset / PAGE_BYTES);
    uint32_t at = offset % PAGE_BYTES;
    uint32_t *seal = &page->seals[at / LINE_BYTES];
    *seal ^= line_sum(page->bytes, at / LINE_BYTES);
    seals_broken += *seal != 0;
    return (struct sparse_edit){ &page->bytes[at], &page->bytes[at - at % LINE_BYTES], seal };
}

void sparse_edit_end(struct sparse_edit edit)
{
    *edit.seal ^= line_sum(edit.line, 0);
}

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

void sparse_array_get(const struct sparse_array *array, uint32_t offset, size_t size, void *out)
{
    ASSERT(offset + size <= array->size);
    for (uint32_t number = offset / PAGE_BYTES, at = offset % PAGE_BYTES; size > 0;
         number++, at = 0) {
        const struct page *page = page_find(array, number);
        size_t part = size < PAGE_BYTES - at ? size : PAGE_BYTES - at;
        for (size_t line = at / LINE_BYTES; page != NULL && line * LINE_BYTES < at + part; line++) {
            line_check(page, line);
        }
        out = mempcpy(out, page != NULL ? (const char *)page->bytes + at : zeros, part);
        size -= part;
    }
}

void sparse_array_read(const struct sparse_array *array, uint32_t offset, size_t size,
                       struct buffer *out)
{
    sparse_array_get(array, offset, size, buffer_reserve(out, size));
    out->size += size;
}

static void seals_toggle(struct page *page, size_t at, size_t size)
{
    for (size_t line = at / LINE_BYTES; line * LINE_BYTES < at + size; line++) {
        page->seals[line] ^= line_sum(page->bytes, line);
    }
}

void sparse_array_write(struct tree_heap *heap, struct sparse_array *array, uint32_t offset,
                        struct slice bytes, bool is_sparse)
{
    ASSERT(offset + bytes.size <= array->size);
    for (uint32_t number = offset / PAGE_BYTES, at = offset % PAGE_BYTES; bytes.size > 0;
         number++, at = 0) {
        size_t part = bytes.size < PAGE_BYTES - at ? bytes.size : PAGE_BYTES - at;
        bool is_new = page_find(array, number) == NULL;
        if (!is_new || !is_sparse || memcmp(bytes.data, zeros, part) != 0) {
            struct page *page = page_own(heap, array, number);
            seals_toggle(page, at, part);
            memcpy(page->bytes + at, bytes.data, part);
            seals_toggle(page, at, part);
        }
        bytes = slice_make(bytes.data + part, bytes.size - part);
    }
}
