/*
 * bloom_encoding.h — serialises a Bloom filter and its changes as records, and implements its
 * value_ops with them.
 *
 *   record   u8 kind; for BLOOM_BYTES a varint offset; varint size, bytes
 *
 * A whole filter is its header followed by its pages.  A change is the items that were added and
 * the chunks that were loaded.  The items cannot be derived from the bits, and Redis replicas can
 * replay nothing else.  So code that changes a filter records each change (value_history.h).
 */
#pragma once

#include "base/wire_reader.h"
#include "storage/values/bloom.h"

enum bloom_record_kind { BLOOM_HEADER = 1, BLOOM_BYTES, BLOOM_ITEM };

struct bloom_record {
    enum bloom_record_kind kind;
    uint64_t offset;
    struct slice text;
};

/* Decodes the next record.  Returns false at the end of the input, or if it is malformed, which
 * sets in->has_failed. */
[[nodiscard]] bool bloom_record_next(struct wire *in, struct bloom_record *out);
/* Records a change of the filter, and must be called after each one.  An uncommitted change
 * (`is_over_overlay`) goes into the filter's history, from which it is logged.  Any other goes into
 * heap->journal, for change listeners. */
void bloom_note(struct bloom *bloom, bool is_over_overlay, const struct bloom_record *record);
/* Returns whether `to` is `from`, or was derived from it by uncommitted changes that bloom_note has
 * recorded. */
bool bloom_descends(const struct bloom *from, const struct bloom *to);
