/*
 * murmur.h — MurmurHash64A and the 32-bit MurmurHash2 by Austin Appleby, on which some of Redis's
 * data formats depend.
 */
#pragma once

#include "base/endian.h"
#include "base/slice.h"

static inline uint64_t murmur_hash(struct slice bytes, uint64_t seed)
{
    const uint64_t m = 0xc6a4a7935bd1e995;
    uint64_t h = seed ^ bytes.size * m;
    size_t at = 0;
    for (; at + 8 <= bytes.size; at += 8) {
        uint64_t k = load_u64(bytes.data + at) * m;
        h = (h ^ (k ^ k >> 47) * m) * m;
    }
    if (at < bytes.size) {
        uint64_t rest = 0;
        for (size_t i = at; i < bytes.size; i++) {
            rest |= (uint64_t)(unsigned char)bytes.data[i] << 8 * (i - at);
        }
        h = (h ^ rest) * m;
    }
    h = (h ^ h >> 47) * m;
    return h ^ h >> 47;
}

static inline uint32_t murmur_hash_32(struct slice bytes, uint32_t seed)
{
    const uint32_t m = 0x5bd1e995;
    uint32_t h = seed ^ (uint32_t)bytes.size;
    size_t at = 0;
    for (; at + 4 <= bytes.size; at += 4) {
        uint32_t k = load_u32(bytes.data + at) * m;
        h = h * m ^ (k ^ k >> 24) * m;
    }
    if (at < bytes.size) {
        uint32_t rest = 0;
        for (size_t i = at; i < bytes.size; i++) {
            rest |= (uint32_t)(unsigned char)bytes.data[i] << 8 * (i - at);
        }
        h = (h ^ rest) * m;
    }
    h = (h ^ h >> 13) * m;
    return h ^ h >> 15;
}
