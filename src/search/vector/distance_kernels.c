/*
 * distance_kernels.c — see distance_kernels.h.
 */
#include "search/vector/distance_kernels.h"

#include "base/limits.h"

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>
#endif

enum {
    /* Vectors are processed in blocks of this size, with a separate running sum for each position
     * in a block. */
    BLOCK_BYTES = 128,
    NARROW_BYTES = 16,
    WIDE_BYTES = 32,
};

#define PRODUCT(x, y) ((x) * (y))
#define SQUARE(x, y) (((x) - (y)) * ((x) - (y)))
#define UNROLLED _Pragma("GCC unroll 8")

/* ── loading: `at` counts the bytes of the widened numbers ───────────────────────────────────── */

typedef float floats_4 __attribute__((vector_size(NARROW_BYTES)));
typedef int32_t integers_4 __attribute__((vector_size(NARROW_BYTES)));
typedef uint32_t bits_4 __attribute__((vector_size(NARROW_BYTES)));
typedef uint16_t halves_4 __attribute__((vector_size(NARROW_BYTES / 2), aligned(1)));
typedef uint16_t halves_1 __attribute__((aligned(1)));

#define PLAIN(type, vector, at) (*(const type *)((const char *)(vector) + (at)))
#define HALVES(type, vector, at) PLAIN(type, vector, (at) / 2)
#define BITS_4(vector, at) __builtin_convertvector(HALVES(halves_4, vector, at), bits_4)

/* Converts four half-precision numbers to floats, in the same way as element_widen_float16. */
static ALWAYS_INLINE floats_4 widen_float16_4(bits_4 halves)
{
    bits_4 is_subnormal = (bits_4)((integers_4)(halves & 0x7C00) == 0);
    bits_4 bits = ((halves & 0x7FFF) << 13) + ((127U - 15) << 23) + (is_subnormal & 1U << 23);
    floats_4 numbers = (floats_4)bits - (floats_4)(is_subnormal & (127U - 14) << 23);
    return (floats_4)((bits_4)numbers | (halves & 0x8000) << 16);
}

#define FLOAT16_1(type, vector, at) element_widen_float16(HALVES(halves_1, vector, at))
#define FLOAT16_4(type, vector, at) widen_float16_4(BITS_4(vector, at))
#define BFLOAT16_1(type, vector, at) element_widen_bfloat16(HALVES(halves_1, vector, at))
#define BFLOAT16_4(type, vector, at) ((floats_4)(BITS_4(vector, at) << 16))

/* ── the loops ───────────────────────────────────────────────────────────────────────────────── */

#define TERM(term, load, type, at) term(load(type, a, at), load(type, b, at))

/* Defines a kernel for float elements.  It sums whole blocks and folds their sums in halves, and
 * then handles the remainder with 16-byte registers and finally single numbers. */
