/*
 * kv_reserve_test.c — room for keys that come in the order of their hashes.
 */
#include "base/mem.h"
#include "base/text.h"
#include "storage/kv/kv_internal.h"
#include "test.h"

#include <stdlib.h>

enum { SEED = 12345 };

static void put_number(struct kv *kv, uint64_t number)
{
    char text[32];
    struct slice key = slice_make(text, text_from_u64(number, text));
    kv_put(kv, key, kv_hash(kv, key), slice_from("v"), KV_NO_EXPIRY, number);
}

static int hash_compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

/* As a snapshot brings them: in the order of their hashes, here those of numbers. */
static struct kv *kv_in_order(const uint64_t *hashes, uint32_t count, uint64_t reserved)
{
    struct kv *kv = kv_new(SEED);
    kv_reserve(kv, reserved);
    kv_table_verify(&kv->table);
    for (uint32_t i = 0; i < count; i++) {
        put_number(kv, hashes[2 * i + 1]);
    }
    kv_table_verify(&kv->table);
    CHECK_EQ(kv_stats(kv)->keys, count);
    return kv;
}

TEST(room_that_was_reserved_fits)
{
    enum { COUNT = 50000 };
    uint64_t *hashes = mem_alloc(COUNT * 2 * sizeof(*hashes));
    struct kv *kv = kv_new(SEED);
    for (uint64_t i = 0; i < COUNT; i++) {
        char text[32];
        hashes[2 * i] = kv_hash(kv, slice_make(text, text_from_u64(i, text)));
        hashes[2 * i + 1] = i;
    }
    kv_free(kv);
    qsort(hashes, COUNT, 2 * sizeof(*hashes), hash_compare);
    struct kv *grown = kv_in_order(hashes, COUNT, 0);
    for (uint64_t reserved = 1; reserved < 10 * COUNT; reserved *= 7) { /* right or wrong */
        kv_free(kv_in_order(hashes, COUNT, reserved));
    }
    kv = kv_in_order(hashes, COUNT, COUNT);
    CHECK(kv_stats(kv)->memory_bytes < kv_stats(grown)->memory_bytes * 21 / 20);
    uint8_t depth = kv->table.depth;
    kv_reserve(kv, 1000 * COUNT); /* it is not empty: nothing happens */
    CHECK_EQ(kv->table.depth, depth);
    kv_free(kv);
    kv_free(grown);
    mem_free(hashes);
}

TEST_MAIN
