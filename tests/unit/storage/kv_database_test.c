/*
 * kv_database_test.c — random changes in several databases against a plain count.
 */
#include "base/database_prefix.h"
#include "base/hash.h"
#include "base/prng.h"
#include "storage/kv/kv_store.h"
#include "storage/values/items_large_value.h"
#include "test.h"

#include <stdio.h>

enum { USED = 5, NAMES = 600, SEED = 11, KEY_ROOM = 64 };

static const uint32_t numbers[USED] = { 0, 4095, 2, 255, 16 };

struct model {
    struct kv *kv;
    bool is_there[USED][NAMES];
    uint64_t expire_ms[USED][NAMES];
};

static struct slice key_of(char *room, uint32_t database, uint32_t name)
{
    char *bare = room + KEY_ROOM / 2; /* stays there in database 0 */
    int size = snprintf(bare, KEY_ROOM / 2, "key:%u", name);
    return database_key(room, database, slice_make(bare, (size_t)size));
}

/* The hash of the part is that of the whole key. */
static bool is_in_part(const struct model *model, uint32_t database, uint32_t name, uint32_t part,
                       uint32_t bits)
{
    char room[KEY_ROOM];
    uint64_t hash = kv_hash(model->kv, key_of(room, numbers[database], name));
    return bits == 0 || hash >> (64 - bits) == part;
}

static void check(const struct model *model)
{
    uint64_t total = 0;
    bool has_high = false;
    struct database_counts sums = { 0 };
    kv_databases_add(model->kv, &sums);
    kv_databases_add(model->kv, &sums);
    for (uint32_t d = 0; d < USED; d++) {
        struct kv_database want = { 0 };
        for (uint32_t i = 0; i < NAMES; i++) {
            char room[KEY_ROOM];
            struct slice key = key_of(room, numbers[d], i);
            want.keys += model->is_there[d][i];
            want.volatile_keys += model->is_there[d][i] && model->expire_ms[d][i] != 0;
            want.expire_ms_sum += model->is_there[d][i] ? model->expire_ms[d][i] : 0;
            CHECK((kv_find(model->kv, key, kv_hash(model->kv, key), 0) != NULL) ==
                  model->is_there[d][i]);
        }
        struct kv_database have = kv_database(model->kv, numbers[d]);
        struct kv_database twice = database_counts_get(&sums, numbers[d]);
        CHECK_EQ(have.keys, want.keys);
        CHECK_EQ(have.volatile_keys, want.volatile_keys);
        CHECK(have.expire_ms_sum == want.expire_ms_sum);
        CHECK(twice.keys == 2 * want.keys && twice.volatile_keys == 2 * want.volatile_keys &&
              twice.expire_ms_sum == 2 * want.expire_ms_sum);
        total += want.keys;
        has_high |= want.keys > 0 && numbers[d] >= 16;
    }
    database_counts_free(&sums);
    CHECK(kv_has_high_databases(model->kv) == has_high);
    CHECK_EQ(kv_stats(model->kv)->keys, total);
}

static void change_one(struct model *model, struct prng *prng)
{
    char room[KEY_ROOM];
    uint32_t database = (uint32_t)prng_below(prng, USED);
    uint32_t name = (uint32_t)prng_below(prng, NAMES);
    struct slice key = key_of(room, numbers[database], name);
    uint64_t hash = kv_hash(model->kv, key);
    uint64_t expire_ms = prng_below(prng, 2) == 0 ? 0 : 1000 + prng_below(prng, 1000);
    switch (prng_below(prng, 4)) {
    case 0:
        CHECK(kv_delete(model->kv, key, hash) == model->is_there[database][name]);
        model->is_there[database][name] = false;
        return;
    case 1:
        if (kv_set_expiry(model->kv, key, hash, expire_ms, 1)) {
            model->expire_ms[database][name] = expire_ms;
        }
        return;
    default:
        kv_put(model->kv, key, hash, slice_from("some value"), expire_ms, 1);
        model->is_there[database][name] = true;
        model->expire_ms[database][name] = expire_ms;
    }
}

static void clear_part(struct model *model, struct prng *prng)
{
    uint32_t database = (uint32_t)prng_below(prng, USED);
    uint32_t bits = (uint32_t)prng_below(prng, 4);
    uint32_t part = (uint32_t)prng_below(prng, UINT64_C(1) << bits);
    bool is_alone = kv_database(model->kv, numbers[database]).keys == kv_stats(model->kv)->keys;
    kv_clear_database(model->kv, numbers[database], part, bits);
    for (uint32_t i = 0; i < NAMES; i++) {
        if (is_alone || is_in_part(model, database, i, part, bits)) {
            model->is_there[database][i] = false;
        }
    }
}

TEST(counts_and_clears)
{
    struct model model = { .kv = kv_new(SEED) };
    struct prng prng;
    prng_init(&prng, 3);
    for (unsigned round = 0; round < 300; round++) {
        for (unsigned i = 0; i < 300; i++) {
            change_one(&model, &prng);
        }
        clear_part(&model, &prng);
        check(&model);
        if (prng_below(&prng, 20) == 0) {
            kv_clear(model.kv);
            memset(model.is_there, 0, sizeof(model.is_there));
            check(&model);
        }
    }
    kv_free(model.kv);
}

