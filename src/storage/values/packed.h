/*
 * packed.h — items as text: a small collection in its entry, and the pieces in which a large one is
 * written to snapshots and to the log.
 *
 *   u8 count (1 to ITEMS_SMALL_MAX), and for each item in order:
 *       varint size, bytes     the element, member or field
 *       varint size, bytes     of a hash only: the field's value
 *       f64                    of a sorted set only: the score
 *
 * Pieces of a hash whose fields expire (fields.h) have the top bit of the count set, and after each
 * field a u64: its deadline or 0.  No bytes at all: no items.
 *
 * Read next: items.h.
 */
#pragma once

#include "storage/values/items.h"

static inline uint32_t packed_count(struct slice text)
{
    return text.size == 0 ? 0 : (unsigned char)text.data[0];
}

enum { PACKED_HAS_EXPIRIES = 0x80 };

/* Then it is a piece, never a small collection. */
static inline bool packed_has_expiries(struct slice text)
{
    return packed_count(text) > ITEMS_SMALL_MAX;
}

/* How many bytes the item takes, and writes them; returns the byte after. */
size_t packed_size(enum kv_type type, const struct item *item);
char *packed_write(enum kv_type type, const struct item *item, char *to);
/* Reads an item of checked text; returns the byte after it.  The first one is at text.data + 1. */
const char *packed_read(enum kv_type type, const char *from, struct item *out_item);
/* The byte after so many items of checked text. */
const char *packed_skip(enum kv_type type, const char *from, uint32_t count);
/* Where the item of this member stands in checked text, and its rank; NULL: it is not there. */
const char *packed_find(enum kv_type type, struct slice text, struct slice member,
                        uint32_t *out_rank);
/* Untrusted bytes: true when they are items of this type, at least one, with nothing behind, and,
 * of a sorted set, in order. */
MUST_USE bool packed_is_good(enum kv_type type, struct slice text);

/* By score, then by the member's bytes: < 0, 0, > 0. */
int item_compare_scored(const struct item *a, const struct item *b);
