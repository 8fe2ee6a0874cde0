/*
 * sketch_encoding.h — serialises a sketch and its changes as records, and implements the value_ops
 * of all kinds of sketches with them.
 *
 *   record          u8 kind, varint number, varint size, bytes
 *
 *   SKETCH_HEADER   the bytes are the header
 *   SKETCH_CELLS    consecutive pages; the number is their array times 2^32, plus their offset
 *   SKETCH_TEXT     a text; the number is its slot
 *
 * A whole sketch is its header, its allocated pages and its texts, each of which is one unit.  A
 * diff is the records of the type's own changes (value_history.h).
 */
#pragma once

#include "base/wire_reader.h"
#include "storage/values/sketch.h"

/* Decodes the next record.  Returns false at the end of the input, or if it is malformed, which
 * sets in->has_failed. */
[[nodiscard]] bool sketch_record_next(struct wire *in, struct sketch_record *out);
/* Records a change of the sketch, and must be called after each one, unless the sketch is new.
 * `is_over_overlay` says that the change is uncommitted. */
void sketch_note(struct sketch *sketch, bool is_over_overlay, const struct sketch_record *record);
/* Returns whether `to` is `from`, or was derived from it by uncommitted changes. */
bool sketch_descends(const struct sketch *from, const struct sketch *to);

uint64_t sketch_units(const struct items_large *large);
uint64_t sketch_data_bytes(const struct items_large *large);
uint32_t sketch_write_piece(const struct items_large *large, uint64_t rank, size_t bytes_target,
                            struct buffer *out);
bool sketch_check_piece(enum kv_type type, struct slice piece);
void sketch_read_piece(struct items_large *large, struct slice piece);
bool sketch_diff(const struct items_large *from, const struct items_large *to, size_t size_max,
                 struct items_lent *lent, struct buffer *out);
bool sketch_apply_diff(struct items_large *large, struct slice untrusted);
void sketch_share(struct items_large *blank, const struct items_large *from);
void sketch_release(struct items_large *large);
uint64_t sketch_memory(const struct items_large *large);
bool sketch_defrag(struct items_large *large, struct mover *mover, uint64_t *rank);
uint64_t sketch_digest(const struct items_large *large, uint64_t salt, uint32_t *cost);

enum { SKETCH_DIGEST_UNITS = 256 };

/* The fields of a sketch's value_ops.  KIND is its struct sketch_kind, and HEADER the C type of its
 * header. */
#define SKETCH_VALUE_OPS(KIND, HEADER)                                                             \
    .sketch_kind = &(KIND), .count = sketch_units, .bytes = sketch_data_bytes,                     \
    .write_piece = sketch_write_piece, .check_piece = sketch_check_piece,                          \
    .read_piece = sketch_read_piece, .diff = sketch_diff, .apply_diff = sketch_apply_diff,         \
    .has_journal = true,                                                                           \
    .own_bytes = sizeof(struct sketch) - sizeof(struct items_large) + sizeof(HEADER),              \
    .share = sketch_share, .release = sketch_release, .memory = sketch_memory,                     \
    .defrag = sketch_defrag, .digest = sketch_digest, .digest_units = SKETCH_DIGEST_UNITS
