/*
 * bloom_sizing.h — computes the sizes of a Bloom filter's layers, and the bit positions of an item
 * in them.
 *
 * Redis and Valkey differ in both, and a filter cannot be converted, so each filter keeps the
 * flavour that it was created with.  All of this is a format: replicas, replays of old logs and
 * Redis's own replicas must compute the same results.  So the logarithm is that of
 * base/logarithm.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

enum bloom_option {
    /* Without this option, the number of bits of a new layer is rounded up to a power of two. */
    BLOOM_UNROUNDED = 1,
    /* The filter uses 64-bit hashes.  This option is always set. */
    BLOOM_WIDE = 4,
    BLOOM_NONSCALING = 8,
    /* The filter uses Valkey's sizes and hashes.  This flag and BLOOM_RANDOM_SEED are minidb's own;
     * the lower flags have Redis's values. */
    BLOOM_VALKEY = 1 << 16,
    /* The filter's seed was chosen at random.  The flag is stored only for compatibility with
     * Valkey. */
    BLOOM_RANDOM_SEED = 1 << 17,
};

enum { BLOOM_SEED_BYTES = 32 };
/* The factor by which each new layer lowers the false positive rate.  It is fixed in Redis, and the
 * default in Valkey. */
#define BLOOM_TIGHTENING 0.5

/* The parameters that apply to all layers of a filter. */
struct bloom_rules {
    uint32_t options;
    /* The ratio of a layer's capacity to that of the previous layer. */
    uint32_t expansion;
    /* The ratio of a layer's false positive rate to that of the previous layer. */
    double tightening;
    /* The two SipHash keys of a Valkey filter. */
    char seed[BLOOM_SEED_BYTES];
};

struct bloom_shape {
    uint64_t capacity;
    uint64_t bytes;
    /* The number of bits that each item sets. */
    uint64_t hashes;
    /* If this is not 0, the layer uses only its first 2^power bits. */
    uint64_t power;
    /* The layer's false positive rate when it is full. */
    double rate;
    /* The number of bits per item of capacity.  It is stored only for compatibility with Redis. */
    double bits_per_item;
};

struct bloom_hash {
    uint64_t first, step;
    bool is_of_valkey;
};

/* These return whether filter or layer parameters from an untrusted source are valid. */
[[nodiscard]] bool bloom_rules_are_good(const struct bloom_rules *rules);
[[nodiscard]] bool bloom_shape_is_good(const struct bloom_rules *rules,
                                       const struct bloom_shape *shape);

/* Computes the parameters of a filter's first layer.  Returns false if the layer would be too
 * large, or its false positive rate too small. */
[[nodiscard]] bool bloom_shape_first(const struct bloom_rules *rules, uint64_t capacity,
                                     double rate, struct bloom_shape *out);
[[nodiscard]] bool bloom_shape_next(const struct bloom_rules *rules, const struct bloom_shape *last,
                                    struct bloom_shape *out);

struct bloom_hash bloom_hash(const struct bloom_rules *rules, struct slice item);

/* The number of bits that a layer uses, with its precomputed reciprocal.  Each item needs dozens of
 * remainders, and division is slow. */
struct bloom_modulus {
    uint64_t bits, reciprocal;
};

static inline struct bloom_modulus bloom_modulus(const struct bloom_shape *shape)
{
    uint64_t bits = shape->power > 0 ? UINT64_C(1) << shape->power : 8 * shape->bytes;
    return (struct bloom_modulus){ bits, UINT64_MAX / bits };
}

/* Returns the position in a layer of the item's n-th bit. */
static inline uint32_t bloom_bit(const struct bloom_modulus *modulus, const struct bloom_hash *hash,
                                 uint64_t n)
{
    const uint64_t prime = UINT64_MAX - 58;
    uint64_t value = hash->first + n * hash->step;
    if (UNLIKELY(hash->is_of_valkey) && n > 0) {
        value = n == 1 ? hash->step : value % prime;
    }
    uint64_t quotient = (uint64_t)((unsigned __int128)value * modulus->reciprocal >> 64);
    /* The estimated quotient may be 1 too small, which the return statement corrects. */
    value -= quotient * modulus->bits;
    return (uint32_t)(value < modulus->bits ? value : value - modulus->bits);
}
