/*
 * crc32c.c — CRC-32C by the processor's instructions, by plain arithmetic where it has none.
 *
 * On x86 the features were read at program start, so choosing costs one load and one predicted
 * branch.  On arm64 the build chooses: ARMv8.1 demands the instructions, and ARMv8.0 seldom lacks
 * them.  What is long is folded first (crc_fold.h).
 */
#include "base/crc32c.h"

#include "base/compiler.h"
#include "base/crc_fold.h"
#include "base/endian.h"

enum { LONG_BYTES = 1024 }; /* from here on folding is quicker than the instruction alone */

uint32_t crc32c_portable(uint32_t crc, const void *data, size_t size)
{
    const uint8_t *at = data;
    crc = ~crc;
    for (size_t i = 0; i < size; i++) {
        crc ^= at[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ (0x82f63b78u & (0u - (crc & 1u))); /* reflected Castagnoli */
        }
    }
    return ~crc;
}

#if defined(__x86_64__)

#include <nmmintrin.h>

__attribute__((target("sse4.2"))) static uint32_t crc_hardware(uint32_t crc, const uint8_t *at,
                                                               size_t size)
{
    uint64_t wide = ~crc;
    for (; size >= 8; at += 8, size -= 8) {
        wide = _mm_crc32_u64(wide, load_u64(at));
    }
    uint32_t narrow = (uint32_t)wide;
    if ((size & 4) != 0) {
        narrow = _mm_crc32_u32(narrow, load_u32(at));
        at += 4;
    }
    if ((size & 2) != 0) {
        narrow = _mm_crc32_u16(narrow, load_u16(at));
        at += 2;
    }
    if ((size & 1) != 0) {
        narrow = _mm_crc32_u8(narrow, *at);
    }
    return ~narrow;
}

static inline uint32_t crc_unfolded(uint32_t crc, const void *data, size_t size)
{
    if (LIKELY(__builtin_cpu_supports("sse4.2"))) {
        return crc_hardware(crc, data, size);
    }
    return crc32c_portable(crc, data, size);
}

#elif defined(__ARM_FEATURE_CRC32)

#include <arm_acle.h>

static inline uint32_t crc_unfolded(uint32_t crc, const void *data, size_t size)
{
    const uint8_t *at = data;
    crc = ~crc;
    for (; size >= 8; at += 8, size -= 8) {
        crc = __crc32cd(crc, load_u64(at));
    }
    for (; size > 0; at++, size--) {
        crc = __crc32cb(crc, *at);
    }
    return ~crc;
}

#else

static inline uint32_t crc_unfolded(uint32_t crc, const void *data, size_t size)
{
    return crc32c_portable(crc, data, size);
}

#endif

__attribute__((noinline)) static uint32_t crc_long(uint32_t crc, const char *data, size_t size)
{
    static const struct crc_powers powers = {
        .far = { 0x1c19243b00000000, 0x75bba45b00000000 },
        .near = { 0x3743f7bd00000000, 0x3171d43000000000 },
    };
    char folded[CRC_FOLDED_BYTES];
    size_t done = crc_fold(&powers, ~crc, data, size, folded);
    if (done > 0) {
        crc = crc_unfolded(UINT32_MAX, folded, sizeof(folded));
    }
    return crc_unfolded(crc, data + done, size - done);
}

uint32_t crc32c(uint32_t crc, const void *data, size_t size)
{
    return LIKELY(size < LONG_BYTES) ? crc_unfolded(crc, data, size) : crc_long(crc, data, size);
}
