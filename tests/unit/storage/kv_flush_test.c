/*
 * kv_flush_test.c — a partition that sweeps its flushed entries later looks like a twin that has
 * removed them at once, also to views and with values on disk.
 */
#include "storage/kv/kv_flush.h"

#include "base/database_prefix.h"
#include "storage/kv/kv_defrag.h"
#include "storage/kv/kv_random_key.h"
#include "tier_rig.h"

enum { USED = 4, NAMES = 400, ROOM = KEY_BYTES + DATABASE_PREFIX_BYTES_MAX, VIEWS = 3 };
static const uint32_t databases[USED] = { 0, 1, 9, 300 };

#define IN(database, name) database_key((char[ROOM]){ 0 }, database, KEY(name))

static void put_in(struct rig *rig, struct slice key, size_t size, uint64_t expire_ms)
{
    char value[200];
    memset(value, 'a' + (int)(++rig->version % 26), sizeof(value));
    kv_put(rig->kv, key, kv_hash(rig->kv, key), slice_make(value, size), expire_ms, rig->version);
    kv_put(rig->twin, key, kv_hash(rig->kv, key), slice_make(value, size), expire_ms, rig->version);
}

static void fill(struct rig *rig, uint32_t database, uint32_t names)
{
    for (uint32_t name = 0; name < names; name++) {
        put_in(rig, IN(database, name), 100, KV_NO_EXPIRY);
    }
}

static void flush(struct rig *rig, uint32_t database)
{
    thresholds.flush_keys = UINT32_MAX;
    kv_clear_database(rig->twin, database, 0, 0);
    thresholds.flush_keys = 2;
    kv_clear_database(rig->kv, database, 0, 0);
}

/* Sums the hashes that a scan of the database finds, or of all if it is DATABASE_CATALOG. */
static uint64_t scanned(const struct kv *kv, uint32_t database)
{
    const struct kv_entry *found[50 + KV_SCAN_SLACK];
    uint64_t sum = 0, position = 0;
    bool is_of_all = database == DATABASE_CATALOG;
    do {
        uint32_t count =
            is_of_all ? kv_scan(kv, &position, 50, found, ARRAY_COUNT(found))
                      : kv_scan_database(kv, database, &position, 50, found, ARRAY_COUNT(found));
        for (uint32_t i = 0; i < count; i++) {
            struct slice key = kv_entry_key(found[i]);
            sum += is_of_all || database_of(key) == database ? kv_hash(kv, key) : 0;
        }
    } while (position != 0);
    return sum;
}

static void add_digest(void *context, uint64_t hash, const struct kv_entry *entry)
{
    *(uint64_t *)context += kv_entry_digest(entry, hash);
}

typedef bool range_walk_fn(const struct kv *kv, uint64_t *from, uint64_t last, uint32_t budget,
                           kv_range_fn *fn, void *context);

static uint64_t ranged(const struct kv *kv, range_walk_fn *range)
{
    uint64_t sum = 0, from = 0;
    while (range(kv, &from, UINT64_MAX, 100, add_digest, &sum)) {
    }
    return sum;
}

static void check_walks(const struct rig *rig, struct prng *prng)
{
    CHECK_EQ(kv_stats(rig->kv)->keys, kv_stats(rig->twin)->keys);
    CHECK_EQ(scanned(rig->kv, DATABASE_CATALOG), scanned(rig->twin, DATABASE_CATALOG));
    CHECK_EQ(ranged(rig->kv, kv_range), ranged(rig->twin, kv_range));
    CHECK_EQ(ranged(rig->kv, kv_range_unordered), ranged(rig->twin, kv_range));
    for (uint32_t i = 0; i < USED; i++) {
        struct kv_database own = kv_database(rig->kv, databases[i]);
        struct kv_database wanted = kv_database(rig->twin, databases[i]);
        CHECK(memcmp(&own, &wanted, sizeof(own)) == 0);
        CHECK_EQ(scanned(rig->kv, databases[i]), scanned(rig->twin, databases[i]));
        const struct kv_entry *any = kv_random(rig->kv, prng, databases[i], /* now_ms= */ 0);
        CHECK_EQ(any != NULL, own.keys > 0);
        struct slice key = any != NULL ? kv_entry_key(any) : slice_from("");
        CHECK(any == NULL || kv_peek(rig->twin, key, kv_hash(rig->twin, key)) != NULL);
    }
}

