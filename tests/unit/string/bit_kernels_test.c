/*
 * bit_kernels_test.c — the wide loops give what a byte at a time gives, at any size and alignment.
 */
#include "types/string/bit_kernels.h"

#include "base/prng.h"
#include "test.h"

enum { BYTES_MAX = 2100 };

static void noise(struct prng *prng, char *bytes, size_t size)
{
    bool is_full = prng_chance(prng, 1, 4); /* the sums are greatest */
    for (size_t i = 0; i < size; i++) {
        bytes[i] = (char)(is_full ? 255 : prng_next(prng));
    }
}

TEST(bits_are_counted)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t size = 0; size < BYTES_MAX; size++) {
        char bytes[BYTES_MAX + 32];
        char *text = bytes + prng_below(&prng, 32);
        uint64_t ones = 0;
        noise(&prng, bytes, sizeof(bytes));
        for (size_t bit = 0; bit < 8 * size; bit++) {
            ones += (unsigned char)text[bit / 8] >> bit % 8 & 1 ? 1 : 0;
        }
        CHECK_EQ(bits_count(slice_make(text, size)), ones);
    }
}

TEST(sources_are_combined)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (unsigned round = 0; round < 4000; round++) {
        enum bits_operation operation = (enum bits_operation)(round % (BITS_ONE + 1));
        char source[200], before[2 * sizeof(source)], result[sizeof(before)];
        size_t size = prng_below(&prng, sizeof(source));
        size_t source_size = operation == BITS_NOT ? size : prng_below(&prng, size + 1);
        noise(&prng, source, sizeof(source));
        noise(&prng, before, sizeof(before));
        memcpy(result, before, sizeof(before));
        bits_combine(operation, result, size, slice_make(source, source_size));
        for (size_t i = 0; i < size; i++) {
            int held = (uint8_t)before[i], seen = (uint8_t)before[size + i];
            int taken = i < source_size ? (uint8_t)source[i] : 0;
            const int expected[] = {
                [BITS_AND] = held & taken,   [BITS_OR] = held | taken,
                [BITS_XOR] = held ^ taken,   [BITS_NOT] = ~taken,
                [BITS_DIFF] = taken & ~held, [BITS_DIFF1] = held & ~taken,
                [BITS_ANDOR] = held & taken, [BITS_ONE] = (held & ~taken) | (taken & ~seen),
            };
            CHECK(result[i] == (char)expected[operation]);
            CHECK(result[size + i] == (char)(operation == BITS_ONE ? seen | taken : seen));
        }
    }
}

TEST(a_lone_bit_is_found_in_the_ranges_that_hold_it)
{
    enum { BYTES = 200, BITS = 8 * BYTES };
    struct prng prng;
    prng_init(&prng, 3);
    for (uint64_t round = 0; round < 100 * BITS; round++) {
        char text[BYTES];
        bool is_set = prng_chance(&prng, 1, 2);
        uint64_t bit = round % BITS;
        uint64_t first = prng_below(&prng, BITS);
        uint64_t last = first + prng_below(&prng, BITS - first);
        memset(text, is_set ? 0 : 255, sizeof(text));
        text[bit / 8] = (char)(text[bit / 8] ^ 128 >> bit % 8);
        CHECK_EQ(bits_find(slice_make(text, sizeof(text)), first, last, is_set),
                 first <= bit && bit <= last ? (int64_t)bit : -1);
    }
}

TEST_MAIN
