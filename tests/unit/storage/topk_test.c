/*
 * topk_test.c — top-k sketches: the distribution of their decay, and the bounds of their heap.
 */
#include "storage/values/topk.h"

#include "base/memory_checksum.h"
#include "base/murmur.h"
#include "storage/values/sketch_encoding.h"
#include "test.h"

#include <math.h>

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

static struct sketch *sketch_new(struct topk header)
{
    struct sketch *sketch = sketch_of(items_large_new(KV_TOPK, &heap));
    CHECK(sketch_shape(sketch, &header) == SKETCH_FITS);
    return sketch;
}

static void sketch_free(struct sketch *sketch)
{
    items_large_unref(&sketch->large);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    CHECK_EQ(memory_bytes, 0);
}

enum { COUNT_MAX = 64, RUNS = 20000 };

/* Compares how often each count remains in a bucket with its probability, which is computed trial
 * by trial.  The count 0 stands for a bucket that was taken over. */
static void check_decay(double decay, uint32_t count, uint32_t trials)
{
    double chances[COUNT_MAX + 1] = { 0 }, seen[COUNT_MAX + 1] = { 0 };
    chances[count] = 1;
    for (uint32_t trial = 0; trial < trials; trial++) {
        for (uint32_t i = 1; i <= count; i++) {
            chances[i - 1] += chances[i] * pow(decay, i);
            chances[i] *= 1 - pow(decay, i);
        }
    }
    struct sketch *sketch = sketch_new((struct topk){ 1, 1, 1, .decay = decay });
    for (uint32_t run = 0; run < RUNS; run++) {
        uint32_t bucket[] = { 7, count };
        sketch_set_cell(sketch, TOPK_BUCKETS, 0, sizeof(bucket), bucket);
        (void)topk_add(sketch, slice_from("other"), trials, NULL);
        memcpy(bucket, sketch_cell(sketch, TOPK_BUCKETS, 0, sizeof(bucket)), sizeof(bucket));
        seen[bucket[0] == 7 ? bucket[1] : 0] += 1;
    }
    for (uint32_t i = 0; i <= COUNT_MAX; i++) {
        double expected = (double)RUNS * chances[i];
        CHECK(fabs(seen[i] - expected) <= 1 + 5 * sqrt(expected));
    }
    sketch_free(sketch);
}

TEST(buckets_decay_as_by_single_trials)
{
    check_decay(0.9, 1, 1);
    check_decay(0.9, 13, 1);
    check_decay(0.9, 6, 7);
    check_decay(0.9, 64, 3000);
    check_decay(0.5, 16, TOPK_INCREMENT_MAX);
    check_decay(0.999, 50, 50);
    check_decay(1, 50, 49);
    check_decay(1e-300, 1, TOPK_INCREMENT_MAX);
}

TEST(the_list_ends_at_the_bound_of_texts)
{
    enum { FITTING = SKETCH_BYTES_MAX / SKETCH_TEXT_BYTES_MAX };
    static uint32_t words[SKETCH_TEXT_BYTES_MAX / sizeof(uint32_t)];
    struct slice item = slice_make(words, sizeof(words));
    struct sketch *sketch = sketch_new((struct topk){ FITTING + 1, 1 << 20, 1, .decay = 1 });
    for (words[0] = 0; words[0] < FITTING; words[0]++) {
        CHECK(topk_add(sketch, item, 1 + words[0], NULL) == TOPK_COUNTED);
    }
    CHECK(topk_add(sketch, item, 9999, NULL) == TOPK_TEXTS_FULL);
    CHECK(!topk_has(sketch, item) && topk_estimate(sketch, item) == 9999);
    words[0] = 0;
    CHECK(topk_add(sketch, item, 1, NULL) == TOPK_COUNTED && topk_has(sketch, item));
    sketch_free(sketch);
}

TEST(a_search_ends_after_a_few_items_of_its_fingerprint)
{
    struct slice item = slice_from("item");
    struct topk_entry alike = { murmur_hash_32(item, 1919), .span = 1 };
    struct sketch *sketch = sketch_new((struct topk){ 40, 8, 1, .decay = 1 });
    for (alike.slot = 1; alike.slot <= TOPK_ALIKE_MAX; alike.slot++) {
        topk_entry_put(sketch, alike.slot, alike);
    }
    CHECK(topk_add(sketch, item, 5, NULL) == TOPK_COUNTED && !topk_has(sketch, item));
    topk_entry_put(sketch, 1, (struct topk_entry){ .slot = 1 });
    CHECK(topk_add(sketch, item, 5, NULL) == TOPK_COUNTED && topk_has(sketch, item));
    sketch_free(sketch);
}

/* A short item has too few steps to pay for a long text.  Damage shows whether that is read. */
TEST(a_search_reads_no_text_of_another_size)
{
    struct slice item = slice_from("item"), longer = slice_from("a longer text");
    struct sketch *sketch = sketch_new((struct topk){ 1, 8, 1, .decay = 1 });
    struct topk_entry alike = { murmur_hash_32(item, 1919), .span = (uint32_t)longer.size + 1 };
    topk_entry_put(sketch, 0, alike);
    sketch_set_text(sketch, 0, longer);
    char *text = (char *)(uintptr_t)sketch_text(sketch, 0).data;
    uint64_t broken = seals_broken;
    *text ^= 1;
    CHECK(!topk_has(sketch, item));
    CHECK_EQ(seals_broken, broken);
    *text ^= 1;
    sketch_free(sketch);
}

TEST_MAIN
