/*
 * kv_database_tables_test.c — databases grow and shrink beside each other, and what their secondary
 * tables give is compared with a walk over all entries.
 */
#include "storage/kv/kv_database_tables.h"

#include "base/mem.h"
#include "base/prng.h"
#include "storage/kv/kv_defrag.h"
#include "storage/kv/kv_random_key.h"
#include "storage/values/items_large_value.h"
#include "test.h"

#include <stdio.h>

enum { SEED = 5, USED = 4, NAMES = 3000, KEY_ROOM = 64, ALL_ROOM = USED * NAMES + KV_SCAN_SLACK };

static struct slice key_of(char room[KEY_ROOM], uint32_t database, uint32_t name)
{
    char *bare = room + KEY_ROOM / 2;
    int size = snprintf(bare, KEY_ROOM / 2, "key:%u", name);
    return database_key(room, database, slice_make(bare, (size_t)size));
}

#define KEY(database, name) key_of((char[KEY_ROOM]){ 0 }, database, name)

static void put(struct kv *kv, struct slice key, size_t size)
{
    static const char value[200] = { 0 };
    kv_put(kv, key, kv_hash(kv, key), slice_make(value, size), KV_NO_EXPIRY, 1);
}

static void reclaim(struct kv *kv)
{
    while (kv_reclaim(kv, 100)) {
    }
}

/* The database's scan has to return the very entries of the primary table, and the table that it
 * walks may have at most six times as many. */
static void check_database(const struct kv *kv, uint32_t database)
{
    static const struct kv_entry *all[ALL_ROOM], *own[ALL_ROOM];
    uint32_t count = kv_scan(kv, &(uint64_t){ 0 }, USED * NAMES, all, ALL_ROOM);
    uint32_t keys = 0;
    for (uint32_t i = 0; i < count; i++) {
        all[keys] = all[i];
        keys += database_of(kv_entry_key(all[i])) == database;
    }
    uint32_t found = 0;
    uint64_t position = 0;
    do {
        count = kv_scan_database(kv, database, &position, 7, own, ALL_ROOM);
        for (uint32_t i = 0; i < count; i++) {
            if (database_of(kv_entry_key(own[i])) == database) {
                CHECK(found < keys && own[i] == all[found++]);
            }
        }
    } while (position != 0);
    CHECK_EQ(found, keys);
    const struct kv_table *table = kv_database_table(kv, database);
    kv_table_verify(table);
    CHECK(keys == 0 || table->count <= 6 * (uint64_t)keys);
    /* The scan of a database with a large share has not used its table. */
    CHECK(table == &kv->table || table->count == keys);
    for (uint32_t i = 0; i < keys; i++) {
        struct slice key = kv_entry_key(all[i]);
        struct kv_place place = kv_table_find(table, key, kv_hash(kv, key));
        CHECK(place.bucket != NULL && kv_place_entry(place) == all[i]);
    }
}

/* A replica that has loaded the same keys from a snapshot has to give the same answers. */
static void check_replica(const struct kv *kv)
{
    static const struct kv_entry *ours[ALL_ROOM], *theirs[ALL_ROOM];
    struct kv *replica = kv_new(SEED);
    uint32_t count = kv_scan(kv, &(uint64_t){ 0 }, USED * NAMES, ours, ALL_ROOM);
    kv_reserve(replica, count);
    for (uint32_t i = 0; i < count; i++) {
        put(replica, kv_entry_key(ours[i]), 1);
    }
    for (uint32_t database = 0; database < USED; database++) {
        check_database(replica, database);
        uint64_t one = 0, other = 0;
        do {
            count = kv_scan_database(kv, database, &one, 50, ours, ALL_ROOM);
            CHECK_EQ(kv_scan_database(replica, database, &other, 50, theirs, ALL_ROOM), count);
            CHECK_EQ(one, other);
        } while (one != 0);
        struct prng prngs[2];
        prng_init(&prngs[0], count);
        prng_init(&prngs[1], count);
        const struct kv_entry *drawn = kv_random(kv, &prngs[0], database, 0);
        const struct kv_entry *twin = kv_random(replica, &prngs[1], database, 0);
        CHECK((drawn == NULL) == (kv_database(kv, database).keys == 0));
        CHECK(drawn == NULL ? twin == NULL : slice_equal(kv_entry_key(drawn), kv_entry_key(twin)));
    }
    kv_free(replica);
}

