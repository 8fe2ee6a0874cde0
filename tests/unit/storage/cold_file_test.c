/*
 * cold_file_test.c — values of every form come back from their file as they were, or not at all.
 */
#include "tier_rig.h"

/* clang-format off */
static const struct form forms[] = {
    { KV_STRING, 1, 1 }, { KV_STRING, 1, 15 }, { KV_STRING, 1, 200 }, { KV_STRING, 1, 3000 },
    { KV_STRING, 1, KV_INLINE_VALUE_MAX + 1 }, { KV_STRING, 1, COLD_VALUE_BYTES_MAX },
    { KV_LIST, 9, 20 }, { KV_LIST, 300, 20 }, { KV_LIST, COLD_VALUE_ITEMS_MAX, 50 },
    { KV_LIST, 2, 200000 },
    { KV_SET, 9, 20 }, { KV_SET, 300, 20 }, { KV_SET, 2000, 100 }, { KV_SET, 3, 9000 },
    { KV_ZSET, 9, 20 }, { KV_ZSET, 300, 20 }, { KV_ZSET, 2000, 100 }, { KV_ZSET, 3, 9000 },
    { KV_HASH, 9, 20 }, { KV_HASH, 300, 20 }, { KV_HASH, 2000, 100 }, { KV_HASH, 2, 200000 },
    { KV_STREAM, 0, 0 }, { KV_STREAM, 3, 20 }, { KV_STREAM, 2000, 100 }, { KV_STREAM, 2, 200000 },
    { KV_BLOOM, 3, 20 }, { KV_BLOOM, 2, 5000 }, { KV_BLOOM, 800, 200 },
    { KV_JSON, 1, 20 }, { KV_JSON, 1, 2000 }, { KV_JSON, 5, 1000 }, { KV_JSON, 200, 1000 },
    { KV_CUCKOO, 3, 20 }, { KV_CUCKOO, 800, 20 }, { KV_CMS, 3, 20 }, { KV_CMS, 800, 200 },
    { KV_TOPK, 3, 20 }, { KV_TOPK, 400, 200 }, { KV_TDIGEST, 3, 20 }, { KV_TDIGEST, 800, 20 },
    { KV_TIMESERIES, 3, 20 }, { KV_TIMESERIES, 200, 1000 },
};
/* clang-format on */

/* Each form twice, so that it meets other kinds of keys, and expiries. */
enum { FORMS = ARRAY_COUNT(forms), KEYS = 2 * FORMS };

static struct rig *rig_of_all_forms(void)
{
    struct rig *rig = rig_new();
    uint32_t types = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        put(rig, i, forms[i / 2]);
        types |= 1U << forms[i / 2].type;
    }
    CHECK_EQ(types, (1U << KV_TYPES) - 1);
    CHECK_EQ(hash_of(3), hash_of(7));
    return rig;
}

static void check_all_come_back(struct rig *rig, uint32_t keys)
{
    check_sums(rig);
    for (uint32_t i = 0; i < keys; i++) {
        CHECK(is_cold(rig, i));
        check_heads(head_of(rig->kv, i), head_of(rig->twin, i));
        check_key(rig, i);
        CHECK(!is_cold(rig, i));
    }
    check_sums(rig);
    CHECK_EQ(seals_broken, 0);
}

TEST(a_stub_stands_for_its_value)
{
    struct rig *rig = rig_of_all_forms();
    cool(rig);
    for (uint32_t i = 0; i < KEYS; i++) {
        CHECK_EQ(kv_entry_data_bytes(head_of(rig->kv, i)),
                 kv_entry_data_bytes(head_of(rig->twin, i)));
    }
    CHECK_EQ(kv_stats(rig->kv)->data_bytes, kv_stats(rig->twin)->data_bytes);
    CHECK_EQ(kv_tier_stats(rig->kv)->cold_bytes, kv_stats(rig->twin)->data_bytes);
    CHECK(kv_allocated_data_bytes(rig->kv) < 128 * KEYS);
    check_all_come_back(rig, KEYS);
    CHECK_EQ(rig->files.stats.reads, KEYS);
    rig_free(rig);
}

