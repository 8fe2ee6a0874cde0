/*
 * bloom_bitmap.h — the bits of one layer of a Bloom filter: a radix tree of shared pages.
 *
 * A page exists once a bit of it is set, so an empty bitmap of any size costs nothing.  Copies
 * share their nodes, and a change copies only those on its path, as in storage/btree/tree.h.
 *
 * An item touches many bits far from each other.  So each cache line has a seal of its own
 * (base/seal.h).  A change leaves a broken seal broken.
 */
#pragma once

#include "base/mover.h"
#include "base/prefetch.h"
#include "storage/btree/tree.h"

enum {
    BITMAP_PAGE_LINES = 15, /* and one for their seals */
    BITMAP_PAGE_BYTES = BITMAP_PAGE_LINES * CACHE_LINE_BYTES,
    BITMAP_PAGE_MEMORY = BITMAP_PAGE_BYTES + CACHE_LINE_BYTES,
};

struct bitmap {
    struct bitmap_node *root; /* a share; NULL: all bits are 0 */
    uint32_t size;            /* in bytes */
    uint32_t levels;          /* of branches above the pages */
    uint32_t pages;           /* that exist */
    uint32_t memory;          /* of its nodes, shared or not */
};

struct bitmap bitmap_make(uint32_t size);
struct bitmap bitmap_share(const struct bitmap *bitmap);
/* In constant time: the heap frees the nodes in steps. */
void bitmap_free(struct tree_heap *heap, struct bitmap *bitmap);
/* Offers the nodes from this offset on that have one parent.  Returns the offset at which to go on,
 * which is the bitmap's size at the end.  is_shared: the struct bitmap has several owners. */
uint32_t bitmap_defrag(struct mover *mover, struct bitmap *bitmap, uint32_t offset, bool is_shared);
/* At most the memory of a bitmap that has all its pages. */
uint64_t bitmap_memory_max(uint64_t size);

/* A byte's lowest bit comes first.  bitmap_test checks the seal only if the bit is 0. */
bool bitmap_test(const struct bitmap *bitmap, uint32_t bit);
void bitmap_check(const struct bitmap *bitmap, uint32_t bit);
void bitmap_prefetch(const struct bitmap *bitmap, uint32_t bit);
void bitmap_set(struct tree_heap *heap, struct bitmap *bitmap, const uint32_t *bits, size_t count);

/* The bytes lie within the bitmap. */
void bitmap_read(const struct bitmap *bitmap, uint32_t offset, size_t size, struct buffer *out);
/* is_sparse: no page is made for zeros. */
void bitmap_write(struct tree_heap *heap, struct bitmap *bitmap, uint32_t offset,
                  struct slice bytes, bool is_sparse);
/* The offset of the page with this rank among those that exist. */
uint32_t bitmap_page_offset(const struct bitmap *bitmap, uint32_t rank);