TEST(a_table_of_counts_equals_an_array)
{
    static uint64_t keys[DATABASES_MAX];
    struct database_counts counts = { 0 };
    struct prng prng;
    prng_init(&prng, 5);
    for (unsigned step = 0; step < 200000; step++) {
        /* The table begins dense, and later has gaps. */
        uint32_t end = step < 1000 ? 8 : DATABASES_MAX;
        uint32_t database = (uint32_t)prng_below(&prng, end);
        CHECK_EQ(database_counts_get(&counts, database).keys, keys[database]);
        keys[database] = prng_chance(&prng, 1, 3) ? step : 0;
        database_counts_at(&counts, database)->keys = keys[database];
    }
    CHECK(counts.capacity < DATABASES_MAX); /* Most databases are empty at any time. */
    database_counts_free(&counts);
}

TEST(a_flush_removes_the_pop_records_of_its_database_only)
{
    static const uint32_t flushed[] = { 255, 256, 4095, 0, 16 };
    struct kv *kv = kv_new(SEED);
    char name[UNSETTLED_KEY_BYTES] = { 0 };
    struct slice record = slice_make(name, sizeof(name));
    memcpy(database_mark(name, 0), "{tt}", 4);
    for (size_t i = 0; i < ARRAY_COUNT(flushed); i++) {
        database_unsettled_write(name, flushed[i]);
        kv_put(kv, record, kv_hash(kv, record), slice_from("v"), 0, 1);
    }
    for (size_t i = 0; i < ARRAY_COUNT(flushed); i++) {
        kv_clear_database(kv, flushed[i], 0, 0);
        database_unsettled_write(name, flushed[i]);
        CHECK(kv_find(kv, record, kv_hash(kv, record), 0) == NULL);
        CHECK_EQ(kv_stats(kv)->keys, ARRAY_COUNT(flushed) - 1 - i);
    }
    kv_free(kv);
}

/* A walk for one database passes the others. */
TEST(successor_is_of_the_database)
{
    struct kv *kv = kv_new(SEED);
    char room[KEY_ROOM];
    for (uint32_t i = 0; i < NAMES; i++) {
        struct slice key = key_of(room, i == 17 ? 2 : 0, i);
        kv_put(kv, key, kv_hash(kv, key), slice_from("v"), 0, 1);
    }
    for (uint64_t from = 0; from < 16; from++) {
        const struct kv_entry *entry = kv_successor(kv, from << 60, 2, 0);
        CHECK(entry != NULL && slice_equal(kv_entry_key(entry), key_of(room, 2, 17)));
        CHECK(kv_successor(kv, from << 60, 1, 0) == NULL);
        CHECK_EQ(database_of(kv_entry_key(kv_successor(kv, from << 60, 0, 0))), 0);
    }
    kv_free(kv);
}

static void catalog_fill(struct kv *kv, struct slice key)
{
    struct items items;
    char room[KEY_ROOM];
    items_init(&items, KV_HASH, kv_heap(kv));
    for (uint32_t i = 0; i < NAMES; i++) {
        (void)items_set(&items, key_of(room, 0, i), slice_from("return 1"));
    }
    kv_put_large(kv, key, kv_hash(kv, key), items.large, KV_NO_EXPIRY, 7);
}

TEST(the_catalog_outlives_flushes_and_eviction)
{
    struct kv *kv = kv_new(SEED);
    char catalog_room[CATALOG_KEY_BYTES];
    char room[KEY_ROOM];
    struct slice catalog = database_catalog_key(catalog_room, 3);
    CHECK_EQ(hash_slot(catalog), 0);
    CHECK_EQ(database_of(database_key(room, 0, catalog)), 0); /* as a client's key it is another */
    catalog_fill(kv, catalog);
    for (uint32_t round = 0; round < 4; round++) {
        struct slice key = key_of(room, 0, round);
        kv_put(kv, key, kv_hash(kv, key), slice_from("v"), 0, 8 + round);
        CHECK_EQ(kv_database(kv, 0).keys, 1);
        struct kv_view *view = round >= 2 ? kv_view_begin(kv) : NULL;
        if (round % 2 == 0) {
            kv_clear(kv);
        } else {
            kv_clear_database(kv, 0, 0, 0);
        }
        if (view != NULL) {
            CHECK(kv_view_next(view) != NULL && kv_view_next(view) != NULL);
            CHECK(kv_view_next(view) == NULL);
            kv_view_end(view);
        }
        while (kv_reclaim(kv, UINT32_MAX)) {
        }
        const struct kv_entry *entry = kv_find(kv, catalog, kv_hash(kv, catalog), 0);
        struct items items;
        CHECK(entry != NULL && kv_entry_version(entry) == 7);
        items_of(&items, entry);
        CHECK_EQ(items_count(&items), NAMES);
        CHECK_EQ(kv_stats(kv)->keys, 1);
    }
    const struct kv_entry *out[KV_EVICT_LOOKS + KV_SCAN_SLACK];
    uint64_t position = 0;
    uint64_t wanted = UINT64_MAX;
    struct kv_evict any = { .order = KV_EVICT_ANY };
    CHECK_EQ(kv_evict_next(kv, &any, &position, &wanted, out, ARRAY_COUNT(out)), 0);
    kv_free(kv);
}

TEST_MAIN
