/*
 * crc_fold.c — see crc_fold.h.  CPU support is detected at run time.
 */
#include "base/crc_fold.h"

#include <string.h>

typedef uint64_t block __attribute__((vector_size(CRC_FOLDED_BYTES)));

/* Each architecture defines product(), which returns the carry-less product of the low halves of
 * two blocks, XORed with the product of their high halves. */
#if defined(__x86_64__)

#include <wmmintrin.h>

#define MULTIPLIES __attribute__((target("pclmul")))

static bool can_multiply(void)
{
    return __builtin_cpu_supports("pclmul");
}

MULTIPLIES static inline block product(block a, block b)
{
    return (block)_mm_clmulepi64_si128((__m128i)a, (__m128i)b, 0x00) ^
           (block)_mm_clmulepi64_si128((__m128i)a, (__m128i)b, 0x11);
}

#elif defined(__aarch64__)

#include <sys/auxv.h>

#define MULTIPLIES

static bool can_multiply(void)
{
    return (getauxval(AT_HWCAP) & HWCAP_PMULL) != 0;
}

/* This uses inline assembly because gcc and clang differ in how to enable the intrinsics for a
 * single function. */
static inline block product(block a, block b)
{
    block low;
    block high;
    __asm__(".arch_extension aes\n"
            "pmull %0.1q, %2.1d, %3.1d\n"
            "pmull2 %1.1q, %2.2d, %3.2d"
            : "=&w"(low), "=w"(high)
            : "w"(a), "w"(b));
    return low ^ high;
}

#else

#define MULTIPLIES

static bool can_multiply(void)
{
    return false;
}

static inline block product(block a, block b)
{
    /* This stub is never called, because can_multiply() returns false. */
    return a ^ b;
}

#endif

static inline block load(const void *from)
{
    block loaded;
    memcpy(&loaded, from, sizeof(loaded));
    return loaded;
}

/* Implements crc_fold.  It folds four independent blocks per iteration, so that the CPU can overlap
 * their multiplications. */
MULTIPLIES static size_t fold(const struct crc_powers *powers, uint64_t crc, const char *data,
                              size_t size, char *out_folded)
{
    block far = load(powers->far);
    block near = load(powers->near);
    block a = load(data) ^ (block) { crc, 0 };
    block b = load(data + 16);
    block c = load(data + 32);
    block d = load(data + 48);
    size_t at = 64;
    for (; size - at >= 64; at += 64) {
        a = product(a, far) ^ load(data + at);
        b = product(b, far) ^ load(data + at + 16);
        c = product(c, far) ^ load(data + at + 32);
        d = product(d, far) ^ load(data + at + 48);
    }
    a = product(product(product(a, near) ^ b, near) ^ c, near) ^ d;
    for (; size - at >= 16; at += 16) {
        a = product(a, near) ^ load(data + at);
    }
    memcpy(out_folded, &a, sizeof(a));
    return at;
}

size_t crc_fold(const struct crc_powers *powers, uint64_t crc, const char *data, size_t size,
                char out_folded[CRC_FOLDED_BYTES])
{
    bool can = size >= CRC_FOLD_BYTES_MIN && can_multiply();
    return can ? fold(powers, crc, data, size, out_folded) : 0;
}
