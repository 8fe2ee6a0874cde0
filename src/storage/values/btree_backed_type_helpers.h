/*
 * btree_backed_type_helpers.h — shared value_ops for types, such as streams and JSON, that store
 * their data as rows in the two sorted trees of an items_large.
 *
 * The type reads and changes its rows with tree.h, and says which rows are well-formed.  Rows of
 * `members` rank before those of `ranked`.  Diffs are encoded as in items_diff.h.  A serialised
 * chunk is:
 *
 *   u8 count (1 to ITEMS_SMALL_MAX), and for each row:
 *       u8 0: of `ranked`, 1: of `members`; varint order, varint size and key, varint size and
 *       value
 */
#pragma once

#include "storage/values/items_diff.h"

#define ROWS_VALUE_OPS(CHECK_ROW)                                                                  \
    .count = rows_count, .bytes = rows_bytes, .write_piece = rows_write,                           \
    .check_piece = rows_check, .read_piece = rows_read, .diff = items_diff,                        \
    .apply_diff = items_apply_diff, .check_row = (CHECK_ROW)

uint64_t rows_count(const struct items_large *large);
uint64_t rows_bytes(const struct items_large *large);
uint32_t rows_write(const struct items_large *large, uint64_t rank, size_t bytes_target,
                    struct buffer *out);
[[nodiscard]] bool rows_check(enum kv_type type, struct slice piece);
void rows_read(struct items_large *large, struct slice piece);
