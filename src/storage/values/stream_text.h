/*
 * stream_text.h — rows of a stream as text: the pieces in which it is written to snapshots and to
 * the log, as packed.h has them for other collections.
 *
 *   u8 count (1 to ITEMS_SMALL_MAX), and for each row:
 *       u8 0: an entry, 1: of everything else; varint order, varint size and key, varint size and
 *       value
 *
 * The rows are those of stream_rows.h, everything else before the entries.
 */
#pragma once

#include "storage/values/items_large.h"

/* As items_large_write and items_large_read, which call them. */
uint32_t stream_write(const struct items_large *stream, uint64_t rank, size_t bytes_target,
                      struct buffer *out);
void stream_read(struct items_large *stream, struct slice text);
/* One row, the bytes of which nobody has to vouch for. */
MUST_USE bool stream_row_is_good(bool is_entry, const struct tree_item *row);
/* Untrusted bytes: true when they are rows, at least one, with nothing behind. */
MUST_USE bool stream_text_is_good(struct slice text);
