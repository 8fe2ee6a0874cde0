/*
 * items_long.h — an item with a long text (tree.h) as parts, so that a snapshot never handles it
 * whole.  A part stands where packed text may (packed.h):
 *
 *   u8 0, u8 1 for a row of `members`, u32 size of the member, u32 size of the value,
 *   u32 offset in the one behind the other, u64 number, bytes of one of them
 *
 * The number counts in the last part: the score, the field's expiry, or the order of a row
 * (rows.h).  The parts wait in the heap, and the last one puts the item.
 */
#pragma once

#include "storage/values/items_large.h"

/* Whether the item of this rank goes in parts.  A stream's row may have been long before cluster
 * version 0.4, so it does only in a heap that has got a long text by a way of that version. */
bool items_long_is_at(const struct items_large *large, uint64_t rank);
/* Appends the part at *offset and moves that on; true: it was the last one, and *offset is 0. */
bool items_long_write(const struct items_large *large, uint64_t rank, uint32_t *offset,
                      struct buffer *out);

static inline bool items_long_is_part(struct slice text)
{
    return text.size > 0 && text.data[0] == 0;
}

enum long_read { LONG_MALFORMED, LONG_MORE, LONG_WHOLE };
/* Takes a part of untrusted bytes.  After LONG_WHOLE items_long_put may follow. */
MUST_USE enum long_read items_long_read(struct tree_heap *heap, enum kv_type type,
                                        struct slice part);
/* Puts the item behind those there are. */
void items_long_put(struct items_large *large, struct slice last_part);
/* Drops what has arrived of an item. */
void items_long_forget(struct tree_heap *heap);