TEST(a_file_is_made_of_stubs_and_loaded_as_stubs)
{
    struct rig *rig = rig_of_all_forms();
    cool(rig);
    CHECK(save(rig));
    CHECK_EQ(kv_tier_stats(rig->kv)->cold_keys, KEYS);
    CHECK_EQ(rig->files.stats.blocking_reads, 0);
    check_all_come_back(rig, KEYS);
    restart(rig, /* bytes= */ 0);
    check_all_come_back(rig, KEYS);
    rig_free(rig);
}

TEST(a_start_keeps_as_many_values_as_it_may)
{
    enum { COUNT = 2000, ALLOWED = 1 << 20 };
    struct rig *rig = rig_new();
    for (uint32_t i = 0; i < COUNT; i++) {
        put(rig, 4 * i, (struct form){ KV_STRING, 1, 1000 });
    }
    CHECK(save(rig));
    restart(rig, ALLOWED);
    const struct kv_tier_stats *stats = kv_tier_stats(rig->kv);
    CHECK(stats->movable_bytes > ALLOWED / 2 && stats->movable_bytes <= ALLOWED);
    CHECK_EQ(stats->unsaved_bytes, 0);
    unload_all(rig);
    CHECK_EQ(stats->cold_keys, COUNT);
    for (uint32_t i = 0; i < COUNT; i++) {
        check_key(rig, 4 * i);
    }
    /* A page, and what alignment adds. */
    CHECK(rig->files.stats.read_bytes <= (uint64_t)COUNT * 3 * SNAPSHOT_PAGE_BYTES);
    rig_free(rig);
}

/* Blocks and pages end at ever other places in them. */
TEST(values_cross_pages_and_blocks)
{
    enum { COUNT = 120 };
    for (uint64_t seed = 0; seed < test_rounds(4); seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        struct rig *rig = rig_new();
        for (uint32_t i = 0; i < COUNT; i++) {
            uint32_t items = 1 + (uint32_t)prng_below(&prng, i % 8 < 2 ? 500 : 20);
            enum kv_type type = (enum kv_type)prng_below(&prng, KV_TYPES);
            put(rig, i,
                type == KV_STRING ? (struct form){ type, 1, 100 * items }
                                  : (struct form){ type, items, 200 });
        }
        cool(rig);
        CHECK(newest_file(rig)->size > 4 * (size_t)SNAPSHOT_BLOCK_BYTES);
        check_all_come_back(rig, COUNT);
        restart(rig, /* bytes= */ 0);
        check_all_come_back(rig, COUNT);
        rig_free(rig);
    }
}

TEST(some_values_stay_in_memory)
{
    struct rig *rig = rig_new();
    thresholds.cold_bytes = 128;
    put(rig, 0, (struct form){ KV_STRING, 1, 127 });
    put(rig, 1, (struct form){ KV_STRING, 1, COLD_VALUE_BYTES_MAX + 1 });
    put(rig, 2, (struct form){ KV_LIST, COLD_VALUE_ITEMS_MAX + 1, 20 });
    put(rig, 3, (struct form){ KV_HASH, 300, 20 });
    put(rig, 4, (struct form){ KV_STRING, 1, 128 });
    struct item field = { slice_from("f"), slice_from("v"), .expire_ms = 5000 };
    CHECK(items_large_put(kv_edit_begin(rig->kv, KEY(3), hash_of(3)), &field));
    kv_edit_end(rig->kv, KEY(3), hash_of(3), ++rig->version);
    cool(rig);
    CHECK(is_cold(rig, 4) && kv_tier_stats(rig->kv)->cold_keys == 1);
    restart(rig, /* bytes= */ 0);
    CHECK(is_cold(rig, 4) && kv_tier_stats(rig->kv)->cold_keys == 1);
    rig_free(rig);
}

/* ── a bad disk ──────────────────────────────────────────────────────────────────────────────── */

