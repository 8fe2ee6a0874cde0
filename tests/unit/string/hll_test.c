/*
 * hll_test.c — HyperLogLogs count well, and both forms hold the same registers.
 */
#include "types/string/hll.h"

#include "base/compiler.h"
#include "base/prng.h"
#include "base/text.h"
#include "test.h"

static void add_numbers(struct hll *hll, uint64_t from, uint64_t to)
{
    for (uint64_t i = from; i < to; i++) {
        char text[TEXT_I64_BYTES_MAX];
        (void)hll_add(hll, slice_make(text, text_from_u64(i, text)));
    }
}

/* The standard error is 0.81 %; these numbers are always the same. */
TEST(estimates_are_near)
{
    struct hll hll = { 0 };
    uint64_t before = 0;
    CHECK_EQ(hll_count(&hll), 0);
    for (uint64_t count = 1; count <= 1000000; count *= 10) {
        add_numbers(&hll, before, count);
        before = count;
        uint64_t estimate = hll_count(&hll);
        CHECK(estimate >= count - count / 50 && estimate <= count + count / 50);
    }
}

TEST(bytes_are_those_of_redis)
{
    /* PFADD p a; GET p */
    static const char expected[] = "HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80"
                                   "q\xa6\x84NW";
    struct hll hll = { 0 };
    char bytes[HLL_BYTES_MAX];
    CHECK(hll_add(&hll, slice_from("a")));
    CHECK(!hll_add(&hll, slice_from("a")));
    size_t size = hll_write(&hll, bytes);
    CHECK(slice_equal(slice_make(bytes, size), slice_make(expected, sizeof(expected) - 1)));
}

TEST(registers_survive)
{
    struct prng prng;
    prng_init(&prng, 1);
    bool was_sparse = false;
    bool was_dense = false;
    for (uint32_t round = 0; round < 300; round++) {
        struct hll hll = { 0 };
        uint64_t from = prng_next(&prng) >> 8;
        add_numbers(&hll, from, from + prng_below(&prng, round % 2 == 0 ? 30 : 5000));
        if (round % 10 == 0) {
            hll.registers[prng_below(&prng, HLL_REGISTERS)] = 33; /* only dense ones have that */
        }
        char bytes[HLL_BYTES_MAX];
        size_t size = hll_write(&hll, bytes);
        struct hll again = { 0 };
        CHECK_EQ(hll_merge(&again, slice_make(bytes, size)), HLL_OK);
        CHECK(memcmp(hll.registers, again.registers, HLL_REGISTERS) == 0);
        CHECK_EQ(again.is_dense, size == HLL_BYTES_MAX);
        CHECK(again.is_dense || size <= HLL_SPARSE_BYTES_MAX);
        was_dense |= again.is_dense;
        was_sparse |= !again.is_dense;
    }
    CHECK(was_sparse && was_dense);
}

/* Redis's layout, a bit at a time. */
static unsigned dense_register(const char *value, uint32_t at)
{
    unsigned number = 0;
    for (uint32_t bit = 0; bit < 6; bit++) {
        uint32_t place = at * 6 + bit;
        unsigned byte = (unsigned char)value[HLL_HEAD_BYTES + place / 8];
        number |= (byte >> place % 8 & 1) << bit;
    }
    return number;
}

TEST(a_dense_value_is_changed_as_if_it_were_unpacked)
{
    struct prng prng;
    struct hll hll = { .is_dense = true };
    char bytes[HLL_BYTES_MAX], expected[HLL_BYTES_MAX];
    prng_init(&prng, 3);
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        hll.registers[i] = prng_chance(&prng, 1, 2) ? (unsigned char)prng_below(&prng, 64) : 0;
    }
    CHECK(hll_is_dense(slice_make(bytes, hll_write(&hll, bytes))));
    memset(bytes + 8, 1, 8); /* a count, as Redis leaves it */
    for (uint64_t i = 0; i < 200000; i++) {
        char text[TEXT_I64_BYTES_MAX];
        struct slice element = slice_make(text, text_from_u64(i, text));
        CHECK_EQ(hll_update_changes(hll_update_of(element), bytes), hll_add(&hll, element));
        hll_update_apply(hll_update_of(element), bytes);
    }
    CHECK(memcmp(bytes, expected, hll_write(&hll, expected)) == 0);
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        CHECK_EQ(dense_register(bytes, i), hll.registers[i]);
    }
}

