/*
 * kv_defrag_test.c — entries and values that move are what they were: to reads, to views, to copies
 * and to the counters.  And the pages that they leave are empty.
 */
#include "base/hash.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/prng.h"
#include "storage/kv/kv_defrag.h"
#include "storage/kv/kv_store.h"
#include "storage/values/bloom.h"
#include "storage/values/items_large_value.h"
#include "test.h"

#include <stdio.h>

enum { KEYS = 60000, HASH_SEED = 3, STEP_BLOCKS = 100, ITEMS = 200000 };

static struct slice key_of(uint32_t at, char to[16])
{
    return slice_make(to, (size_t)snprintf(to, 16, "key%u", at));
}

/* Sizes differ, some texts have memory of their own. */
static struct slice value_of(uint32_t at, char *to)
{
    size_t size = at % 97 == 0 ? 4500 + at % 5000 : at % 300;
    memset(to, (int)('a' + at % 26), size);
    return slice_make(to, size);
}

static bool is_kept(uint32_t at)
{
    return at % 11 == 0;
}

static void check(const struct kv *kv, const struct kv_entry *entry, uint32_t at)
{
    static char value[16384];
    char name[16];
    struct kv_scratch scratch;
    CHECK(slice_equal(kv_entry_key(entry), key_of(at, name)));
    CHECK(slice_equal(kv_entry_value(entry, &scratch), value_of(at, value)));
    CHECK_EQ(kv_entry_version(entry), at + 1);
    CHECK(kv_find(kv, kv_entry_key(entry), kv_hash(kv, kv_entry_key(entry)), 0) != NULL);
}

static struct kv *sparse_kv(void)
{
    static char value[16384];
    char name[16];
    struct kv *kv = kv_new(HASH_SEED);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct slice key = key_of(i, name);
        uint64_t expire_ms = i % 2 == 0 ? KV_NO_EXPIRY : 1000000 + i;
        kv_put(kv, key, kv_hash(kv, key), value_of(i, value), expire_ms, i + 1);
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        struct slice key = key_of(i, name);
        CHECK(is_kept(i) || kv_delete(kv, key, kv_hash(kv, key)));
    }
    return kv;
}

static uint32_t number_of(const struct kv_entry *entry)
{
    return (uint32_t)kv_entry_version(entry) - 1;
}

static bool can_move(void)
{
    return strncmp(mem_allocator_name(), "jemalloc", 8) == 0;
}

/* No step sees many more blocks than it was asked to. */
static bool step(struct kv *kv, struct mover *mover, enum mover_reach reach)
{
    mover->reach = reach;
    mover->seen_max = mover->seen + STEP_BLOCKS;
    bool is_over = kv_defrag(kv, mover);
    CHECK(mover->seen <= mover->seen_max + STEP_BLOCKS);
    return is_over;
}

static void reclaim(struct kv *kv)
{
    while (kv_reclaim(kv, 100)) {
    }
}

static struct mover pass(struct kv *kv, enum mover_reach reach)
{
    struct mover mover = { 0 };
    while (!step(kv, &mover, reach)) {
    }
    reclaim(kv);
    return mover;
}

/* Takes the places that were left, and writes something else there. */
static void scribble(void)
{
    static void *memory[40000];
    for (uint32_t i = 0; i < ARRAY_COUNT(memory); i++) {
        size_t size = i % 4 == 0 ? 16 + i % 4080 : 16 + i % 330;
        memory[i] = memset(mem_alloc(size), 0xff, size);
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(memory); i++) {
        mem_free(memory[i]);
    }
}