/* Flips each bit of the file in turn, or every so many.  Returns how often the value was lost. */
static uint64_t flip_bits(struct rig *rig, uint32_t number, size_t step)
{
    struct buffer *file = newest_file(rig);
    uint64_t lost = 0;
    for (size_t bit = 0; bit < 8 * file->size; bit += step) {
        uint64_t broken = seals_broken;
        file->data[bit / 8] ^= (char)(1 << bit % 8);
        struct kv_entry *copy = kv_read_copy(rig->kv, head_of(rig->kv, number));
        file->data[bit / 8] ^= (char)(1 << bit % 8);
        CHECK_EQ(seals_broken > broken, copy == NULL);
        lost += copy == NULL;
        if (copy != NULL) {
            check_same(copy, head_of(rig->twin, number));
            kv_entry_free(copy);
        }
        (void)kv_reclaim(rig->kv, UINT32_MAX);
    }
    return lost;
}

TEST(a_flipped_bit_gives_the_right_value_or_none)
{
    /* clang-format off */
    static const struct form small[] = {
        { KV_STRING, 1, 15 }, { KV_STRING, 1, 40 }, { KV_STRING, 1, 300 }, { KV_STRING, 1, 5000 },
        { KV_LIST, 3, 14 }, { KV_SET, 3, 14 }, { KV_ZSET, 3, 14 }, { KV_HASH, 3, 14 },
        { KV_LIST, 130, 14 }, { KV_SET, 130, 14 }, { KV_ZSET, 130, 14 }, { KV_HASH, 130, 14 },
        { KV_STREAM, 3, 14 }, { KV_BLOOM, 3, 14 }, { KV_JSON, 1, 40 }, { KV_JSON, 3, 14 },
    };
    /* clang-format on */
    for (uint32_t i = 0; i < ARRAY_COUNT(small); i++) {
        struct rig *rig = rig_new();
        put(rig, 3, (struct form){ KV_STRING, 1, 15 }); /* one bit tells their names apart */
        put(rig, 7, small[i]);
        put(rig, 15, (struct form){ KV_STRING, 1, 15 });
        cool(rig);
        CHECK(flip_bits(rig, 7, newest_file(rig)->size > 1000 ? 23 : 1) > 50);
        CHECK(kv_tier_stats(rig->kv)->is_unreadable);
        check_key(rig, 7);
        rig_free(rig);
    }
}

TEST(a_read_that_fails_is_made_once_more)
{
    struct rig *rig = rig_new();
    struct kv_cursor cursor = { 0 };
    put(rig, 0, (struct form){ KV_STRING, 1, 200 });
    cool(rig);
    cursor.now = cold_read_begin(kv_tier_file(rig->kv), hash_of(0));
    rig->disk->fail_kind = IO_FILE_READ;
    rig->disk->fail_result = -EIO;
    run_disk(rig);
    rig->disk->fail_kind = -1;
    kv_load(rig->kv, hash_of(0), &cursor);
    cold_read_free(cursor.now);
    CHECK(!is_cold(rig, 0) && !kv_tier_stats(rig->kv)->is_unreadable);
    CHECK_EQ(seals_broken, 0);
    rig_free(rig);
}

TEST(a_value_that_is_read_wrongly_reaches_no_file)
{
    struct rig *rig = rig_new();
    put(rig, 0, (struct form){ KV_STRING, 1, 2000 });
    cool(rig);
    struct buffer *file = newest_file(rig);
    file->data[file->size / 2] ^= 1;
    CHECK(!save(rig));
    CHECK(kv_peek(rig->kv, KEY(0), hash_of(0)) == NULL && is_cold(rig, 0));
    file->size /= 2;
    CHECK(!save(rig));
    CHECK_EQ(rig->files.stats.failed_reads, 3);

    put(rig, 0, (struct form){ KV_STRING, 1, 100 });
    cool(rig);
    CHECK(!kv_tier_stats(rig->kv)->is_unreadable);
    check_key(rig, 0);
    rig_free(rig);
}

TEST_MAIN
