/*
 * bit_kernels.c — see bit_kernels.h.
 */
#include "types/string/bit_kernels.h"

#include "base/compiler.h"
#include "base/endian.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

#if defined(__x86_64__)
enum { BLOCK_BYTES = 16 * sizeof(__m256i) }; /* few enough for sums in bytes */

/* Each half of a byte is looked up in a table (Mula, Kurz and Lemire, 2018). */
__attribute__((target("avx2"))) static uint64_t blocks_count(const char *bytes, size_t size)
{
    const __m256i table =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
    const __m256i half = _mm256_set1_epi8(15);
    __m256i ones = { 0 };
    for (size_t block = 0; block < size; block += BLOCK_BYTES) {
        __m256i sums = { 0 };
#pragma GCC unroll 4
        for (size_t at = block; at < block + BLOCK_BYTES; at += sizeof(__m256i)) {
            __m256i read;
            memcpy(&read, bytes + at, sizeof(read));
            sums += _mm256_shuffle_epi8(table, read & half) +
                    _mm256_shuffle_epi8(table, _mm256_srli_epi16(read, 4) & half);
        }
        ones += _mm256_sad_epu8(sums, _mm256_setzero_si256());
    }
    return (uint64_t)(ones[0] + ones[1] + ones[2] + ones[3]);
}
#endif

uint64_t bits_count(struct slice text)
{
    uint64_t ones = 0;
    size_t at = 0;
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        at = text.size - text.size % BLOCK_BYTES;
        ones = blocks_count(text.data, at);
    }
#endif
    for (; at + 8 <= text.size; at += 8) {
        ones += (uint64_t)__builtin_popcountll(load_u64(text.data + at));
    }
    for (; at < text.size; at++) {
        ones += (uint64_t)__builtin_popcount((unsigned char)text.data[at]);
    }
    return ones;
}

/* ── combining ───────────────────────────────────────────────────────────────────────────────── */

typedef uint64_t chunk __attribute__((vector_size(32)));

/* Of at most a chunk. */
static ALWAYS_INLINE void chunk_combine(enum bits_operation operation, char *to, char *seen,
                                        const char *from, size_t size)
{
    chunk result = { 0 }, source = { 0 }, any = { 0 };
    memcpy(&result, to, size);
    memcpy(&source, from, size);
    switch (operation) {
    case BITS_AND:
    case BITS_ANDOR:
        result &= source;
        break;
    case BITS_OR:
        result |= source;
        break;
    case BITS_XOR:
        result ^= source;
        break;
    case BITS_NOT:
        result = ~source;
        break;
    case BITS_DIFF:
        result = source & ~result;
        break;
    case BITS_DIFF1:
        result &= ~source;
        break;
    case BITS_ONE:
        memcpy(&any, seen, size);
        result = (result & ~source) | (source & ~any);
        any |= source;
        memcpy(seen, &any, size);
        break;
    }
    memcpy(to, &result, size);
}

static ALWAYS_INLINE void chunks_combine(enum bits_operation operation, char *to, char *seen,
                                         const char *from, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof(chunk)) {
        chunk_combine(operation, to + at, seen + at, from + at, sizeof(chunk));
    }
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static void chunks_combine_avx2(enum bits_operation operation,
                                                                char *to, char *seen,
                                                                const char *from, size_t size)
{
    chunks_combine(operation, to, seen, from, size);
}
#endif

void bits_combine(enum bits_operation operation, char *to, size_t size, struct slice text)
{
    char *seen = operation == BITS_ONE ? to + size : to;
    size_t whole = text.size - text.size % sizeof(chunk);
    size_t done = 0;
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        chunks_combine_avx2(operation, to, seen, text.data, whole);
        done = whole;
    }
#endif
    chunks_combine(operation, to, seen, text.data, whole - done);
    if (whole < text.size) {
        chunk_combine(operation, to + whole, seen + whole, text.data + whole, text.size - whole);
    }
    if (operation == BITS_AND || operation == BITS_ANDOR || operation == BITS_DIFF) {
        memset(to + text.size, 0, size - text.size);
    }
}
