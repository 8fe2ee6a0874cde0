/*
 * items_change.h — what makes one large collection of another, as text.
 *
 * The other one began as a copy of the first, so most of their nodes are the same (tree.h): finding
 * and writing the difference costs as much as was changed.
 *
 *   list     for each place that changes: varint elements before it, from the last one on, varint
 *            elements that go, varint elements that come, and these: varint size, bytes
 *   others   for each row: u8 (1: of `members`, 2: it goes), varint order, varint size and key,
 *            and unless it goes varint size and value
 *
 * A row of a hash or set is its member, of a sorted set the member with its score, without an order
 * of their own; other types have any (rows.h).  Rows of `members` of a hash are fields with
 * their expiry (u64).
 *
 * In the place of a long text (tree.h) and its size may stand varint 2^32 + n: the n-th of some
 * blocks that go with the change.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "storage/values/items_large.h"

enum { ITEMS_LENT_MAX = EFFECTS_BYTES_MAX / TREE_LONG_BYTES };

struct items_lent {
    uint32_t count;
    struct kv_block *blocks[ITEMS_LENT_MAX]; /* borrowed */
};

/* The value_ops of collections and rows.  Long texts are added to `lent`, unless that is NULL. */
MUST_USE bool items_diff(const struct items_large *from, const struct items_large *to,
                         size_t size_max, struct items_lent *lent, struct buffer *out);
MUST_USE bool items_apply_diff(struct items_large *large, struct slice text);
/* For any type.  False: the untrusted bytes are no diff, or leave nothing; the value is good for
 * nothing but freeing then.  lent may be NULL. */
MUST_USE bool items_change_apply(struct items_large *large, struct slice text,
                                 const struct items_lent *lent);
