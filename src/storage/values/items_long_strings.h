/*
 * items_long_strings.h — serialises an item with a long string (tree.h) in parts, so that a
 * snapshot never has to handle it whole.  A part may appear wherever packed text may
 * (packed_encoding.h):
 *
 *   u8 0, u8 1 for a row of `members`, u32 size of the member, u32 size of the value,
 *   u32 offset in member and value concatenated, u64 number, bytes of either member or value
 *
 * The number matters only in the last part.  It is the score, the field's expiry time, or the order
 * of a row (btree_backed_type_helpers.h).  The parts are collected in the tree heap, and the item
 * is inserted after the last one.
 */
#pragma once

#include "storage/values/items_large_value.h"

/* Returns whether the item at `rank` is serialised in parts.  Streams could hold long items before
 * cluster version 0.4, so theirs are split only once the heap has received a long string in parts
 * or from a staged value (heap->has_long_texts). */
bool items_long_is_at(const struct items_large *large, uint64_t rank);
/* Appends the part of a long item that starts at *offset, and advances *offset.  After the last
 * part it returns true and resets *offset to 0. */
bool items_long_write(const struct items_large *large, uint64_t rank, uint32_t *offset,
                      struct buffer *out);

static inline bool items_long_is_part(struct slice text)
{
    return text.size > 0 && text.data[0] == 0;
}

enum long_read { LONG_MALFORMED, LONG_MORE, LONG_WHOLE };
/* Reads one untrusted part of a long item into the heap.  After it returns LONG_WHOLE, the caller
 * may insert the item with items_long_put. */
[[nodiscard]] enum long_read items_long_read(struct tree_heap *heap, enum kv_type type,
                                             struct slice part);
/* Adds the long item, whose parts have all been read, to the value after its existing items. */
void items_long_put(struct items_large *large, struct slice last_part);
/* Discards the parts of a long item that have been read so far. */
void items_long_forget(struct tree_heap *heap);
