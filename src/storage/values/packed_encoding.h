/*
 * packed_encoding.h — the packed encoding of items.  It stores a small collection inside its entry,
 * and the chunks in which a large collection is written to snapshots and to the log.
 *
 *   u8 count (1 to ITEMS_SMALL_MAX), and for each item in order:
 *       varint size, bytes     the element, member or field
 *       varint size, bytes     of a hash only: the field's value
 *       f64                    of a sorted set only: the score
 *
 * In chunks of a hash whose fields expire (hash_field_expiry.h), the top bit of the count is set,
 * and each field is followed by a u64: its deadline or 0.  An empty text means no items.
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

/* Returns whether the packed fields are followed by expiry times.  Only chunks of a large hash have
 * those, never a small collection. */
static inline bool packed_has_expiries(struct slice text)
{
    return packed_count(text) > ITEMS_SMALL_MAX;
}

/* packed_size returns the size of an item's encoding.  packed_write writes that encoding, and
 * returns the address after it. */
size_t packed_size(enum kv_type type, const struct item *item);
char *packed_write(enum kv_type type, const struct item *item, char *to);
/* Decodes one item of validated packed text, and returns the address after it.  The first item is
 * at text.data + 1. */
const char *packed_read(enum kv_type type, const char *from, struct item *out_item);
/* Skips `count` items of validated packed text, and returns the address after them. */
const char *packed_skip(enum kv_type type, const char *from, uint32_t count);
/* Finds a member in validated packed text.  Returns the address of its item and sets *out_rank, or
 * returns NULL if it is not there. */
const char *packed_find(enum kv_type type, struct slice text, struct slice member,
                        uint32_t *out_rank);
/* Returns whether untrusted bytes are a valid packed encoding for this type: at least one item, no
 * trailing bytes, and for a sorted set the right order. */
[[nodiscard]] bool packed_is_good(enum kv_type type, struct slice text);

/* Compares two sorted set items by score, and then by the member's bytes.  The result is negative,
 * 0 or positive, like that of memcmp. */
int item_compare_scored(const struct item *a, const struct item *b);
