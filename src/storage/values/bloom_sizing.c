/*
 * bloom_sizing.c — see bloom_sizing.h.
 */
#include "storage/values/bloom_sizing.h"

#include "base/endian.h"
#include "base/limits.h"
#include "base/logarithm.h"
#include "base/murmur.h"

#include <float.h>
#include <stdckdint.h>

/* Redis rounds ln 2 and its square to 15 digits.  The rounding must be copied, because it decides
 * the number of hashes at rates like 1/8. */
static const double REDIS_LN_2 = 0.693147180559945;
static const double REDIS_LN_2_SQUARED = 0.480453013918201;
static const double LN_2 = 0x1.62e42fefa39efp-1;

static bool is_fraction(double number)
{
    return number >= DBL_MIN && number < 1;
}

bool bloom_rules_are_good(const struct bloom_rules *rules)
{
    uint32_t free_options =
        (rules->options & BLOOM_VALKEY) != 0 ? BLOOM_VALKEY | BLOOM_RANDOM_SEED : BLOOM_UNROUNDED;
    return (rules->options & ~(free_options | BLOOM_NONSCALING)) == BLOOM_WIDE &&
           is_fraction(rules->tightening);
}

bool bloom_shape_is_good(const struct bloom_rules *rules, const struct bloom_shape *shape)
{
    double spare_hashes = (double)shape->hashes - REDIS_LN_2 * shape->bits_per_item;
    bool is_of_family = (rules->options & BLOOM_VALKEY) != 0
                            ? shape->power == 0
                            : spare_hashes >= 0 && spare_hashes < 1;
    return is_of_family && shape->capacity > 0 && shape->capacity >> BLOOM_COUNT_BITS == 0 &&
           shape->bytes > 0 && shape->bytes <= BLOOM_BYTES_MAX && shape->hashes > 0 &&
           shape->hashes <= BLOOM_HASHES_MAX && shape->power < 64 &&
           UINT64_C(1) << shape->power <= 8 * shape->bytes && is_fraction(shape->rate);
}

/* ── sizes ───────────────────────────────────────────────────────────────────────────────────── */

static uint64_t round_up(double number)
{
    uint64_t whole = (uint64_t)number;
    return whole + ((double)whole < number);
}

static void size_as_redis(const struct bloom_rules *rules, struct bloom_shape *shape)
{
    shape->bits_per_item = minus_ln(shape->rate) / REDIS_LN_2_SQUARED;
    shape->hashes = round_up(REDIS_LN_2 * shape->bits_per_item);
    double needed = (double)shape->capacity * shape->bits_per_item;
    uint64_t bits = needed < 1 ? 1 : (uint64_t)needed;
    if ((rules->options & BLOOM_UNROUNDED) == 0) {
        shape->power = 64 - (uint64_t)__builtin_clzll(bits);
        bits = UINT64_C(1) << shape->power;
        uint64_t spare_bits = (uint64_t)((double)bits - needed);
        shape->capacity += (uint64_t)((double)spare_bits / shape->bits_per_item);
    }
    shape->bytes = (bits + 63) / 64 * 8;
}

static void size_as_valkey(struct bloom_shape *shape)
{
    double capacity = (double)shape->capacity;
    shape->bytes = round_up(capacity * minus_ln(shape->rate) / (8 * LN_2 * LN_2));
    uint64_t halves = (uint64_t)(2 * ((double)(8 * shape->bytes) / capacity * LN_2));
    shape->hashes = halves > 0 ? (halves + 1) / 2 : 1;
}

static bool shape_make(const struct bloom_rules *rules, uint64_t capacity, double rate,
                       struct bloom_shape *out)
{
    if (capacity == 0 || capacity >> BLOOM_COUNT_BITS != 0 || !is_fraction(rate)) {
        return false;
    }
    *out = (struct bloom_shape){ .capacity = capacity, .rate = rate };
    if ((rules->options & BLOOM_VALKEY) != 0) {
        size_as_valkey(out);
    } else {
        size_as_redis(rules, out);
    }
    return bloom_shape_is_good(rules, out);
}

bool bloom_shape_first(const struct bloom_rules *rules, uint64_t capacity, double rate,
                       struct bloom_shape *out)
{
    /* In a scaling Redis filter the first layer gets only half of the false positive rate, which
     * leaves the rest for later layers. */
    bool has_all = (rules->options & (BLOOM_VALKEY | BLOOM_NONSCALING)) != 0;
    return shape_make(rules, capacity, has_all ? rate : rate * rules->tightening, out);
}

bool bloom_shape_next(const struct bloom_rules *rules, const struct bloom_shape *last,
                      struct bloom_shape *out)
{
    uint64_t capacity = 0;
    return (rules->options & BLOOM_NONSCALING) == 0 &&
           !ckd_mul(&capacity, last->capacity, rules->expansion) &&
           shape_make(rules, capacity, last->rate * rules->tightening, out);
}

/* ── hashes ──────────────────────────────────────────────────────────────────────────────────── */

static uint64_t rotate(uint64_t word, unsigned bits)
{
    return word << bits | word >> (64 - bits);
}

static ALWAYS_INLINE void sip_round(uint64_t v[4], uint64_t word)
{
    v[3] ^= word;
    v[0] += v[1];
    v[2] += v[3];
    v[1] = rotate(v[1], 13) ^ v[0];
    v[3] = rotate(v[3], 16) ^ v[2];
    v[0] = rotate(v[0], 32) + v[3];
    v[2] += v[1];
    v[1] = rotate(v[1], 17) ^ v[2];
    v[3] = rotate(v[3], 21) ^ v[0];
    v[2] = rotate(v[2], 32);
    v[0] ^= word;
}

/* Returns the SipHash-1-3 of the item's size and bytes.  OpenSSL's SipHash is not used, because it
 * can be disabled by configuration, and applying the log must not depend on that. */
static uint64_t sip_hash(const char *key, struct slice item)
{
    uint64_t v[4];
    for (size_t i = 0; i < 4; i++) {
        v[i] = load_u64(key + i % 2 * 8) ^
               __builtin_bswap64(load_u64(&"somepseudorandomlygeneratedbytes"[8 * i]));
    }
    sip_round(v, item.size);
    size_t at = 0;
    for (; at + 8 <= item.size; at += 8) {
        sip_round(v, load_u64(item.data + at));
    }
    uint64_t last = (uint64_t)(item.size + 8) << 56;
    for (; at < item.size; at++) {
        last |= (uint64_t)(unsigned char)item.data[at] << at % 8 * 8;
    }
    sip_round(v, last);
    v[2] ^= 0xff;
    for (unsigned i = 0; i < 3; i++) {
        sip_round(v, 0);
    }
    return v[0] ^ v[1] ^ v[2] ^ v[3];
}

struct bloom_hash bloom_hash(const struct bloom_rules *rules, struct slice item)
{
    if ((rules->options & BLOOM_VALKEY) != 0) {
        return (struct bloom_hash){ sip_hash(rules->seed, item),
                                    sip_hash(rules->seed + BLOOM_SEED_BYTES / 2, item), true };
    }
    uint64_t first = murmur_hash(item, UINT64_C(0xc6a4a7935bd1e995));
    return (struct bloom_hash){ first, murmur_hash(item, first), false };
}
