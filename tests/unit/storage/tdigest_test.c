/*
 * tdigest_test.c — the centroids of t-digests, which commands do not show.
 */
#include "storage/values/tdigest.h"

#include "storage/values/sketch_encoding.h"
#include "storage/values/tdigest_estimates.h"
#include "test.h"

#include <math.h>

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

/* Returns a digest of the numbers below `count`, in a scattered order. */
static struct sketch *digest_new(uint64_t compression, uint64_t count)
{
    struct sketch *sketch = sketch_of(items_large_new(KV_TDIGEST, &heap));
    struct tdigest digest = tdigest_empty(compression);
    CHECK(sketch_shape(sketch, &digest) == SKETCH_FITS);
    for (uint64_t i = 0; i < count; i++) {
        double value = (double)(i * 7919 % count);
        tdigest_add(sketch, slice_make(&value, sizeof(value)));
    }
    sketch_seal(sketch);
    return sketch;
}

static void digest_free(struct sketch *sketch)
{
    items_large_unref(&sketch->large);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    CHECK_EQ(memory_bytes, 0);
}

TEST(centroids_ascend_and_the_outermost_are_single_values)
{
    for (uint64_t compression = 1; compression <= 1000; compression *= 10) {
        struct sketch *sketch = digest_new(compression, 50050);
        uint32_t count = (uint32_t)tdigest_of(sketch)->centroids;
        CHECK(count > compression && count < 4 * compression + 8);
        CHECK(tdigest_cell_at(sketch, 0).end == 1);
        CHECK(tdigest_cell_at(sketch, count - 2).end + 1 == tdigest_cell_at(sketch, count - 1).end);
        double last = 0, weight = 0;
        struct tdigest_walk walk = tdigest_walk_from(sketch, 0, 0);
        for (struct centroid next; tdigest_walk_next(&walk, &next); last = next.mean) {
            CHECK(next.mean >= last && next.weight >= 1);
            weight += next.weight;
        }
        CHECK(weight == 50050);
        digest_free(sketch);
    }
}

TEST(unmerged_values_count_in_estimates)
{
    struct sketch *sketch = digest_new(100, 1099);
    CHECK_EQ(tdigest_of(sketch)->unmerged, 99);
    for (int percent = 1; percent < 100; percent++) {
        double fraction = percent / 100.0;
        CHECK(fabs(tdigest_value_at(sketch, fraction) / 1099 - fraction) < 0.005);
        CHECK(fabs(tdigest_fraction(sketch, fraction * 1099) - fraction) < 0.005);
    }
    digest_free(sketch);
}

TEST(a_diff_adds_only_finite_values)
{
    struct sketch *sketch = digest_new(100, 0);
    CHECK(sketch_apply_diff(&sketch->large, slice_from("\20\1\10abcdefgh")));
    CHECK(!sketch_apply_diff(&sketch->large, slice_from("\20\1\10abcdef\377\177")));
    CHECK(!sketch_apply_diff(&sketch->large, slice_from("\20\1\7abcdefg")));
    CHECK_EQ(tdigest_weight(tdigest_of(sketch)), 1);
    digest_free(sketch);
}

TEST_MAIN
