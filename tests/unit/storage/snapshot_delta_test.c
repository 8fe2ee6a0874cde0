/*
 * snapshot_delta_test.c — a delta gives what a replay of the same writes gives, or says that not.
 */
#include "storage/snapshot/snapshot_delta.h"

#include "base/database_prefix.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/prng.h"
#include "storage/kv/kv_digest.h"
#include "storage/snapshot/snapshot_block.h"
#include "storage/values/items_large_value.h"
#include "test.h"

enum { HASH_SEED = 5, KEYS = 3000, TEXT_MAX = 6000, NAME_BYTES = 40 };

/* ── a log ───────────────────────────────────────────────────────────────────────────────────── */

static struct slice name_of(char *to, uint64_t number)
{
    return slice_make(to, (size_t)snprintf(to, NAME_BYTES, "key:%012u", (unsigned)number));
}

static void add_items(struct items_large *large, struct prng *prng, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        char name[NAME_BYTES];
        struct item item = { .member = name_of(name, prng_next(prng)), .value = slice_from("") };
        item.score = large->type == KV_ZSET ? (double)prng_below(prng, 100) : 0;
        if (large->type == KV_HASH) {
            item.value = item.member;
            item.expire_ms = prng_below(prng, 2) * 777;
        }
        (void)items_large_put(large, &item);
    }
}

/* The write with this index of the log with this seed. */
static void apply(struct kv *kv, uint64_t seed, uint64_t index)
{
    struct prng prng;
    char name[NAME_BYTES];
    char text[TEXT_MAX];
    prng_init(&prng, seed << 32 | index);
    uint64_t number = prng_below(&prng, KEYS);
    char marked[DATABASE_PREFIX_BYTES_MAX + NAME_BYTES];
    struct slice key = database_key(marked, (uint32_t)(number % 3), name_of(name, number / 3));
    uint64_t hash = kv_hash(kv, key);
    uint64_t expire_ms = prng_chance(&prng, 1, 3) ? 1 + prng_below(&prng, 1000) : KV_NO_EXPIRY;
    const struct kv_entry *entry = kv_find(kv, key, hash, 0);
    uint64_t what = prng_below(&prng, 4000);
    size_t size = prng_below(&prng, what % 50 == 0 ? TEXT_MAX : 60);
    memset(text, '0' + (int)(index % 20), size);
    if (what == 0) {
        kv_clear_database(kv, (uint32_t)(number % 3), 0, 0);
    } else if (what < 15) {
        struct items_large *large = items_large_new((enum kv_type)(1 + what % 4), kv_heap(kv));
        add_items(large, &prng, what == 1 ? 3000 : 300);
        kv_put_large(kv, key, hash, large, expire_ms, index);
    } else if (what < 700) {
        (void)kv_delete(kv, key, hash);
    } else if (what < 1000) {
        (void)kv_expire_hash(kv, hash, 500);
    } else if (what < 1400) {
        (void)kv_set_expiry(kv, key, hash, expire_ms, index);
    } else if (entry != NULL && kv_entry_large(entry) != NULL) {
        add_items(kv_edit_begin(kv, key, hash), &prng, 1);
        kv_edit_end(kv, key, hash, index);
    } else {
        (what % 4 == 0 ? kv_put_raw : kv_put)(kv, key, hash, slice_make(text, size), expire_ms,
                                              index);
    }
}

static struct kv *replayed(uint64_t seed, uint64_t last)
{
    struct kv *kv = kv_new(HASH_SEED);
    for (uint64_t index = 1; index <= last; index++) {
        apply(kv, seed, index);
    }
    return kv;
}

/* Byte for byte as snapshots, and in what they count. */
static bool are_equal(struct kv *a, struct kv *b)
{
    struct buffer bytes[2] = { { 0 }, { 0 } };
    for (size_t i = 0; i < 2; i++) {
        uint32_t entries = 0;
        struct kv_view *view = kv_view_begin(i == 0 ? a : b);
        bool has_more = true;
        /* The first steps may only sweep what was flushed. */
        for (uint32_t step = 0; has_more && step < 100; step++) {
            has_more = snapshot_block_fill(view, UINT32_MAX, SIZE_MAX, &bytes[i], &entries);
        }
        CHECK(!has_more);
        kv_view_end(view);
    }
    bool is_equal = slice_equal(buffer_slice(&bytes[0]), buffer_slice(&bytes[1]));
    buffer_free(&bytes[0]);
    buffer_free(&bytes[1]);
    return is_equal && kv_database(a, 1).keys == kv_database(b, 1).keys &&
           kv_stats(a)->volatile_keys == kv_stats(b)->volatile_keys &&
           memcmp(kv_digests(a), kv_digests(b), KV_DIGESTS * sizeof(uint64_t)) == 0;
}