static void change_one(struct rig *rig, struct prng *prng, uint32_t database)
{
    struct slice key = IN(database, (uint32_t)prng_below(prng, NAMES));
    uint64_t hash = kv_hash(rig->kv, key), dice = prng_below(prng, 20);
    if (dice == 0) {
        CHECK_EQ(kv_delete(rig->kv, key, hash), kv_delete(rig->twin, key, hash));
    } else if (dice == 1) {
        rig->version++;
        CHECK_EQ(kv_set_expiry(rig->kv, key, hash, 500, rig->version),
                 kv_set_expiry(rig->twin, key, hash, 500, rig->version));
    } else if (dice == 2) {
        CHECK_EQ(kv_expire_hash(rig->kv, hash, 600), kv_expire_hash(rig->twin, hash, 600));
    } else if (dice < 6) {
        check_same(kv_find(rig->kv, key, hash, 0), kv_find(rig->twin, key, hash, 0));
    } else {
        put_in(rig, key, 20 + prng_below(prng, 150), dice < 9 ? 1000 + dice : KV_NO_EXPIRY);
    }
}

struct views {
    struct kv_view *own, *twin;
};

static struct views views_begin(const struct rig *rig)
{
    return (struct views){ kv_view_begin(rig->kv), kv_view_begin(rig->twin) };
}

/* Compares so many entries, and ends the views after the last one. */
static void views_go_on(struct views *views, uint32_t entries)
{
    for (; views->own != NULL && entries > 0; entries--) {
        const struct kv_entry *wanted = kv_view_next(views->twin);
        check_same(kv_view_next(views->own), wanted);
        if (wanted == NULL) {
            kv_view_end(views->own);
            kv_view_end(views->twin);
            *views = (struct views){ 0 };
        }
    }
}

static void act(struct rig *rig, struct prng *prng, struct views *views)
{
    uint32_t database = databases[prng_below(prng, USED)];
    uint64_t dice = prng_below(prng, 100);
    if (dice < 40) {
        for (uint64_t left = prng_below(prng, dice < 10 ? 2 * NAMES : 20); left > 0; left--) {
            change_one(rig, prng, database);
        }
    } else if (dice < 55) {
        flush(rig, database);
    } else if (dice < 70) {
        (void)kv_reclaim(rig->kv, 1 + (uint32_t)prng_below(prng, 200));
    } else if (dice < 88 && views->own == NULL) {
        *views = views_begin(rig);
    } else if (dice < 88) {
        views_go_on(views, (uint32_t)prng_below(prng, NAMES));
    } else if (dice < 93) {
        CHECK(save(rig));
        kv_views_take_file(rig->kv);
    } else if (dice < 96) {
        unload_all(rig);
    } else if (dice < 98) {
        (void)kv_defrag(rig->kv, &(struct mover){ .reach = MOVE_ALL, .seen_max = UINT64_MAX });
    } else if (dice < 99) {
        kv_clear_database(rig->kv, database, /* part= */ 1, /* bits= */ 1);
        kv_clear_database(rig->twin, database, /* part= */ 1, /* bits= */ 1);
    } else {
        kv_clear(rig->kv);
        kv_clear(rig->twin);
    }
}

TEST(a_partition_that_sweeps_later_equals_its_twin)
{
    struct rig *rig = rig_new();
    struct views views[VIEWS] = { 0 };
    struct prng prng;
    uint32_t sweeping = 0;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 1600; round++) {
        act(rig, &prng, &views[prng_below(&prng, VIEWS)]);
        check_walks(rig, &prng);
        sweeping += kv_has_flushed(rig->kv);
        if (!kv_has_flushed(rig->kv)) {
            check_sums(rig);
        }
    }
    for (uint32_t i = 0; i < VIEWS; i++) {
        views_go_on(&views[i], UINT32_MAX);
    }
    CHECK(sweeping > 400);
    CHECK_EQ(seals_broken, 0);
    rig_free(rig);
}

TEST(a_flush_removes_nothing_but_makes_room_at_once)
{
    for (uint32_t database = 0; database < 2; database++) {
        struct rig *rig = rig_new();
        fill(rig, 0, 2000);
        fill(rig, 1, 2000);
        uint64_t held = kv_stats(rig->kv)->data_bytes;
        flush(rig, database);
        uint64_t wanted = kv_stats(rig->twin)->data_bytes,
                 shown = kv_live_stats(rig->kv).data_bytes;
        CHECK_EQ(kv_stats(rig->kv)->data_bytes, held);
        CHECK(shown > wanted - wanted / 4 && shown < wanted + wanted / 4);
        CHECK(kv_has_trash(rig->kv));
        while (kv_reclaim(rig->kv, 100)) {
        }
        CHECK_EQ(kv_live_stats(rig->kv).data_bytes, wanted);
        rig_free(rig);
    }
}

TEST(the_sweep_of_a_small_database_looks_only_at_its_keys)
{
    struct rig *rig = rig_new();
    fill(rig, 0, 2000);
    fill(rig, 1, 100);
    flush(rig, 1);
    uint32_t budget = 1000;
    CHECK(kv_sweep(rig->kv, &budget));
    CHECK_EQ(budget, 900);
    check_sums(rig);
    rig_free(rig);
}

TEST_MAIN
