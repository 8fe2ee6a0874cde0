/*
 * kv_bucket.h — one bucket of the key hash table (kv_table.h): a cache line with a parity checksum.
 *
 *   head   f0 f1 f2 f3 f4 f5 f6 meta          a byte each
 *   slot   tag (16 bits) | entry (48 bits)    seven of them
 *
 * The low seven bits of each f are the slot's fingerprint, or 0 if the slot is free.  The high bits
 * are the checksum: with the eight words written below each other, each bit makes the parity of its
 * column of bytes odd (f0 also covers the eighth column).  So a flipped bit is detected, and so is
 * a cache line of zeros.
 */
#pragma once

#include <stdint.h>

enum { KV_BUCKET_SLOTS = 7 };

struct kv_bucket {
    uint64_t head;
    uint64_t slots[KV_BUCKET_SLOTS];
};

static_assert(sizeof(struct kv_bucket) == 64, "a bucket is a cache line");

#define KV_BYTES_LOW UINT64_C(0x0001010101010101)
#define KV_BYTES_HIGH UINT64_C(0x0080808080808080)
#define KV_HEAD_EMPTY KV_BYTES_HIGH

static inline unsigned kv_fingerprint(uint64_t hash)
{
    unsigned bits = (unsigned)hash & 0x7f;
    return bits + (bits == 0);
}

static inline unsigned kv_head_fingerprint(uint64_t head, unsigned slot)
{
    return (unsigned)(head >> (slot * 8)) & 0x7f;
}

/* Returns a mask with the high bit set in each byte of `head` whose slot has this fingerprint. */
static inline uint64_t kv_head_matches(uint64_t head, unsigned fingerprint)
{
    return ~(((head ^ KV_BYTES_LOW * fingerprint) | KV_BYTES_HIGH) - KV_BYTES_LOW) & KV_BYTES_HIGH;
}

static inline unsigned kv_head_meta(uint64_t head)
{
    return (unsigned)(head >> 56);
}

/* Returns the bucket's parity bits that must flip when `bits` flip in any one word of the
 * bucket. */
static inline uint64_t kv_bucket_seal(uint64_t bits)
{
    bits ^= bits >> 56;
    bits ^= bits << 4;
    bits ^= bits << 2;
    return (bits ^ bits << 1) & KV_BYTES_HIGH;
}

static inline bool kv_bucket_is_whole(const struct kv_bucket *bucket)
{
    const uint64_t *slots = bucket->slots;
    return kv_bucket_seal(bucket->head ^ slots[0] ^ slots[1] ^ slots[2] ^ slots[3] ^ slots[4] ^
                          slots[5] ^ slots[6]) == KV_HEAD_EMPTY;
}
