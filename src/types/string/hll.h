/*
 * hll.h — HyperLogLogs, which estimate the number of distinct elements to about one percent in at
 * most 12 KiB.
 *
 * The format is that of Redis, so that values can be exchanged with it:
 *
 *    0  "HYLL", u8 form (0 dense, 1 sparse), 3 unused
 *    8  u64 the cached count; the highest bit says that it is out of date
 *   16  16384 registers of 0 to 63
 *
 *   dense    6 bits each, the lowest first
 *   sparse   runs: 00nnnnnn            n+1 zeros
 *                  01nnnnnn nnnnnnnn   n+1 zeros
 *                  1vvvvvnn            n+1 times v+1
 *
 * An element's hash selects a register and yields a number, and the register keeps the greatest
 * such number.  A sparse value becomes dense for good when it exceeds HLL_SPARSE_BYTES_MAX or has a
 * register over 32.
 *
 * The algorithm is by Philippe Flajolet et al., 2007, and the estimator by Otmar Ertl, 2017.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

enum {
    HLL_REGISTERS = 16384,
    /* The largest size of a sparse value, which corresponds to Redis's hll-sparse-max-bytes. */
    HLL_SPARSE_BYTES_MAX = 3000,
    HLL_HEAD_BYTES = 16,
    HLL_BYTES_MAX = HLL_HEAD_BYTES + HLL_REGISTERS * 6 / 8,
};

struct hll {
    unsigned char registers[HLL_REGISTERS];
    bool is_dense;
};

enum hll_result { HLL_OK, HLL_WRONG_FORMAT, HLL_CORRUPT };

/* Merges the encoded HyperLogLog `value` into `hll`, keeping the maximum of each register.  The
 * bytes are validated, since a client may have written them. */
[[nodiscard]] enum hll_result hll_merge(struct hll *hll, struct slice value);
/* Adds an element to the HyperLogLog.  Returns true if a register changed. */
bool hll_add(struct hll *hll, struct slice element);
uint64_t hll_count(const struct hll *hll);
/* Encodes the HyperLogLog into `to`, in the sparse form if possible, and returns its size. */
size_t hll_write(const struct hll *hll, char to[HLL_BYTES_MAX]);

/* The register update for one element, which is applied to a dense value in place, without
 * unpacking it. */
struct hll_update {
    /* The offset in the value of the two bytes that hold the element's register. */
    size_t place;
    /* The bit offset of the register within the two bytes at `place`. */
    unsigned shift;
    unsigned number;
};

/* Returns true if `value` is a dense HyperLogLog.  Only its size and header are examined. */
bool hll_is_dense(struct slice value);
struct hll_update hll_update_of(struct slice element);
bool hll_update_changes(struct hll_update update, const char *value);
void hll_update_apply(struct hll_update update, char *value);

/* Adds an element to a sparse value without unpacking it, and writes the new value to `to`.
 * *out_size is 0 if nothing changes.  Returns false if the caller has to unpack the value, which
 * also diagnoses corruption. */
[[nodiscard]] bool hll_sparse_add(struct slice value, struct slice element, char to[HLL_BYTES_MAX],
                                  size_t *out_size);