TEST(entries_move_and_stay_what_they_are)
{
    struct kv *kv = sparse_kv();
    struct kv_stats before = *kv_stats(kv);
    struct kv_view *view = kv_view_begin(kv);
    uint64_t seen = 0;
    for (; seen < 1000; seen++) {
        const struct kv_entry *entry = kv_view_next(view);
        check(kv, entry, number_of(entry));
    }
    uint64_t moved = pass(kv, MOVE_ALL).moved;
    scribble();
    CHECK(moved > before.keys / 4 || !can_move());
    for (const struct kv_entry *entry = NULL; (entry = kv_view_next(view)) != NULL; seen++) {
        check(kv, entry, number_of(entry));
    }
    CHECK_EQ(seen, before.keys);
    kv_view_end(view);
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        struct slice key = key_of(i, name);
        const struct kv_entry *entry = kv_find(kv, key, kv_hash(kv, key), 0);
        CHECK_EQ(entry != NULL, is_kept(i));
        if (entry != NULL) {
            check(kv, entry, i);
            CHECK(kv_delete(kv, key, kv_hash(kv, key)));
        }
    }
    CHECK_EQ(kv_stats(kv)->keys, 0);
    kv_free(kv);
}

/* ── large values ────────────────────────────────────────────────────────────────────────────── */

static struct items_large *value_at(struct kv *kv, uint32_t at)
{
    char name[16];
    struct slice key = key_of(at, name);
    return kv_entry_large(kv_peek(kv, key, kv_hash(kv, key)));
}

static void put(struct kv *kv, uint32_t at, struct items_large *large)
{
    char name[16];
    struct slice key = key_of(at, name);
    kv_put_large(kv, key, kv_hash(kv, key), large, KV_NO_EXPIRY, at + 1);
}

static void remove_key(struct kv *kv, uint32_t at)
{
    char name[16];
    struct slice key = key_of(at, name);
    CHECK(kv_delete(kv, key, kv_hash(kv, key)));
}

/* Rows stand for streams and documents: to storage those are two trees. */
static void add(struct items_large *large, uint32_t at)
{
    char text[128];
    struct slice member = slice_make(text, (size_t)snprintf(text, sizeof(text), "%0100u", at));
    if (type_is_collection(large->type)) {
        struct item item = { .member = member,
                             .value = large->type == KV_HASH ? member : slice_from("") };
        if (large->type == KV_ZSET) {
            item.score = at;
        } else {
            item.expire_ms = large->type == KV_HASH ? 1000000 + at : KV_NO_EXPIRY;
        }
        (void)items_large_put(large, &item);
    } else {
        struct tree_item row = { at, slice_from(""), member };
        (void)tree_put(large->heap, &large->ranked, &row);
        (void)tree_put(large->heap, &large->members, &row);
    }
}

static void add_to_key(struct kv *kv, uint32_t number, uint32_t at)
{
    char name[16];
    struct slice key = key_of(number, name);
    add(kv_edit_begin(kv, key, kv_hash(kv, key)), at);
    kv_edit_end(kv, key, kv_hash(kv, key), at + 1);
}

/* Key 0 has lost nine tenths of its elements.  Its blocks lie in nearly empty pages, because nine
 * other values have been deleted that were thinned at the same time. */
static struct kv *thinned_kv(enum kv_type type)
{
    struct kv *kv = kv_new(HASH_SEED);
    struct items_large *values[10];
    struct prng prng;
    prng_init(&prng, type);
    for (uint32_t i = 0; i < ARRAY_COUNT(values); i++) {
        values[i] = items_large_new(type, kv_heap(kv));
    }
    for (uint32_t i = 0; i < ITEMS; i++) {
        add(values[i % ARRAY_COUNT(values)], i);
    }
    for (uint32_t i = 0; i < ITEMS / 10 * 9; i++) {
        struct items_large *large = values[i % ARRAY_COUNT(values)];
        uint64_t rank = prng_below(&prng, tree_count(&large->ranked));
        if (type_is_collection(type)) {
            items_large_remove_range(large, rank, 1);
        } else {
            tree_remove(large->heap, &large->ranked, rank, 1);
            tree_remove(large->heap, &large->members, rank, 1);
        }
    }
    put(kv, 0, values[0]);
    for (uint32_t i = 1; i < ARRAY_COUNT(values); i++) {
        items_large_unref(values[i]);
    }
    reclaim(kv);
    return kv;
}

