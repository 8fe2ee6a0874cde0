/*
 * bloom_test.c — bitmaps against arrays, damage in memory, and the histories of a filter's copies.
 * tests/e2e/commands/test_bloom.py has which bits an item sets.
 */
#include "storage/values/bloom_encoding.h"

#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/prng.h"
#include "test.h"

enum { COPIES = 3, BYTES_MAX = 1100 * SPARSE_PAGE_BYTES };

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

static void check_all_is_free(void)
{
    for (bool has_more = true; has_more;) {
        uint64_t before = memory_bytes;
        has_more = tree_reclaim(&heap, 1);
        CHECK(before - memory_bytes < 8 << 10);
    }
    CHECK_EQ(memory_bytes, 0);
}

static void change_both(struct prng *prng, struct sparse_array *bitmap, unsigned char *plain)
{
    uint32_t bit = (uint32_t)prng_below(prng, UINT64_C(8) * bitmap->size);
    uint32_t at = bit / 8;
    CHECK(sparse_array_test_bit(bitmap, bit) == (plain[at] >> bit % 8 & 1));
    if (prng_chance(prng, 9, 10)) {
        plain[at] |= (unsigned char)(1 << bit % 8);
        sparse_array_set_bits(&heap, bitmap, &bit, 1);
    } else {
        size_t size = prng_below(prng, bitmap->size - at + 1) % 3000;
        memset(plain + at, (int)prng_below(prng, 3), size);
        sparse_array_write(&heap, bitmap, at, slice_make(plain + at, size),
                           prng_chance(prng, 1, 2));
    }
}

TEST(copies_of_a_bitmap_change_apart)
{
    const uint32_t sizes[] = { 1, 65, 960, 961, 32 * 960, 32 * 960 + 1, BYTES_MAX };
    struct prng prng;
    prng_init(&prng, 1);
    for (const uint32_t *size = sizes; size < sizes + ARRAY_COUNT(sizes); size++) {
        struct sparse_array bitmaps[COPIES] = { sparse_array_make(*size), sparse_array_make(*size),
                                                sparse_array_make(*size) };
        unsigned char (*plain)[BYTES_MAX] = mem_zalloc(COPIES * sizeof(*plain));
        for (uint32_t step = 1; step < 5000; step++) {
            uint64_t one = prng_below(&prng, COPIES);
            change_both(&prng, &bitmaps[one], plain[one]);
            if (step % 100 == 0) {
                sparse_array_free(&heap, &bitmaps[one]);
                bitmaps[one] = sparse_array_share(&bitmaps[(one + 1) % COPIES]);
                memcpy(plain[one], plain[(one + 1) % COPIES], *size);
            }
        }
        for (uint32_t i = 0; i < COPIES; i++) {
            struct buffer bytes = { 0 };
            sparse_array_read(&bitmaps[i], 0, *size, &bytes);
            CHECK(slice_equal(buffer_slice(&bytes), slice_make(plain[i], *size)));
            CHECK(bitmaps[i].memory <= sparse_array_memory_max(*size));
            sparse_array_free(&heap, &bitmaps[i]);
            buffer_free(&bytes);
        }
        mem_free(plain);
        check_all_is_free();
    }
    CHECK_EQ(seals_broken, 0);
    CHECK(sparse_array_memory_max(10000000) < 11000000);
}

static struct items_large *filter_new(void)
{
    struct items_large *large = items_large_new(KV_BLOOM, &heap);
    struct bloom_rules rules = { BLOOM_WIDE | BLOOM_UNROUNDED, 2, .tightening = BLOOM_TIGHTENING };
    struct bloom_shape shape;
    CHECK(bloom_set_rules(bloom_of(large), &rules) && bloom_shape_first(&rules, 40, 0.01, &shape) &&
          bloom_add_layer(bloom_of(large), &shape, 0));
    return large;
}

static struct items_large *with(struct items_large *large, const char *item, bool is_over_overlay)
{
    uint64_t steps = 0;
    struct bloom_record record = { BLOOM_ITEM, .text = slice_from(item) };
    (void)bloom_add(bloom_of(large), record.text, &steps);
    bloom_note(bloom_of(large), is_over_overlay, &record);
    return large;
}

/* The filter's bits are one line, which follows that of the seals. */
TEST(a_flipped_bit_is_noticed_even_after_a_write)
{
    for (uint32_t bit = 0; bit < 3 * 320; bit++) {
        struct bloom *bloom = bloom_of(with(filter_new(), "a", false));
        unsigned char *const places[] = { (unsigned char *)bloom->layers->bitmap.root +
                                              CACHE_LINE_BYTES,
                                          (void *)&bloom->layers->shape, (void *)&bloom->rules };
        places[bit / 320][bit % 320 / 8] ^= (unsigned char)(1 << bit % 8);
        (void)with(&bloom->large, "b", false);
        CHECK(bloom_write(bloom, 55, slice_from("\xff"), /* is_sparse= */ true));
        for (const char *item = "ac"; *item != '\0'; item++) {
            uint64_t steps = 0;
            seals_broken = 0;
            (void)bloom_has(bloom, slice_make(item, 1), &steps);
            CHECK(seals_broken > 0);
        }
        items_large_unref(&bloom->large);
    }
    seals_broken = 0;
    check_all_is_free();
}

/* `records` NULL: it has to be logged whole. */
static bool differs_by(const struct items_large *from, const struct items_large *to,
                       const char *records)
{
    struct buffer out = { 0 };
    bool is_right = bloom_value_ops.diff(from, to, SIZE_MAX, NULL, &out)
                        ? records != NULL && slice_equal(buffer_slice(&out), slice_from(records))
                        : records == NULL;
    buffer_free(&out);
    return is_right;
}

TEST(a_change_is_told_only_from_an_ancestor)
{
    struct items_large *stored = with(filter_new(), "s", false);
    struct items_large *child = with(with(items_large_copy(stored, &heap), "a", true), "b", true);
    struct items_large *grandchild = with(items_large_copy(child, &heap), "c", true);
    struct items_large *sibling = items_large_copy(stored, &heap);
    struct items_large *stranger = with(filter_new(), "s", true);
    CHECK(differs_by(stored, sibling, ""));
    CHECK(differs_by(stored, grandchild, "\3\1a\3\1b\3\1c"));
    CHECK(differs_by(child, grandchild, "\3\1c"));
    CHECK(differs_by(with(sibling, "x", true), child, NULL));
    CHECK(differs_by(stored, stranger, NULL) && differs_by(stranger, stored, NULL));
    CHECK(differs_by(with(child, "y", true), grandchild, NULL));
    CHECK(differs_by(with(stored, "z", false), child, NULL));
    struct items_large *all[] = { stored, child, grandchild, sibling, stranger };
    for (size_t i = 0; i < ARRAY_COUNT(all); i++) {
        items_large_unref(all[i]);
    }
    check_all_is_free();
}

TEST_MAIN
