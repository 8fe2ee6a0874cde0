/*
 * checksum_paths_test.c — what is stored or sent has the same checksum and hash, whichever
 * instructions compute it.
 */
#include "base/crc32c.h"
#include "base/crc64.h"
#include "base/crc_fold.h"
#include "base/hash.h"
#include "base/prng.h"
#include "test.h"

#define XXH_INLINE_ALL
#define XXH_VECTOR XXH_SCALAR
#include <xxhash.h>

#if defined(__aarch64__)
#include <sys/auxv.h>
#endif

enum { SHORT_BYTES = 1200, LONG_BYTES = 70000, SIZES = SHORT_BYTES + 4, MISALIGNED_MAX = 16 };

/* Every size up to SHORT_BYTES, then a few long ones; at any address. */
static struct slice message(struct prng *prng, size_t number)
{
    static char bytes[LONG_BYTES + MISALIGNED_MAX];
    size_t size = number < SHORT_BYTES ? number : LONG_BYTES - prng_below(prng, 200);
    char *at = bytes + prng_below(prng, MISALIGNED_MAX);
    for (size_t i = 0; i < size; i++) {
        at[i] = (char)prng_next(prng);
    }
    return slice_make(at, size);
}

static uint64_t crc_bitwise(uint64_t polynomial, uint64_t crc, struct slice bytes)
{
    for (size_t i = 0; i < bytes.size; i++) {
        crc ^= (unsigned char)bytes.data[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ ((crc & 1) != 0 ? polynomial : 0);
        }
    }
    return crc;
}

TEST(crcs_equal_their_definitions)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < SIZES; i++) {
        struct slice bytes = message(&prng, i);
        uint64_t before = prng_next(&prng);
        uint64_t wide = crc_bitwise(UINT64_C(0x95ac9329ac4bc9b5), before, bytes);
        CHECK_EQ(crc64(before, bytes.data, bytes.size), wide);
        CHECK_EQ(crc64_portable(before, bytes.data, bytes.size), wide);
        uint32_t narrow = ~(uint32_t)crc_bitwise(0x82f63b78, ~(uint32_t)before, bytes);
        CHECK_EQ(crc32c((uint32_t)before, bytes.data, bytes.size), narrow);
        CHECK_EQ(crc32c_portable((uint32_t)before, bytes.data, bytes.size), narrow);
    }
}

/* Else the test above would pass without the instructions having run. */
TEST(a_processor_that_can_fold_does)
{
    bool can = false;
#if defined(__x86_64__)
    can = __builtin_cpu_supports("pclmul");
#elif defined(__aarch64__)
    can = (getauxval(AT_HWCAP) & HWCAP_PMULL) != 0;
#endif
    static const char zeros[100];
    char folded[CRC_FOLDED_BYTES];
    CHECK_EQ(crc_fold(&(struct crc_powers){ 0 }, 0, zeros, sizeof(zeros), folded), can ? 96 : 0);
}

TEST(hashes_equal_those_without_vectors)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (size_t i = 0; i < SIZES; i++) {
        struct slice bytes = message(&prng, i);
        uint64_t seed = i % 2 == 0 ? 0 : prng_next(&prng);
        XXH128_hash_t wide = XXH3_128bits_withSeed(bytes.data, bytes.size, seed);
        CHECK_EQ(hash_key(bytes, seed), XXH3_64bits_withSeed(bytes.data, bytes.size, seed));
        CHECK_EQ(hash_128(bytes, seed).low, wide.low64);
        CHECK_EQ(hash_128(bytes, seed).high, wide.high64);
    }
}

TEST_MAIN
