/*
 * readouts_test.c — who may read a partition out, and for how long.
 */
#include "storage/snapshot/readouts.h"

#include "storage/kv/kv_store.h"
#include "test.h"

TEST(one_a_partition_and_so_many_in_all)
{
    struct readouts readouts = { 0 };
    struct kv *kvs[READOUTS_MAX + 1];
    for (uint32_t i = 0; i <= READOUTS_MAX; i++) {
        kvs[i] = kv_new(1);
        struct readout *begun = readout_begin(&readouts, kvs[i], i, 100 + i, /* now_ms= */ 5000);
        CHECK((begun != NULL) == (i < READOUTS_MAX));
        CHECK(readout_begin(&readouts, kvs[i], i, 7, 5000) == NULL);
    }
    /* A place that nobody has used for a second goes to whoever needs it, and to nobody else. */
    struct readout *used = readout_find(&readouts, 103, 0);
    used->used_ms = 6000;
    uint64_t later_ms = 5000 + READOUT_LEFT_MS + 1;
    CHECK(readout_begin(&readouts, kvs[3], 3, 8, later_ms) == NULL);
    CHECK(readout_begin(&readouts, kvs[4], 4, 9, later_ms) != NULL);
    CHECK(readout_find(&readouts, 104, 0) == NULL);
    CHECK(readout_begin(&readouts, kvs[READOUTS_MAX], READOUTS_MAX, 10, later_ms) != NULL);
    CHECK_EQ(readouts.count, READOUTS_MAX);
    readouts_end(&readouts);
    CHECK_EQ(readouts.count, 0);
    for (uint32_t i = 0; i <= READOUTS_MAX; i++) {
        CHECK_EQ(kv_views_count(kvs[i]), 0);
        kv_free(kvs[i]);
    }
}

TEST(pieces_are_had_once)
{
    struct readouts readouts = { 0 };
    struct kv *kv = kv_new(1);
    struct readout *begun = readout_begin(&readouts, kv, 0, 42, 1000);
    CHECK(readout_find(&readouts, 42, 0) == begun);
    begun->piece = 1;
    CHECK(readout_find(&readouts, 42, 0) == NULL);
    CHECK(readout_find(&readouts, 42, 2) == NULL);
    CHECK(readout_find(&readouts, 41, 1) == NULL);
    CHECK(readout_find(&readouts, 42, 1) == begun);
    readouts_expire(&readouts, 1000 + READOUT_IDLE_MS);
    CHECK_EQ(readouts.count, 1);
    readouts_expire(&readouts, 1001 + READOUT_IDLE_MS);
    CHECK_EQ(readouts.count, 0);
    CHECK(readout_begin(&readouts, kv, 0, 43, 5000) != NULL);
    readouts_expire(&readouts, 4000); /* the clock was set back */
    CHECK_EQ(readouts.count, 0);
    kv_free(kv);
}

TEST_MAIN
