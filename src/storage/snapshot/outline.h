/*
 * outline.h — which hashes somebody has, in little more than four bits for each.
 *
 * The space of hashes is halved, and its halves again, until no cell holds more than one of them.
 * The outline lists the cells in their order, lowest bit of a byte first:
 *
 *   1     this one is halved: its lower half comes next
 *   0 1   it holds a hash
 *   0 0   it holds none
 *
 * That does not tell the hashes.  But whoever has some of them and no others knows exactly which he
 * lacks: those of the cells into which none of his falls.
 *
 * Any bytes are an outline: behind its end, or what makes no sense, everything is empty.
 *
 * Read next: snapshot_delta.h.
 */
#pragma once

#include "base/buffer.h"

#include <stdbool.h>
#include <stdint.h>

/* Zeroed: at the beginning. */
struct outline_writer {
    uint64_t first; /* of the next cell */
    uint64_t held;  /* the latest hash: how small its cell is depends on the one that follows */
    bool is_holding;
    uint8_t bits, bits_count; /* of a byte that is not full */
};

/* Each hash is greater than the one before. */
void outline_add(struct outline_writer *writer, uint64_t hash, struct buffer *out);
void outline_end(struct outline_writer *writer, struct buffer *out);

/* Zeroed: at the beginning. */
struct outline_reader {
    uint64_t first; /* of the next cell */
    uint64_t bit;
};

/* It begins behind the one before; the last one ends with UINT64_MAX. */
struct outline_cell {
    uint64_t last;
    bool has_hash;
};

struct outline_cell outline_next(struct outline_reader *reader, struct slice outline);