/* Of all that a snapshot would write. */
static uint64_t contents(const struct items_large *large)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    uint32_t count = 1;
    for (uint64_t rank = 0; count > 0; rank += count) {
        count = value_ops_of(large->type)->write_piece(large, rank, 4096, &text);
    }
    tree_verify(&large->ranked);
    tree_verify(&large->members);
    CHECK_EQ(seals_broken, 0);
    return hash_bytes(text.data, text.size, 0);
}

/* Passes, until nearly no block is left in a sparse page.  The first has to move many. */
static void settle(struct kv *kv)
{
    struct mover mover = pass(kv, MOVE_ALL);
    CHECK(mover.moved > mover.seen / 4 || !can_move());
    for (int i = 0; i < 3; i++) {
        mover = pass(kv, MOVE_ALL);
    }
    CHECK(mover.moved + mover.held < mover.seen / 4);
    scribble();
}

TEST(values_of_every_type_move_and_stay_what_they_are)
{
    const enum kv_type types[] = { KV_LIST, KV_SET, KV_ZSET, KV_HASH, KV_STREAM, KV_JSON };
    for (size_t i = 0; i < ARRAY_COUNT(types); i++) {
        struct kv *kv = thinned_kv(types[i]);
        struct kv_stats before = *kv_stats(kv);
        uint64_t sum = contents(value_at(kv, 0));
        settle(kv);
        CHECK_EQ(contents(value_at(kv, 0)), sum);
        CHECK_EQ(kv_stats(kv)->memory_bytes, before.memory_bytes);
        CHECK_EQ(kv_stats(kv)->data_bytes, before.data_bytes);
        kv_free(kv);
    }
}

TEST(filters_move_when_their_neighbours_are_gone)
{
    enum { FILTERS = 10 };
    struct kv *kv = kv_new(HASH_SEED);
    const struct bloom_rules rules = { BLOOM_WIDE | BLOOM_UNROUNDED, 2, BLOOM_TIGHTENING, "" };
    struct bloom_shape shape;
    struct bloom *filters[FILTERS];
    CHECK(bloom_shape_first(&rules, 100000, 0.0001, &shape));
    for (uint32_t i = 0; i < FILTERS; i++) {
        filters[i] = bloom_of(items_large_new(KV_BLOOM, kv_heap(kv)));
        CHECK(bloom_set_rules(filters[i], &rules) && bloom_add_layer(filters[i], &shape, 0));
        CHECK(bloom_add_layer(filters[i], &shape, 0));
    }
    for (uint32_t at = 0; at < bloom_bytes(filters[0]); at += SPARSE_PAGE_BYTES) {
        for (uint32_t i = 0; i < FILTERS && at / SPARSE_PAGE_BYTES % 100 < 60; i++) {
            CHECK(bloom_write(filters[i], at, slice_from("x"), /* is_sparse= */ false));
        }
    }
    for (uint32_t i = 0; i < FILTERS; i++) {
        put(kv, i, &filters[i]->large);
    }
    for (uint32_t i = 1; i < FILTERS; i++) {
        remove_key(kv, i);
    }
    reclaim(kv);
    uint64_t sum = contents(value_at(kv, 0));
    CHECK(pass(kv, MOVE_NOTHING).seen > bloom_of(value_at(kv, 0))->pages);
    settle(kv);
    CHECK_EQ(contents(value_at(kv, 0)), sum);
    kv_free(kv);
}

/* Keys 0 to 2 share most leaves, but not the nodes above them.  Key 3 shares all with key 0. */
static struct kv *copied_kv(void)
{
    struct kv *kv = thinned_kv(KV_SET);
    for (uint32_t i = 1; i < 3; i++) {
        put(kv, i, items_large_copy(value_at(kv, 0), kv_heap(kv)));
        for (uint32_t j = 0; j < 3; j++) {
            add_to_key(kv, i, ITEMS + 3 * i + j);
        }
    }
    put(kv, 3, items_large_copy(value_at(kv, 0), kv_heap(kv)));
    reclaim(kv);
    return kv;
}