/* Returns whether the value was changed as it is.  It becomes the new one, if that is sparse. */
static bool check_sparse_add(char *value, size_t *size, uint64_t number)
{
    char text[TEXT_I64_BYTES_MAX], bytes[HLL_BYTES_MAX], expected[HLL_BYTES_MAX];
    struct slice element = slice_make(text, text_from_u64(number, text));
    struct hll hll = { 0 };
    size_t new_size = 0;
    bool is_done = hll_sparse_add(slice_make(value, *size), element, bytes, &new_size);
    if (hll_merge(&hll, slice_make(value, *size)) != HLL_OK) {
        CHECK(!is_done);
        return false;
    }
    size_t expected_size = hll_add(&hll, element) ? hll_write(&hll, expected) : 0;
    CHECK(!is_done ||
          slice_equal(slice_make(bytes, new_size), slice_make(expected, expected_size)));
    if (expected_size > 0 && expected_size < HLL_BYTES_MAX) {
        memcpy(value, expected, expected_size);
        *size = expected_size;
    }
    return is_done;
}

TEST(a_sparse_value_is_changed_as_if_it_were_unpacked)
{
    struct prng prng;
    prng_init(&prng, 4);
    for (uint32_t round = 0; round < 8; round++) {
        struct hll hll = { 0 };
        char value[HLL_BYTES_MAX];
        for (uint32_t i = 0; i < round * 20; i++) { /* long runs, which split and join */
            uint64_t count = prng_below(&prng, 30);
            memset(&hll.registers[prng_below(&prng, HLL_REGISTERS - count)], i % 2 == 0 ? 1 : 2,
                   count);
        }
        size_t size = hll_write(&hll, value);
        for (uint32_t i = 0; i < 2000; i++) {
            bool is_far_from_full = size < HLL_SPARSE_BYTES_MAX - 8;
            CHECK(check_sparse_add(value, &size, prng_next(&prng)) || !is_far_from_full);
        }
        CHECK(size >= HLL_SPARSE_BYTES_MAX - 8);
    }
}

/* Redis joins runs only here and there, and a client may write anything. */
TEST(a_sparse_value_of_other_runs_is_written_anew)
{
    struct prng prng;
    prng_init(&prng, 5);
    uint32_t done = 0;
    for (uint32_t round = 0; round < 5000; round++) {
        char value[HLL_BYTES_MAX] = "HYLL\1";
        size_t size = HLL_HEAD_BYTES;
        uint32_t left = HLL_REGISTERS - 1;
        left += prng_chance(&prng, 1, 10);
        left -= prng_chance(&prng, 1, 10);
        for (uint64_t runs = prng_below(&prng, 5); runs > 0; runs--) {
            uint8_t count = (uint8_t)prng_below(&prng, 4);
            const uint8_t kinds[] = { 0, 64, 128, 132 };
            uint8_t kind = kinds[prng_below(&prng, ARRAY_COUNT(kinds))];
            value[size++] = (char)(kind == 64 ? kind : kind | count);
            value[size] = (char)count;
            size += kind == 64;
            left -= count + 1u;
        }
        value[size++] = (char)(64 | left >> 8);
        value[size] = (char)left;
        size += !prng_chance(&prng, 1, 20);
        done += check_sparse_add(value, &size, round);
    }
    CHECK(done > 500 && done < 4000);
}

/* Whatever a client wrote: no register outside, no byte behind the end (asan). */
TEST(any_bytes_are_read)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (uint32_t round = 0; round < 20000; round++) {
        size_t size = prng_below(&prng, 200);
        char *bytes = malloc(size + 1);
        for (size_t i = 0; i < size; i++) {
            bytes[i] = (char)prng_next(&prng);
        }
        memcpy(bytes, "HYLL\1", size < 5 ? size : 5);
        struct hll hll = { 0 };
        CHECK(hll_merge(&hll, slice_make(bytes, size)) != HLL_OK || size > 16);
        free(bytes);
    }
}

TEST_MAIN