/* clang-format off */
#define KERNEL(name, term, number, stored, width, load_lanes, load_narrow, load_single)            \
    static double name(const void *a, const void *b, size_t stored_bytes)                          \
    {                                                                                              \
        typedef number lanes __attribute__((vector_size(width), aligned(1)));                      \
        typedef number narrow __attribute__((vector_size(NARROW_BYTES), aligned(1)));              \
        typedef number single __attribute__((aligned(1), unused));                                 \
        enum { SUMS = BLOCK_BYTES / (width) };                                                     \
        size_t size_bytes = stored_bytes / sizeof(stored) * sizeof(number);                        \
        lanes sums[SUMS] = { 0 };                                                                  \
        size_t at = 0;                                                                             \
        for (; at + BLOCK_BYTES <= size_bytes; at += BLOCK_BYTES) {                                \
            UNROLLED for (size_t i = 0; i < SUMS; i++) {                                           \
                sums[i] += TERM(term, load_lanes, lanes, at + i * (width));                        \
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
            rest += TERM(term, load_narrow, narrow, at);                                           \
        }                                                                                          \
        number sum = rest[0];                                                                      \
        UNROLLED for (size_t i = 1; i < NARROW_BYTES / sizeof(number); i++) {                      \
            sum += rest[i];                                                                        \
        }                                                                                          \
        for (; at < size_bytes; at += sizeof(number)) {                                            \
            sum += TERM(term, load_single, single, at);                                            \
        }                                                                                          \
        return sum;                                                                                \
    }

/* Defines a kernel for 8-bit elements.  The compiler vectorises the fixed-length loop, and the
 * order of integer additions does not affect the result. */
#define BYTE_KERNEL(name, term, stored)                                                            \
    static double name(const void *a, const void *b, size_t size_bytes)                            \
    {                                                                                              \
        const stored *x = a, *y = b;                                                               \
        int32_t sum = 0;                                                                           \
        for (; size_bytes >= BLOCK_BYTES; size_bytes -= BLOCK_BYTES) {                             \
            for (size_t i = 0; i < BLOCK_BYTES; i++) {                                             \
                sum += term(x[i], y[i]);                                                           \
            }                                                                                      \
            x += BLOCK_BYTES;                                                                      \
            y += BLOCK_BYTES;                                                                      \
        }                                                                                          \
        for (size_t i = 0; i < size_bytes; i++) {                                                  \
            sum += term(x[i], y[i]);                                                               \
        }                                                                                          \
        return sum;                                                                                \
    }

#define BOTH(target, DEFINE, name, ...)                                                            \
    target DEFINE(name##_product, PRODUCT, __VA_ARGS__)                                            \
    target DEFINE(name##_squares, SQUARE, __VA_ARGS__)

/* Defines the kernels of all element types for one instruction set, and a table of them. */
#define KERNELS(table, target, width, load_float16, load_bfloat16)                                 \
    BOTH(target, KERNEL, table##_32, float, float, width, PLAIN, PLAIN, PLAIN)                     \
    BOTH(target, KERNEL, table##_64, double, double, width, PLAIN, PLAIN, PLAIN)                   \
    BOTH(target, KERNEL, table##_16, float, uint16_t, width, load_float16, FLOAT16_4, FLOAT16_1)   \
    BOTH(target, KERNEL, table##_b, float, uint16_t, width, load_bfloat16, BFLOAT16_4, BFLOAT16_1) \
    BOTH(target, BYTE_KERNEL, table##_8, int8_t)                                                   \
    BOTH(target, BYTE_KERNEL, table##_u, uint8_t)                                                  \
    static const struct kernel table[VECTORS_TYPES] = {                                            \
        [VECTORS_FLOAT32] = { table##_32_product, table##_32_squares },                            \
        [VECTORS_FLOAT64] = { table##_64_product, table##_64_squares },                            \
        [VECTORS_FLOAT16] = { table##_16_product, table##_16_squares },                            \
        [VECTORS_BFLOAT16] = { table##_b_product, table##_b_squares },                             \
        [VECTORS_INT8] = { table##_8_product, table##_8_squares },                                 \
        [VECTORS_UINT8] = { table##_u_product, table##_u_squares },                                \
    }
/* clang-format on */

static_assert(SEARCH_DIMENSIONS_MAX <= INT32_MAX / (UINT8_MAX * UINT8_MAX), "a sum of bytes fits");

KERNELS(baseline, /* any processor */, NARROW_BYTES, FLOAT16_4, BFLOAT16_4);

struct kernel kernel_baseline(enum vectors_type type)
{
    return baseline[type];
}

#if defined(__x86_64__)
#define FLOAT16_8(type, vector, at) ((type)_mm256_cvtph_ps(HALVES(__m128i_u, vector, at)))
#define BFLOAT16_8(type, vector, at)                                                               \
    ((type)_mm256_slli_epi32(_mm256_cvtepu16_epi32(HALVES(__m128i_u, vector, at)), 16))

KERNELS(avx2, __attribute__((target("avx2,f16c"))), WIDE_BYTES, FLOAT16_8, BFLOAT16_8);

/* Returns true if the processor has F16C.  It uses CPUID because not every compiler's
 * __builtin_cpu_supports knows that feature. */
static bool has_f16c(void)
{
    unsigned eax = 0, ebx = 0, ecx = 0, edx = 0;
    return __get_cpuid(1, &eax, &ebx, &ecx, &edx) != 0 && (ecx & bit_F16C) != 0;
}
#endif

struct kernel kernel_best(enum vectors_type type)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2") && (type != VECTORS_FLOAT16 || has_f16c())) {
        return avx2[type];
    }
#endif
    return kernel_baseline(type);
}