/* Writes the key in one of the ways that may move its entry. */
static void write_key(struct kv *kv, struct slice key, struct prng *prng)
{
    uint64_t hash = kv_hash(kv, key);
    const struct kv_entry *entry = kv_peek(kv, key, hash);
    if (entry != NULL && kv_entry_large(entry) != NULL) {
        (void)kv_edit_begin(kv, key, hash);
        kv_edit_end(kv, key, hash, 2);
    } else if (prng_below(prng, 8) == 0) {
        struct items_large *large = items_large_new(KV_SET, kv_heap(kv));
        (void)items_large_put(large, &(struct item){ .member = key, .value = slice_from("") });
        kv_put_large(kv, key, hash, large, KV_NO_EXPIRY, 1);
    } else if (prng_below(prng, 4) != 0 || !kv_set_expiry(kv, key, hash, 1000, 1)) {
        put(kv, key, prng_below(prng, 200));
    }
}

/* Gives one database a new size, and checks all of them along the way. */
static void resize(struct kv *kv, struct prng *prng)
{
    static const uint32_t sizes[] = { 0, 0, 1, 5, 60, 400, 1000, NAMES };
    uint32_t database = (uint32_t)prng_below(prng, USED);
    uint32_t size = sizes[prng_below(prng, ARRAY_COUNT(sizes))];
    for (uint32_t name = 0; name < NAMES; name++) {
        struct slice key = KEY(database, name);
        bool has_changed = name < size || kv_delete(kv, key, kv_hash(kv, key));
        if (name < size) {
            write_key(kv, key, prng);
        }
        if (has_changed && prng_below(prng, kv_stats(kv)->keys / 8 + 1) == 0) {
            check_database(kv, (uint32_t)prng_below(prng, USED));
        }
    }
}

TEST(databases_grow_and_shrink)
{
    struct kv *kv = kv_new(SEED);
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 200; round++) {
        struct kv_view *view = prng_below(&prng, 3) == 0 ? kv_view_begin(kv) : NULL;
        resize(kv, &prng);
        uint64_t dice = prng_below(&prng, 20);
        if (dice < 5) {
            uint32_t bits = (uint32_t)prng_below(&prng, 3);
            kv_clear_database(kv, (uint32_t)prng_below(&prng, USED),
                              (uint32_t)prng_below(&prng, 1u << bits), bits);
        } else if (dice == 5) {
            kv_clear(kv);
        }
        if (view != NULL) {
            kv_view_end(view);
        }
        while (!kv_defrag(kv, &(struct mover){ .reach = MOVE_ALL, .seen_max = UINT64_MAX })) {
        }
        reclaim(kv);
        for (uint32_t database = 0; database < USED; database++) {
            check_database(kv, database);
        }
        check_replica(kv);
    }
    kv_free(kv);
}

static void put_names(struct kv *kv, uint32_t database, uint32_t first, uint32_t end)
{
    for (uint32_t name = first; name < end; name++) {
        put(kv, KEY(database, name), 1);
    }
}

static void delete_names(struct kv *kv, uint32_t database, uint32_t first, uint32_t end)
{
    for (uint32_t name = first; name < end; name++) {
        struct slice key = KEY(database, name);
        CHECK(kv_delete(kv, key, kv_hash(kv, key)));
    }
}

TEST(the_main_database_changes_while_its_table_is_filled)
{
    enum { OWN = 1000, CHANGED = 40 };
    struct kv *kv = kv_new(SEED);
    /* The ballast's entries lie between the others, so its end leaves pages to defragment. */
    struct kv *ballast = kv_new(SEED);
    for (uint32_t name = 0; name < OWN; name++) {
        put_names(kv, 0, name, name + 1);
        put_names(ballast, 0, name, name + 1);
    }
    /* The filling begins with the first key beyond three quarters, and gets about half way. */
    put_names(kv, 1, 0, 3 * OWN + 120);
    put_names(kv, 0, OWN, OWN + CHANGED);
    delete_names(kv, 0, 0, CHANGED);
    kv_free(ballast);
    while (!kv_defrag(kv, &(struct mover){ .reach = MOVE_ALL, .seen_max = UINT64_MAX })) {
    }
    for (uint32_t name = CHANGED; name < 2 * CHANGED; name++) {
        put(kv, KEY(0, name), 200);
    }
    CHECK(kv_database_table(kv, 0) == &kv->table);
    put_names(kv, 2, 0, 100);
    CHECK(kv_database_table(kv, 0) != &kv->table);
    check_database(kv, 0);
    kv_free(kv);
}

