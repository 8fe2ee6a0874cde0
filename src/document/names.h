/*
 * names.h — the index that finds the page of a member in a paged object (pages.h).
 *
 * An *entry* is a u64: the upper half of the name's hash, above the id of the page.  The entries of
 * an object are sorted, and cut into buckets between different hashes.  A bucket is a row whose
 * order is the id of the object's head, above the highest hash that it may hold.
 *
 * The hash has no secret, so a client can make names collide.  A hash with too many entries is
 * *crowded*: they become one entry with page 0, and from then on its names are found by reading the
 * whole object, which costs steps.  So buckets stay small, and other names are not affected.
 */
#pragma once

#include "base/endian.h"
#include "document/document.h"

/* The entries that have this name's hash. */
struct slice doc_names_find(struct doc *doc, uint32_t head, struct slice name);

static inline bool doc_names_are_crowded(struct slice entries)
{
    return entries.size > 0 && load_u32(entries.data) == 0;
}

static inline uint32_t doc_names_take_page(struct slice *entries)
{
    uint32_t page = load_u32(entries->data);
    *entries = slice_make(entries->data + sizeof(uint64_t), entries->size - sizeof(uint64_t));
    return page;
}

/* Appends an entry for each member in a page. */
void doc_names_collect(struct slice body, uint32_t page, struct buffer *entries);
/* Removes the entries `before`, and adds those `after`.  Overwrites both. */
void doc_names_update(struct doc *doc, uint32_t head, struct buffer *before, struct buffer *after);
void doc_names_drop(struct doc *doc, uint32_t head);
