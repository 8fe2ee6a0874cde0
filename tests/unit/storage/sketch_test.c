/*
 * sketch_test.c — what all sketches share: pieces, diffs, texts, and damage in memory.
 */
#include "storage/values/sketch_encoding.h"

#include "base/memory_checksum.h"
#include "storage/values/cms.h"
#include "test.h"

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

static struct sketch *sketch_new(uint64_t width)
{
    struct sketch *sketch = sketch_of(items_large_new(KV_CMS, &heap));
    CHECK(sketch_shape(sketch, &(struct cms){ width, .depth = 3 }) == SKETCH_FITS);
    return sketch;
}

static void free_both(struct sketch *one, struct sketch *other)
{
    items_large_unref(&one->large);
    items_large_unref(&other->large);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    CHECK_EQ(memory_bytes, 0);
}

static uint64_t digest_of(const struct sketch *sketch)
{
    uint64_t sum = 0;
    for (uint64_t salt = 0; salt < 4; salt++) {
        sum += sketch_digest(&sketch->large, salt, &(uint32_t){ 0 });
    }
    return sum;
}

TEST(pieces_and_digests_cover_all_arrays_and_texts)
{
    struct sketch *sketch = sketch_new(50001), *copy = sketch_of(items_large_new(KV_CMS, &heap));
    for (uint32_t i = 0; i < 300; i++) {
        (void)cms_increment(sketch, slice_make(&i, sizeof(i)), 1);
        sketch_set_text(sketch, i % 200, slice_make("some text", i % 10));
    }
    sketch_seal(sketch);
    struct buffer piece = { 0 };
    for (uint64_t rank = 0; rank < sketch_units(&sketch->large); piece.size = 0) {
        rank += sketch_write_piece(&sketch->large, rank, 3000, &piece);
        CHECK(sketch_check_piece(KV_CMS, buffer_slice(&piece)));
        sketch_read_piece(&copy->large, buffer_slice(&piece));
    }
    buffer_free(&piece);
    CHECK(slice_equal(sketch_text(copy, 4), slice_from("some")) && sketch_text(copy, 0).size == 0);
    CHECK_EQ(digest_of(copy), digest_of(sketch));
    sketch_set_text(copy, 199, slice_from("other"));
    CHECK(digest_of(copy) != digest_of(sketch));
    free_both(sketch, copy);
}

TEST(a_diff_repeats_the_changes_of_a_copy)
{
    struct sketch *stored = sketch_new(1000);
    struct sketch *copy = sketch_of(items_large_copy(&stored->large, &heap));
    struct sketch_record record = { CMS_INCREMENT, UINT64_C(1) << 32, slice_from("a") };
    (void)cms_increment(copy, record.text, record.number);
    sketch_note(copy, /* is_over_overlay= */ true, &record);
    CHECK(sketch_is_whole(copy) && cms_estimate(stored, record.text) == 0);
    struct buffer diff = { 0 };
    CHECK(sketch_diff(&stored->large, &copy->large, SIZE_MAX, NULL, &diff));
    CHECK(sketch_apply_diff(&stored->large, buffer_slice(&diff)));
    CHECK_EQ(cms_estimate(stored, record.text), CMS_SATURATED);
    CHECK(!sketch_apply_diff(&stored->large, slice_from("\2\1\1x")));
    buffer_free(&diff);
    free_both(stored, copy);
}

TEST(damage_outlasts_a_change)
{
    struct sketch *cells = sketch_new(1), *header = sketch_new(1);
    (void)cms_increment(cells, slice_from("a"), 1);
    *(char *)(uintptr_t)sketch_cell(cells, 0, 2, 4) ^= 4;
    (void)cms_increment(cells, slice_from("a"), 1);
    uint64_t broken = seals_broken;
    (void)sketch_cell(cells, 0, 0, 4);
    CHECK_EQ(seals_broken, broken + 1);
    cms_of(header)->width ^= 1 << 20;
    CHECK(sketch_apply_diff(&header->large, slice_from("\20\1\1x")) && !sketch_is_whole(header));
    seals_broken = 0;
    free_both(cells, header);
}

TEST_MAIN
