/*
 * bloom_shape.h — how large the layers of a Bloom filter are, and which bits an item has in them.
 *
 * Redis and Valkey differ in both, and a filter cannot be converted, so each keeps its family.
 * All of this is a format: replicas, old logs and Redis's own replicas have to compute the same.
 * So the logarithm is our own, in integers.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

enum bloom_option {
    BLOOM_UNROUNDED = 1, /* else the bits of a new layer are a power of two */
    BLOOM_WIDE = 4,      /* hashes of 64 bits; always set */
    BLOOM_NONSCALING = 8,
    /* The others are Redis's numbers, and these are ours. */
    BLOOM_VALKEY = 1 << 16,
    BLOOM_RANDOM_SEED = 1 << 17, /* kept for Valkey */
};

enum { BLOOM_SEED_BYTES = 32 };
#define BLOOM_TIGHTENING 0.5 /* always in Redis, and by default in Valkey */

/* What holds for all layers. */
struct bloom_rules {
    uint32_t options;
    uint32_t expansion;          /* a layer's capacity over that of the layer before */
    double tightening;           /* likewise of its rate */
    char seed[BLOOM_SEED_BYTES]; /* Valkey: two keys for SipHash */
};

struct bloom_shape {
    uint64_t capacity;
    uint64_t bytes;
    uint64_t hashes;      /* the bits that an item sets */
    uint64_t power;       /* not 0: only the first 2^power bits are used */
    double rate;          /* of false positives when it is full */
    double bits_per_item; /* kept for Redis */
};

struct bloom_hash {
    uint64_t first, step;
    bool is_of_valkey;
};

/* Of untrusted numbers. */
MUST_USE bool bloom_rules_are_good(const struct bloom_rules *rules);
MUST_USE bool bloom_shape_is_good(const struct bloom_rules *rules, const struct bloom_shape *shape);

/* False: the layer would be too large, or its rate too small. */
MUST_USE bool bloom_shape_first(const struct bloom_rules *rules, uint64_t capacity, double rate,
                                struct bloom_shape *out);
MUST_USE bool bloom_shape_next(const struct bloom_rules *rules, const struct bloom_shape *last,
                               struct bloom_shape *out);

struct bloom_hash bloom_hash(const struct bloom_rules *rules, struct slice item);

/* The bits that a layer uses.  An item needs dozens of remainders, and to divide is slow. */
struct bloom_modulus {
    uint64_t bits, reciprocal;
};

static inline struct bloom_modulus bloom_modulus(const struct bloom_shape *shape)
{
    uint64_t bits = shape->power > 0 ? UINT64_C(1) << shape->power : 8 * shape->bytes;
    return (struct bloom_modulus){ bits, UINT64_MAX / bits };
}

/* The item's n-th bit in a layer. */
static inline uint32_t bloom_bit(const struct bloom_modulus *modulus, const struct bloom_hash *hash,
                                 uint64_t n)
{
    const uint64_t prime = UINT64_MAX - 58;
    uint64_t value = hash->first + n * hash->step;
    if (UNLIKELY(hash->is_of_valkey) && n > 0) {
        value = n == 1 ? hash->step : value % prime;
    }
    uint64_t quotient = (uint64_t)((unsigned __int128)value * modulus->reciprocal >> 64);
    value -= quotient * modulus->bits; /* the quotient may be 1 too small */
    return (uint32_t)(value < modulus->bits ? value : value - modulus->bits);
}