TEST(copies_move_and_share_as_much_as_before)
{
    struct kv *kv = copied_kv();
    uint64_t bytes = kv_stats(kv)->memory_bytes;
    uint64_t sums[4];
    for (uint32_t i = 0; i < ARRAY_COUNT(sums); i++) {
        sums[i] = contents(value_at(kv, i));
    }
    settle(kv);
    CHECK_EQ(kv_stats(kv)->memory_bytes, bytes);
    for (uint32_t i = 0; i < ARRAY_COUNT(sums); i++) {
        CHECK_EQ(contents(value_at(kv, i)), sums[i]);
    }
    kv_free(kv);
}

/* kv_free asserts that every byte is gone. */
TEST(a_pass_that_is_given_up_leaves_nothing_behind)
{
    struct kv *kv = copied_kv();
    struct mover mover = { .reach = MOVE_ALL, .seen_max = 20 };
    uint64_t sum = contents(value_at(kv, 1));
    CHECK(!kv_defrag(kv, &mover));
    kv_defrag_end(kv);
    reclaim(kv);
    CHECK_EQ(contents(value_at(kv, 1)), sum);
    mover.seen_max += 20;
    CHECK(!kv_defrag(kv, &mover));
    kv_free(kv);
}

TEST(what_a_reply_is_reading_moves_afterwards)
{
    struct kv *kv = thinned_kv(KV_LIST);
    uint64_t count = items_large_count(value_at(kv, 0));
    struct items_large *frozen = items_large_freeze(value_at(kv, 0), 0, count);
    struct tree_walk walk;
    struct tree_item item;
    tree_walk_begin(&walk, &frozen->ranked, 0);
    struct mover mover = pass(kv, MOVE_ALL);
    CHECK(mover.held > mover.seen / 4 || !can_move());
    scribble();
    for (uint64_t rank = 0; rank < count; rank++) {
        struct tree_item wanted = { 0 };
        CHECK(tree_next(&walk, &item) && tree_at(&value_at(kv, 0)->ranked, rank, &wanted));
        CHECK(item.key.data == wanted.key.data);
    }
    items_large_thaw(frozen);
    settle(kv);
    kv_free(kv);
}

TEST(nothing_moves_under_a_lock)
{
    struct kv *kv = thinned_kv(KV_HASH);
    struct mover mover = pass(kv, MOVE_NOTHING);
    CHECK_EQ(mover.moved, 0);
    CHECK(mover.held > mover.seen / 4 || !can_move());
    kv_free(kv);
}

/* One keyspace is defragmented, and its twin is not. */
TEST(values_may_change_between_steps)
{
    struct kv *twins[] = { copied_kv(), copied_kv() };
    struct mover mover = { 0 };
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 3000; i++) {
        uint32_t at = (uint32_t)prng_below(&prng, 4);
        uint32_t from = (uint32_t)prng_below(&prng, 40);
        for (size_t j = 0; j < ARRAY_COUNT(twins); j++) {
            if (from < 4) {
                put(twins[j], at, items_large_copy(value_at(twins[j], from), kv_heap(twins[j])));
            }
            add_to_key(twins[j], at, 2 * ITEMS + i);
            (void)kv_reclaim(twins[j], 2);
        }
        mover = (struct mover){ MOVE_ALL, .seen_max = 1 + prng_below(&prng, 30) };
        (void)kv_defrag(twins[0], &mover);
    }
    scribble();
    for (uint32_t i = 0; i < 4; i++) {
        CHECK_EQ(contents(value_at(twins[0], i)), contents(value_at(twins[1], i)));
    }
    CHECK_EQ(kv_stats(twins[0])->data_bytes, kv_stats(twins[1])->data_bytes);
    kv_free(twins[0]);
    kv_free(twins[1]);
}

TEST_MAIN
