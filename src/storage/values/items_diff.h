/*
 * items_diff.h — encodes and applies the diff between two versions of a large collection.
 *
 * The new version began as a copy of the old one, so they share most tree nodes (tree.h).  The cost
 * of finding and writing the diff is proportional to the changes.
 *
 *   list     for each changed range: varint elements kept since the previous range, varint elements
 *            removed, varint elements inserted, and for each of those: varint size, bytes
 *   others   for each row: u8 (1: of `members`, 2: deleted), varint order, varint size and key,
 *            and unless it is deleted varint size and value
 *
 * A row of a hash or set is its member, and a row of a sorted set is the member with its score;
 * neither has an order of its own.  Other types may have any rows (btree_backed_type_helpers.h).
 * The `members` rows of a hash are fields with their expiry time (u64).
 *
 * A long string (tree.h) and its size may be replaced by the varint 2^32 + n, which refers to the
 * n-th of the blocks that accompany the diff.
 */
#pragma once

#include "base/buffer.h"
#include "storage/values/items_large_value.h"

enum { ITEMS_LENT_MAX = EFFECTS_BYTES_MAX / TREE_LONG_BYTES };

struct items_lent {
    uint32_t count;
    /* The blocks of the long strings that a diff refers to by number.  This struct holds no
     * references to them. */
    struct kv_block *blocks[ITEMS_LENT_MAX];
};

/* These implement value_ops.diff and value_ops.apply_diff for collections and row-based types.
 * Long strings are added to `lent` instead of being copied, unless that is NULL. */
[[nodiscard]] bool items_diff(const struct items_large *from, const struct items_large *to,
                              size_t size_max, struct items_lent *lent, struct buffer *out);
[[nodiscard]] bool items_apply_diff(struct items_large *large, struct slice text);
/* Applies an untrusted diff to a large value of any type; `lent` may be NULL.  Returns false if the
 * diff is malformed or leaves the value empty, and the value may then only be freed. */
[[nodiscard]] bool items_change_apply(struct items_large *large, struct slice text,
                                      const struct items_lent *lent);