/* ── a delta ─────────────────────────────────────────────────────────────────────────────────── */

struct trial {
    struct kv *old, *now;
    uint64_t since;
    uint64_t busy_index; /* not 0: both are written to between the steps, from here on */
    uint64_t outline_flip, gone_flip; /* not 0: this bit changes on the way */
    struct kv *copy;
    uint64_t bytes, whole_bytes;
    uint32_t giver_steps, check_steps;
};

static void meanwhile(struct trial *trial)
{
    for (unsigned i = 0; i < 30 && trial->busy_index != 0; i++) {
        apply(i % 2 == 0 ? trial->old : trial->now, 0, trial->busy_index++);
    }
}

static struct slice on_the_way(struct trial *trial, struct buffer *bytes, uint64_t flip)
{
    if (flip != 0) {
        ((uint8_t *)bytes->data)[flip / 8 % bytes->size] ^= (uint8_t)(1u << flip % 8);
    }
    trial->bytes += bytes->size;
    return buffer_slice(bytes);
}

/* True: the taker says that his copy is right. */
static bool trial_run(struct trial *trial)
{
    struct buffer outline = { 0 };
    struct buffer gone = { 0 };
    kv_free(trial->copy);
    trial->copy = kv_new(HASH_SEED);
    struct delta_taker *taker = delta_taker_new(trial->old, trial->since, trial->copy);
    struct delta_giver *giver = delta_giver_new(HASH_SEED);
    struct kv_view *view = kv_view_begin(trial->now);
    while (delta_taker_copy(taker, &outline)) {
        meanwhile(trial);
    }
    CHECK(
        delta_giver_outline(giver, trial->since, on_the_way(trial, &outline, trial->outline_flip)));
    for (bool has_more = true; has_more; trial->giver_steps++) {
        struct buffer block = { 0 };
        uint32_t entries = 0;
        meanwhile(trial);
        has_more = delta_giver_step(giver, view, &block, &entries, &gone);
        CHECK(entries == 0 ||
              snapshot_block_load(trial->copy, on_the_way(trial, &block, 0), entries));
        buffer_free(&block);
    }
    bool is_taken = delta_taker_gone(taker, on_the_way(trial, &gone, trial->gone_flip));
    enum delta_check check = is_taken ? DELTA_GOES_ON : DELTA_DIFFERS;
    for (; check == DELTA_GOES_ON; trial->check_steps++) {
        check = delta_taker_check(taker, delta_giver_digest(giver));
    }
    trial->whole_bytes = delta_taker_whole_bytes(taker);
    kv_view_end(view);
    delta_giver_free(giver);
    delta_taker_free(taker);
    buffer_free(&outline);
    buffer_free(&gone);
    return check == DELTA_SAME;
}

static struct trial trial_of(uint64_t seed, uint64_t since, uint64_t last)
{
    return (
        struct trial){ .old = replayed(seed, since), .now = replayed(seed, last), .since = since };
}

static void trial_end(struct trial *trial)
{
    kv_free(trial->old);
    kv_free(trial->now);
    kv_free(trial->copy);
}

TEST(the_result_is_what_the_log_gives)
{
    const uint64_t writes[] = { 0, 1, 3, 60, 1500, 8000 };
    for (uint64_t seed = 1; seed <= 36; seed++) {
        uint64_t since = writes[seed % 6];
        uint64_t last = since + writes[seed / 6 % 6];
        struct trial trial = trial_of(seed, since, last);
        struct kv *expected = replayed(seed, last);
        trial.busy_index = seed % 5 < 3 ? last + 1 : 0;
        CHECK(trial_run(&trial));
        CHECK(are_equal(trial.copy, expected));
        CHECK(last < 8000 || kv_database(expected, 0).keys < kv_stats(expected)->keys);
        kv_free(expected);
        trial_end(&trial);
    }
}

/* ── what it costs ───────────────────────────────────────────────────────────────────────────── */

static void put_plain(struct kv *kv, uint64_t number, size_t size, uint64_t version)
{
    char name[NAME_BYTES];
    char *text = mem_zalloc(size);
    struct slice key = name_of(name, number);
    kv_put(kv, key, kv_hash(kv, key), slice_make(text, size), KV_NO_EXPIRY, version);
    mem_free(text);
}

static struct trial trial_of_plain(uint64_t keys, size_t size)
{
    struct trial trial = { .old = kv_new(HASH_SEED), .now = kv_new(HASH_SEED), .since = 1 };
    for (uint64_t i = 0; i < 2 * keys; i++) {
        put_plain(i % 2 == 0 ? trial.old : trial.now, i / 2, size, 1);
    }
    return trial;
}

