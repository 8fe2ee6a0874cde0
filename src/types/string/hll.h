/*
 * hll.h — HyperLogLogs: how many different elements there were, to a percent, in 12 KiB or less.
 *
 * The bytes are Redis's, so that values travel between both:
 *
 *    0  "HYLL", u8 form (0 dense, 1 sparse), 3 unused
 *    8  u64 the count when it was last taken; the highest bit says that it is out of date
 *   16  16384 registers of 0 to 63
 *
 *   dense    6 bits each, the lowest first
 *   sparse   runs: 00nnnnnn            n+1 zeros
 *                  01nnnnnn nnnnnnnn   n+1 zeros
 *                  1vvvvvnn            n+1 times v+1
 *
 * An element's hash names a register and gives it a number; the greatest stays.  A sparse value
 * becomes dense when it grows over HLL_SPARSE_BYTES_MAX or has a register over 32, for good.
 *
 * Philippe Flajolet et al., 2007; the estimate is Otmar Ertl's, 2017.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdint.h>

enum {
    HLL_REGISTERS = 16384,
    HLL_SPARSE_BYTES_MAX = 3000, /* Redis's hll-sparse-max-bytes */
    HLL_HEAD_BYTES = 16,
    HLL_BYTES_MAX = HLL_HEAD_BYTES + HLL_REGISTERS * 6 / 8,
};

struct hll {
    unsigned char registers[HLL_REGISTERS];
    bool is_dense;
};

enum hll_result { HLL_OK, HLL_NOT_ONE, HLL_CORRUPT };

/* Raises the registers to those of a value (of any bytes: a client may have written them). */
MUST_USE enum hll_result hll_merge(struct hll *hll, struct slice value);
/* True when that changed something. */
bool hll_add(struct hll *hll, struct slice element);
uint64_t hll_count(const struct hll *hll);
/* Writes the value; returns its size. */
size_t hll_write(const struct hll *hll, char to[HLL_BYTES_MAX]);

/* An element is added to a dense value as it is, without unpacking it. */
struct hll_update {
    size_t place;   /* of the two bytes that hold its register */
    unsigned shift; /* of the register in them */
    unsigned number;
};

/* It looks only at the head. */
bool hll_is_dense(struct slice value);
struct hll_update hll_update_of(struct slice element);
bool hll_update_changes(struct hll_update update, const char *value);
void hll_update_apply(struct hll_update update, char *value);

/* The same for a sparse value: the new one is written to `to`, or *out_size is 0 and nothing
 * changes.  False: it has to be unpacked, which also tells what is wrong with it. */
MUST_USE bool hll_sparse_add(struct slice value, struct slice element, char to[HLL_BYTES_MAX],
                             size_t *out_size);
