/*
 * cuckoo_test.c — evictions and compactions lose no item of a cuckoo filter.
 */
#include "storage/values/cuckoo.h"

#include "test.h"

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

static struct slice item(const uint32_t *number)
{
    return slice_make(number, sizeof(*number));
}

/* Buckets of 7 cells straddle cache lines and pages. */
TEST(items_survive_growth_and_compaction)
{
    enum { ITEMS = 20000 };
    struct sketch *sketch = sketch_of(items_large_new(KV_CUCKOO, &heap));
    struct cuckoo header = { 256, 7, .evictions_max = 9, .expansion = 1, .layers = 1 };
    CHECK(sketch_shape(sketch, &header) == SKETCH_FITS);
    uint64_t steps = 0;
    for (uint32_t i = 0; i < ITEMS; i++) {
        CHECK(cuckoo_add(sketch, item(&i), /* is_unique= */ false, &steps) == CUCKOO_ADDED);
    }
    CHECK(sketch->count > ITEMS / (256 * 7));
    for (uint32_t i = 0; i < ITEMS; i++) {
        CHECK(cuckoo_has(sketch, item(&i)) && cuckoo_count(sketch, item(&i)) > 0);
        CHECK(cuckoo_delete(sketch, item(&i)));
    }
    CHECK_EQ(sketch->count, 1);
    for (uint32_t i = 0; i < ITEMS; i++) {
        CHECK(!cuckoo_has(sketch, item(&i)));
    }
    items_large_unref(&sketch->large);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    CHECK_EQ(memory_bytes, 0);
}

TEST_MAIN
