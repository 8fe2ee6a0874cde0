/*
 * kernel.c — see kernel.h.
 */
#include "search/vector/kernel.h"

enum {
    BLOCK_BYTES = 128, /* each number of a block has a sum of its own */
    NARROW_BYTES = 16,
    WIDE_BYTES = 32,
};

#define PRODUCT(x, y) ((x) * (y))
#define SQUARE(x, y) (((x) - (y)) * ((x) - (y)))
#define TERM(term, type, at)                                                                       \
    term(*(const type *)((const char *)a + (at)), *(const type *)((const char *)b + (at)))
#define UNROLLED _Pragma("GCC unroll 8")

/* Whole blocks, whose sums are then folded in halves; narrow registers; single numbers. */
/* clang-format off */
#define KERNEL(name, number, width, term)                                                          \
    static double name(const void *a, const void *b, size_t size_bytes)                            \
    {                                                                                              \
        typedef number lanes __attribute__((vector_size(width), aligned(1)));                      \
        typedef number narrow __attribute__((vector_size(NARROW_BYTES), aligned(1)));              \
        typedef number single __attribute__((aligned(1)));                                         \
        enum { SUMS = BLOCK_BYTES / (width) };                                                     \
        lanes sums[SUMS] = { 0 };                                                                  \
        size_t at = 0;                                                                             \
        for (; at + BLOCK_BYTES <= size_bytes; at += BLOCK_BYTES) {                                \
            UNROLLED for (size_t i = 0; i < SUMS; i++) {                                           \
                sums[i] += TERM(term, lanes, at + i * (width));                                    \
            }                                                                                      \
        }                                                                                          \
        UNROLLED for (size_t i = 4; i < SUMS; i++) {                                               \
            sums[i - 4] += sums[i];                                                                \
        }                                                                                          \
        union {                                                                                    \
            lanes whole;                                                                           \
            narrow parts[(width) / NARROW_BYTES];                                                  \
        } folded = { (sums[0] + sums[2]) + (sums[1] + sums[3]) };                                  \
        narrow rest = folded.parts[0];                                                             \
        for (size_t i = 1; i < ARRAY_COUNT(folded.parts); i++) {                                   \
            rest += folded.parts[i];                                                               \
        }                                                                                          \
        for (; at + NARROW_BYTES <= size_bytes; at += NARROW_BYTES) {                              \
            rest += TERM(term, narrow, at);                                                        \
        }                                                                                          \
        number sum = rest[0];                                                                      \
        UNROLLED for (size_t i = 1; i < NARROW_BYTES / sizeof(number); i++) {                      \
            sum += rest[i];                                                                        \
        }                                                                                          \
        for (; at < size_bytes; at += sizeof(number)) {                                            \
            sum += TERM(term, single, at);                                                         \
        }                                                                                          \
        return sum;                                                                                \
    }
/* clang-format on */

KERNEL(product_32, float, NARROW_BYTES, PRODUCT)
KERNEL(product_64, double, NARROW_BYTES, PRODUCT)
KERNEL(squares_32, float, NARROW_BYTES, SQUARE)
KERNEL(squares_64, double, NARROW_BYTES, SQUARE)

struct kernel kernel_baseline(enum vectors_type type)
{
    return type == VECTORS_FLOAT32 ? (struct kernel){ product_32, squares_32 }
                                   : (struct kernel){ product_64, squares_64 };
}

#if defined(__x86_64__)
#define AVX2_KERNEL(name, number, term)                                                            \
    __attribute__((target("avx2"))) KERNEL(name, number, WIDE_BYTES, term)

AVX2_KERNEL(product_32_avx2, float, PRODUCT)
AVX2_KERNEL(product_64_avx2, double, PRODUCT)
AVX2_KERNEL(squares_32_avx2, float, SQUARE)
AVX2_KERNEL(squares_64_avx2, double, SQUARE)
#endif

struct kernel kernel_best(enum vectors_type type)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        return type == VECTORS_FLOAT32 ? (struct kernel){ product_32_avx2, squares_32_avx2 }
                                       : (struct kernel){ product_64_avx2, squares_64_avx2 };
    }
#endif
    return kernel_baseline(type);
}
