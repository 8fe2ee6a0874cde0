/*
 * zset_lazy_range_delete_test.c — sorted sets that lose long ranges, against an array of scores:
 * swept or not, they say the same.
 */
#include "storage/values/zset_lazy_range_delete.h"

#include "base/endian.h"
#include "base/prng.h"
#include "storage/values/items_diff.h"
#include "test.h"

enum { NAMES = 4000, MISSING = 0 };

struct model {
    uint32_t scores[NAMES]; /* a score is one of two for each name, so that it often comes back */
    uint32_t scanned;
};

static void model_remove(struct model *model, uint64_t rank, uint64_t count)
{
    uint64_t at = 0;
    for (uint32_t score = NAMES; score < 3 * NAMES; score++) {
        if (model->scores[score % NAMES] == score && at++ - rank < count) {
            model->scores[score % NAMES] = MISSING;
        }
    }
}

static void on_scanned(void *context, const struct item *item)
{
    struct model *model = context;
    CHECK(model->scores[load_u32(item->member.data)] == item->score);
    model->scanned += 1;
}

/* Returns a digest of the cursors of a scan. */
static uint64_t compare(struct items_large *zset, struct model *model)
{
    struct items items = { .type = KV_ZSET, .large = zset };
    uint64_t count = 0;
    for (uint32_t name = 0; name < NAMES; name++) {
        struct item item;
        bool is_there = items_find(&items, slice_make(&name, sizeof(name)), &item);
        CHECK((is_there ? item.score : (double)MISSING) == model->scores[name]);
        count += is_there;
    }
    uint64_t cursors = 0;
    model->scanned = 0;
    for (uint64_t at = 0;
         (at = items_scan(&items, CURSORS_SHORT, at, 50, on_scanned, model)) != 0;) {
        cursors += at;
    }
    CHECK(model->scanned == count && items_count(&items) == count);
    return cursors;
}

static void change(struct items_large *zset, struct model *model, struct prng *prng, uint64_t times)
{
    for (uint64_t i = 0; i < times; i++) {
        uint32_t name = (uint32_t)(prng_next(prng) % NAMES);
        uint32_t score = name + (prng_chance(prng, 1, 2) ? NAMES : 2 * NAMES);
        struct item item = { .member = slice_make(&name, sizeof(name)), .score = score };
        bool goes = prng_chance(prng, 1, 8);
        bool was_there =
            goes ? items_large_remove(zset, item.member) : !items_large_put(zset, &item);
        CHECK_EQ(was_there, model->scores[name] != MISSING);
        model->scores[name] = goes ? MISSING : score;
    }
}

TEST(against_a_model)
{
    uint64_t memory = 0;
    struct tree_heap heap = { .memory_bytes = &memory };
    struct model model = { .scanned = 0 };
    struct prng prng;
    unsigned unswept = 0;
    struct items_large *zset = items_large_new(KV_ZSET, &heap);
    prng_init(&prng, 1);
    for (unsigned round = 0; round < 90; round++) {
        change(zset, &model, &prng, round % 3 == 0 ? 2 * NAMES : 0);
        struct items_large *before = items_large_copy(zset, &heap);
        uint64_t count = prng_next(&prng) % items_large_count(zset);
        uint64_t rank = prng_next(&prng) % (items_large_count(zset) - count);
        items_large_remove_range(zset, rank, count);
        model_remove(&model, rank, count);
        change(zset, &model, &prng, 100);
        unswept += tree_count(&zset->members) > items_large_count(zset);
        struct buffer text = { 0 };
        CHECK(items_diff(before, zset, SIZE_MAX, NULL, &text));
        CHECK(items_change_apply(before, buffer_slice(&text), NULL));
        buffer_free(&text);
        CHECK_EQ(compare(zset, &model), compare(before, &model));
        if (round % 4 == 0) {
            while (stale_sweep_any(&heap, 77)) {
            }
            CHECK_EQ(tree_count(&zset->members), items_large_count(zset));
            CHECK_EQ(tree_count(&before->members), items_large_count(zset));
        }
        items_large_unref(before);
    }
    CHECK(unswept > 20);
    items_large_unref(zset);
    CHECK(!tree_reclaim(&heap, UINT32_MAX) && memory == 0 && heap.stale == NULL);
}

TEST_MAIN