TEST(a_scan_returns_each_key_once_while_tables_come_and_go)
{
    enum { OWN = 300, STEP = 150, STEPS = 20 };
    static const struct kv_entry *found[ALL_ROOM];
    struct kv *kv = kv_new(SEED);
    put_names(kv, 0, 0, OWN);
    uint64_t position = 0, last_hash = 0;
    uint32_t step = 0, seen = 0, changes = 0;
    do {
        bool had_table = kv_database_table(kv, 0) != &kv->table;
        uint32_t at = step++ % (2 * STEPS);
        if (at < STEPS) {
            put_names(kv, 1, at * STEP, (at + 1) * STEP);
        } else {
            delete_names(kv, 1, (at - STEPS) * STEP, (at - STEPS + 1) * STEP);
        }
        changes += had_table != (kv_database_table(kv, 0) != &kv->table);
        uint32_t count = kv_scan_database(kv, 0, &position, 7, found, ALL_ROOM);
        for (uint32_t i = 0; i < count; i++) {
            struct slice key = kv_entry_key(found[i]);
            CHECK(kv_hash(kv, key) > last_hash);
            last_hash = kv_hash(kv, key);
            seen += database_of(key) == 0;
        }
    } while (position != 0);
    CHECK_EQ(seen, OWN);
    CHECK(changes >= 3);
    kv_free(kv);
}

/* The manual gives these two figures. */
TEST(the_memory_of_tables_is_counted_and_returned)
{
    enum { MANY = 20000 };
    struct kv *kv = kv_new(SEED);
    struct kv *alone = kv_new(SEED);
    put_names(kv, 0, 0, 2 * MANY);
    put_names(alone, 0, 0, 2 * MANY);
    uint64_t before = kv_stats(kv)->memory_bytes - kv_allocated_data_bytes(kv);
    for (uint32_t database = 1; database <= 15; database++) {
        put_names(kv, database, 0, 1);
    }
    uint64_t each = (kv_stats(kv)->memory_bytes - kv_allocated_data_bytes(kv) - before) / 15;
    CHECK(each >= 250 && each <= 350);
    for (uint32_t database = 1; database <= 15; database++) {
        delete_names(kv, database, 0, 1);
    }
    CHECK(kv->secondaries == NULL);
    put_names(kv, 1, 0, MANY);
    put_names(alone, 0, 2 * MANY, 3 * MANY);
    each = (kv_stats(kv)->memory_bytes - kv_allocated_data_bytes(kv) -
            (kv_stats(alone)->memory_bytes - kv_allocated_data_bytes(alone))) /
           MANY;
    CHECK(each >= 9 && each <= 13);
    kv_free(alone);
    kv_free(kv);
}

TEST(a_flush_leaves_the_tables_of_many_databases_for_later)
{
    struct kv *kv = kv_new(SEED);
    uint64_t empty = kv_stats(kv)->memory_bytes;
    for (uint32_t database = 0; database < DATABASES_MAX; database++) {
        put(kv, KEY(database, 0), 1);
    }
    uint64_t full = kv_stats(kv)->memory_bytes;
    kv_clear(kv);
    CHECK(kv_reclaim(kv, 100));
    CHECK(kv_stats(kv)->memory_bytes > full - full / 4);
    reclaim(kv);
    CHECK(kv_stats(kv)->memory_bytes < empty + full / 100);
    kv_free(kv);
}

TEST(a_database_that_is_alone_has_no_second_table)
{
    for (uint32_t database = 0; database < 2; database++) {
        struct kv *kv = kv_new(SEED);
        char room[PIECE_KEY_BYTES];
        for (uint32_t name = 0; name < NAMES; name++) {
            put(kv, database_piece_key(room, 2 * name), 1);
            put(kv, KEY(database, name), 1);
            CHECK(kv->secondaries == NULL);
        }
        /* Another database takes over, and the first one goes. */
        for (uint32_t name = 0; name < 2 * NAMES; name++) {
            put(kv, KEY(2, name), 1);
        }
        CHECK(kv_database_table(kv, 2) != &kv->table);
        kv_clear_database(kv, database, 0, 0);
        reclaim(kv);
        CHECK(kv->secondaries == NULL);
        CHECK_EQ(kv_database(kv, 2).keys, 2 * NAMES);
        kv_free(kv);
    }
}

/* A snapshot brings the keys in the order of their hashes. */
TEST(a_table_that_is_filled_in_order_has_no_overflow)
{
    enum { MANY = 60000 };
    struct kv *kv = kv_new(SEED);
    struct kv *loaded = kv_new(SEED);
    for (uint32_t name = 0; name < MANY; name++) {
        put(kv, KEY(name % 3, name), 1);
    }
    kv_reserve(loaded, MANY);
    struct kv_view *view = kv_view_begin(kv);
    for (const struct kv_entry *entry; (entry = kv_view_next(view)) != NULL;) {
        put(loaded, kv_entry_key(entry), 1);
    }
    kv_view_end(view);
    for (uint32_t database = 0; database < 3; database++) {
        const struct kv_table *table = kv_database_table(loaded, database);
        for (uint32_t i = 0; i < UINT32_C(1) << table->depth; i++) {
            CHECK(table->directory[i]->beyond == NULL);
        }
    }
    kv_free(loaded);
    kv_free(kv);
}

TEST_MAIN