TEST(a_hundredth_written_and_a_hundredth_deleted_take_a_fiftieth)
{
    struct trial trial = trial_of_plain(20000, 64);
    for (uint64_t i = 0; i < 20000; i += 100) {
        char name[NAME_BYTES];
        put_plain(trial.now, i, 64, 2);
        CHECK_EQ(kv_delete_hash(trial.now, kv_hash(trial.now, name_of(name, i + 1))), 1);
    }
    CHECK(trial_run(&trial) && are_equal(trial.copy, trial.now));
    CHECK_EQ(trial.whole_bytes, (uint64_t)19800 * (9 + 16 + 64));
    CHECK(trial.bytes * 50 < trial.whole_bytes);
    trial_end(&trial);
}

TEST(many_keys_go_in_many_steps)
{
    struct trial trial = trial_of_plain(50000, 1);
    kv_clear(trial.now);
    put_plain(trial.now, 7, 2, 2);
    CHECK(trial_run(&trial) && are_equal(trial.copy, trial.now));
    CHECK(trial.giver_steps > 10 && trial.check_steps > 50);
    trial_end(&trial);
}

TEST(a_large_collection_is_read_in_steps_and_stays)
{
    struct trial trial = trial_of_plain(1, 1);
    struct slice key = slice_from("large");
    for (size_t i = 0; i < 2; i++) {
        struct kv *kv = i == 0 ? trial.old : trial.now;
        struct items_large *large = items_large_new(KV_HASH, kv_heap(kv));
        struct prng prng;
        prng_init(&prng, 1);
        add_items(large, &prng, 30000);
        kv_put_large(kv, key, kv_hash(kv, key), large, KV_NO_EXPIRY, 1);
    }
    CHECK(trial_run(&trial) && are_equal(trial.copy, trial.now));
    CHECK(trial.bytes < 20 && trial.giver_steps > 10 && trial.check_steps > 10);
    CHECK(kv_corrupt(trial.old, key, kv_hash(trial.old, key), KV_HARM_FLIP));
    CHECK(!trial_run(&trial));
    trial_end(&trial);
}

/* ── what is wrong ───────────────────────────────────────────────────────────────────────────── */

TEST(a_bit_or_an_expiry_that_no_version_tells_of)
{
    const size_t sizes[] = { 1, 64, 200, 3 << 20 };
    for (size_t i = 0; i < 2 * ARRAY_COUNT(sizes); i++) {
        char name[NAME_BYTES];
        struct trial trial = trial_of_plain(3, sizes[i / 2]);
        struct slice key = name_of(name, i % 3);
        uint64_t hash = kv_hash(trial.old, key);
        CHECK(trial_run(&trial));
        CHECK(i % 2 == 0 ? kv_corrupt(trial.old, key, hash, KV_HARM_FLIP)
                         : kv_set_expiry(trial.old, key, hash, 99, 1));
        CHECK(!trial_run(&trial));
        trial_end(&trial);
    }
}

TEST(a_state_of_another_log)
{
    struct trial trial = { .old = replayed(1, 500), .now = replayed(2, 600), .since = 500 };
    CHECK(!trial_run(&trial));
    trial_end(&trial);
}

TEST(whatever_comes_only_the_right_result_passes)
{
    struct trial trial = trial_of(3, 200, 600);
    uint32_t refused = 0;
    for (uint64_t i = 1; i <= 200; i++) {
        trial.outline_flip = i % 2 == 0 ? i / 2 * 3 : 0;
        trial.gone_flip = i % 2 == 0 ? 0 : 1 + i / 2;
        bool is_taken = trial_run(&trial);
        CHECK(!is_taken || are_equal(trial.copy, trial.now));
        refused += !is_taken;
    }
    CHECK(refused > 100);
    trial_end(&trial);
}

TEST(neither_side_holds_more_than_its_bound)
{
    struct trial trial = trial_of_plain(3, 1);
    struct buffer outline = { 0 };
    char *bytes = mem_zalloc(DELTA_OUTLINE_BYTES_MAX);
    trial.copy = kv_new(HASH_SEED);
    struct delta_giver *giver = delta_giver_new(HASH_SEED);
    struct delta_taker *taker = delta_taker_new(trial.old, 1, trial.copy);
    CHECK(delta_giver_outline(giver, 1, slice_make(bytes, 1)));
    CHECK(!delta_giver_outline(giver, 1, slice_make(bytes, DELTA_OUTLINE_BYTES_MAX)));
    CHECK(!delta_taker_copy(taker, &outline));
    CHECK(delta_taker_gone(taker, slice_make(bytes, 3)));
    CHECK(!delta_taker_gone(taker, slice_make(bytes, 1)));
    delta_giver_free(giver);
    delta_taker_free(taker);
    buffer_free(&outline);
    mem_free(bytes);
    trial_end(&trial);
}

TEST_MAIN
