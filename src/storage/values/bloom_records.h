/*
 * bloom_records.h — a Bloom filter and its changes as text, and with that its value_ops.
 *
 *   record   u8 kind; for BLOOM_BYTES a varint offset; varint size, bytes
 *
 * A whole filter is its header and its pages.  A change is the items that were added and the chunks
 * that were loaded.  The bits do not tell the items, and Redis's replicas can follow nothing else.
 * So whoever changes a filter notes how: over an overlay in the filter's *history*, which becomes
 * the effect, and from the log in the heap's journal, which becomes the stream of changes.
 */
#pragma once

#include "base/wire.h"
#include "storage/values/bloom.h"

enum bloom_record_kind { BLOOM_HEADER = 1, BLOOM_BYTES, BLOOM_ITEM };

struct bloom_record {
    enum bloom_record_kind kind;
    uint64_t offset;
    struct slice text;
};

/* False at the end, and when `in` fails. */
MUST_USE bool bloom_record_next(struct wire *in, struct bloom_record *out);
/* After each change of a filter. */
void bloom_note(struct bloom *bloom, bool is_over_overlay, const struct bloom_record *record);
/* Whether `to` is `from`, or was made of it by noted changes over an overlay. */
bool bloom_descends(const struct bloom *from, const struct bloom *to);
