/*
 * key_hash_sketch.h — a compact sketch of a set of key hashes, in little more than four bits per
 * hash.  The identifiers call it an `outline`.
 *
 * The hash space is halved recursively, until no cell holds more than one hash.  The sketch (the
 * outline) lists the cells in order, starting with the lowest bit of each byte:
 *
 *   1     this cell is halved: its lower half comes next
 *   0 1   it holds a hash
 *   0 0   it holds none
 *
 * That does not reveal the hashes.  But a node that has a subset of them knows exactly which it
 * lacks: those of the cells into which none of its own hashes falls.
 *
 * Any bytes are a valid sketch.  All cells after its end, or after bits that make no sense, are
 * empty.
 *
 * Read next: snapshot_delta.h.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

/* The state of encoding a sketch of hashes.  It starts zeroed. */
struct outline_writer {
    /* The lowest hash of the sketch's next hash range (cell) to be written. */
    uint64_t first;
    /* The most recently added hash.  It is written later, because the size of its hash range (cell)
     * in the sketch depends on the next hash. */
    uint64_t held;
    bool is_holding;
    /* The bits of the incomplete output byte, and their number. */
    uint8_t bits, bits_count;
};

/* Adds a hash to the sketch.  Hashes must be added in strictly ascending order. */
void outline_add(struct outline_writer *writer, uint64_t hash, struct buffer *out);
void outline_end(struct outline_writer *writer, struct buffer *out);

/* The state of decoding a sketch of hashes.  It starts zeroed. */
struct outline_reader {
    /* The lowest hash of the sketch's next hash range (cell) to be read. */
    uint64_t first;
    uint64_t bit;
};

/* One of the consecutive hash ranges (cells) into which a sketch divides all hashes.  It ends at
 * `last` and begins just after the previous one.  The final cell ends at UINT64_MAX. */
struct outline_cell {
    uint64_t last;
    bool has_hash;
};

struct outline_cell outline_next(struct outline_reader *reader, struct slice outline);
