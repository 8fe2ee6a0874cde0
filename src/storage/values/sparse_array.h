/*
 * sparse_array.h — an array of bytes of a fixed size, stored as a radix tree of copy-on-write
 * pages.  It holds the bits of Bloom filters and the cells of sketches.
 *
 * A page is allocated when it is first written, so an array of zeros costs nothing at any size.
 * Copies share their nodes, and a change copies only the nodes on its path, as in
 * storage/btree/tree.h.
 *
 * An item touches many places that are far apart, so each cache line has its own checksum
 * (base/memory_checksum.h).  A checksum that was wrong before a change is still wrong after it.
 */
#pragma once

#include "base/defrag_step_interface.h"
#include "base/prefetch.h"
#include "storage/btree/tree.h"

enum {
    /* The number of cache lines of data in a page.  One more line holds their checksums. */
    SPARSE_PAGE_LINES = 15,
    SPARSE_PAGE_BYTES = SPARSE_PAGE_LINES * CACHE_LINE_BYTES,
    SPARSE_PAGE_MEMORY = SPARSE_PAGE_BYTES + CACHE_LINE_BYTES,
};

struct sparse_array {
    /* A counted reference to the root node, or NULL if no page is allocated. */
    struct sparse_node *root;
    /* The logical size of the array in bytes. */
    uint32_t size;
    /* The number of levels of inner nodes above the pages. */
    uint32_t levels;
    /* The number of pages that are allocated. */
    uint32_t pages;
    /* The memory that the array's nodes take, including nodes shared with copies. */
    uint32_t memory;
};

struct sparse_array sparse_array_make(uint32_t size);
struct sparse_array sparse_array_share(const struct sparse_array *array);
/* Empties the array in constant time.  tree_reclaim frees its nodes incrementally. */
void sparse_array_free(struct tree_heap *heap, struct sparse_array *array);
/* Defragments the array's nodes that have a single parent, from byte `offset` on.  Returns the
 * offset at which to resume, or the array's size when done.  `is_shared` says that the struct
 * array has several owners. */
uint32_t sparse_array_defrag(struct mover *mover, struct sparse_array *array, uint32_t offset,
                             bool is_shared);
/* Returns an upper bound for the memory of an array of `size` bytes with all its pages
 * allocated. */
uint64_t sparse_array_memory_max(uint64_t size);

/* ── bits ────────────────────────────────────────────────────────────────────────────────────── */

/* Returns whether a bit is set; bits are numbered from each byte's lowest.  It verifies the
 * checksum only if the bit is 0, and leaves the other case to sparse_array_check_bit. */
bool sparse_array_test_bit(const struct sparse_array *array, uint32_t bit);
void sparse_array_check_bit(const struct sparse_array *array, uint32_t bit);
void sparse_array_set_bits(struct tree_heap *heap, struct sparse_array *array, const uint32_t *bits,
                           size_t count);

/* ── cells: each must lie within one cache line ──────────────────────────────────────────────── */

/* Returns the cell at the byte `offset`, after verifying its cache line.  The pointer may be read
 * up to the end of that line, until the array changes. */
const void *sparse_array_cell(const struct sparse_array *array, uint32_t offset);
void sparse_array_prefetch(const struct sparse_array *array, uint32_t offset);

/* A cell that is being changed in place.  The array must not be used until sparse_edit_end. */
struct sparse_edit {
    /* The cell.  All of its cache line may be read and written. */
    void *cell;
    /* That line, and its checksum, which holds only its error until sparse_edit_end. */
    const void *line;
    uint32_t *seal;
};
/* Verifies the cell at the byte `offset`, and opens it for writing.  This allocates its page. */
struct sparse_edit sparse_array_edit(struct tree_heap *heap, struct sparse_array *array,
                                     uint32_t offset);
void sparse_edit_end(struct sparse_edit edit);

/* ── bytes: the range must be within the array, and its checksums are verified ───────────────── */

void sparse_array_get(const struct sparse_array *array, uint32_t offset, size_t size, void *out);
/* Appends `size` bytes from `offset` on to `out`. */
void sparse_array_read(const struct sparse_array *array, uint32_t offset, size_t size,
                       struct buffer *out);
/* Overwrites the bytes at `offset`.  With `is_sparse`, no page is allocated just to hold zeros. */
void sparse_array_write(struct tree_heap *heap, struct sparse_array *array, uint32_t offset,
                        struct slice bytes, bool is_sparse);

/* A run of consecutive allocated pages. */
struct sparse_run {
    uint32_t offset, size, pages;
};
/* Returns the run that starts at the rank-th allocated page, up to about `size_max` bytes.  `rank`
 * must be less than array->pages. */
struct sparse_run sparse_array_run(const struct sparse_array *array, uint32_t rank,
                                   size_t size_max);
