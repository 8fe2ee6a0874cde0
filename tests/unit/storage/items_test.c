/*
 * items_test.c — collections in a keyspace against arrays.
 *
 * Each key has an array of what it should hold.  Random changes go to both; now and then a view is
 * opened, and what it shows at its end, after many more changes, is compared with a copy of the
 * arrays.  What a view shows goes through snapshot blocks into another keyspace, which must answer
 * every question in the same way, by rank too: replicas are made like that.
 */
#include "storage/values/items.h"

#include "base/mem.h"
#include "base/prng.h"
#include "storage/snapshot/snapshot_block.h"
#include "storage/values/items_large_value.h"
#include "storage/values/items_prefetch.h"
#include "test.h"

#include <stdio.h>

enum { KEYS = 8, ITEMS_MAX = 700, HASH_SEED = 7, MEMBERS = 900 };

struct thing {
    uint32_t member, value;
    double score;
};

struct list {
    enum kv_type type;
    uint32_t count;
    struct thing things[ITEMS_MAX];
};

struct world {
    struct kv *kv;
    struct list lists[KEYS];
    uint64_t version;
    struct prng prng;
};

static const enum kv_type types[] = { KV_LIST, KV_SET, KV_ZSET, KV_HASH };

/* Members have different lengths, some are empty. */
static struct slice member_text(uint32_t member, char to[64])
{
    int size = member == 0 ? 0 : snprintf(to, 64, "%0*u", (int)(member % 7 * member % 40), member);
    return slice_make(to, (size_t)size);
}

static struct slice key_of(uint32_t at, char to[16])
{
    return slice_make(to, (size_t)snprintf(to, 16, "key%u", at));
}

/* ── the way of db_collection_access.c ───────────────────────────────────────────────────────── */

static bool open_key(struct kv *kv, struct slice key, enum kv_type type, struct items *items,
                     bool to_change)
{
    uint64_t hash = kv_hash(kv, key);
    const struct kv_entry *entry = kv_find(kv, key, hash, 0);
    items_init(items, type, to_change ? kv_heap(kv) : NULL);
    if (entry == NULL) {
        return false;
    }
    CHECK_EQ(kv_entry_type(entry), type);
    if (!to_change) {
        items_of(items, entry);
    } else if (kv_entry_large(entry) != NULL) {
        items->large = kv_edit_begin(kv, key, hash);
    } else {
        struct kv_scratch scratch;
        items_take_text(items, kv_entry_value(entry, &scratch));
    }
    return true;
}

static void close_key(struct world *world, struct slice key, struct items *items)
{
    uint64_t hash = kv_hash(world->kv, key);
    bool is_empty = items_count(items) == 0;
    world->version += 1;
    if (items->large != NULL && !items->is_new) {
        kv_edit_end(world->kv, key, hash, world->version);
    } else if (items->large != NULL) {
        kv_put_large(world->kv, key, hash, items->large, KV_NO_EXPIRY, world->version);
    } else if (!is_empty) {
        kv_put_packed(world->kv, key, hash, items->type, items->text, KV_NO_EXPIRY, world->version);
    }
    if (is_empty) {
        (void)kv_delete(world->kv, key, hash);
    }
}

/* ── the model ───────────────────────────────────────────────────────────────────────────────── */

static uint32_t list_find(const struct list *list, uint32_t member)
{
    uint32_t at = 0;
    while (at < list->count && list->things[at].member != member) {
        at++;
    }
    return at;
}

static void list_remove(struct list *list, uint32_t at, uint32_t count)
{
    list->count -= count;
    memmove(&list->things[at], &list->things[at + count],
            (list->count - at) * sizeof(list->things[0]));
}

static void list_insert(struct list *list, uint32_t at, struct thing thing)
{
    memmove(&list->things[at + 1], &list->things[at], (list->count - at) * sizeof(list->things[0]));
    list->things[at] = thing;
    list->count += 1;
}

static bool is_before(const struct thing *a, const struct thing *b)
{
    char text_a[64];
    char text_b[64];
    if (a->score != b->score) {
        return a->score < b->score;
    }
    struct slice left = member_text(a->member, text_a);
    struct slice right = member_text(b->member, text_b);
    size_t common = left.size < right.size ? left.size : right.size;
    int order = common == 0 ? 0 : memcmp(left.data, right.data, common);
    return order != 0 ? order < 0 : left.size < right.size;
}

static uint32_t list_place(const struct list *list, const struct thing *thing)
{
    uint32_t at = 0;
    while (at < list->count && is_before(&list->things[at], thing)) {
        at++;
    }
    return at;
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

static void check_item(const struct list *list, const struct thing *thing, const struct item *item)
{
    char text[64];
    CHECK(slice_equal(item->member, member_text(thing->member, text)));
    if (list->type == KV_HASH) {
        CHECK(slice_equal(item->value, member_text(thing->value, text)));
    }
    if (list->type == KV_ZSET) {
        CHECK(item->score == thing->score);
    }
}

static void check_found(const struct list *list, const struct items *items)
{
    for (uint32_t i = 0; i < list->count; i++) {
        char text[64];
        struct item item;
        CHECK(items_find(items, member_text(list->things[i].member, text), &item));
        check_item(list, &list->things[i], &item);
        if (list->type == KV_ZSET) {
            CHECK_EQ(items_rank(items, item.score, item.member), i);
        }
    }
}

static void check_ranked(const struct list *list, const struct items *items, struct prng *prng)
{
    struct items_walk walk;
    struct item item;
    uint32_t at = (uint32_t)prng_below(prng, list->count + 1);
    items_walk_begin(&walk, items, at);
    while (items_previous(&walk, &item)) {
        check_item(list, &list->things[--at], &item);
    }
    CHECK_EQ(at, 0);
    while (items_next(&walk, &item)) {
        struct item same;
        CHECK(items_at(items, at, &same));
        CHECK(slice_equal(same.member, item.member));
        check_item(list, &list->things[at++], &item);
    }
    CHECK_EQ(at, list->count);
}

static void check_elements(const struct list *list, const struct items *items, struct prng *prng)
{
    struct items_walk walk;
    struct slice elements[100];
    uint32_t at = (uint32_t)prng_below(prng, list->count + 1);
    items_walk_begin(&walk, items, at);
    uint32_t count = 0;
    while ((count = items_next_elements(&walk, 1 + (uint32_t)prng_below(prng, 100), elements)) >
           0) {
        for (uint32_t i = 0; i < count; i++) {
            char text[64];
            CHECK(slice_equal(elements[i], member_text(list->things[at++].member, text)));
        }
    }
    CHECK_EQ(at, list->count);
}

static void count_item(void *context, const struct item *item)
{
    (void)item;
    *(uint32_t *)context += 1;
}

static void check_scanned(const struct list *list, const struct items *items)
{
    uint32_t seen = 0;
    uint64_t cursor = 0;
    do {
        cursor = items_scan(items, CURSORS_SHORT, cursor, 10, count_item, &seen);
    } while (cursor != 0);
    CHECK_EQ(seen, list->count);
}

static void check_kv(struct kv *kv, const struct list lists[KEYS], struct prng *prng)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        struct items items;
        bool is_there =
            open_key(kv, key_of(i, name), lists[i].type, &items, /* to_change= */ false);
        CHECK_EQ(is_there, lists[i].count > 0);
        CHECK_EQ(items_count(&items), lists[i].count);
        keys += is_there;
        if (lists[i].type != KV_LIST) {
            check_found(&lists[i], &items);
            check_scanned(&lists[i], &items);
        }
        if (lists[i].type == KV_LIST || lists[i].type == KV_ZSET) {
            check_ranked(&lists[i], &items, prng);
        }
        if (lists[i].type == KV_LIST) {
            check_elements(&lists[i], &items, prng);
        }
    }
    CHECK_EQ(kv_stats(kv)->keys, keys);
}

/* ── random changes ──────────────────────────────────────────────────────────────────────────── */

static void change_list(struct world *world, struct list *list, struct items *items)
{
    char text[64];
    uint32_t at = (uint32_t)prng_below(&world->prng, list->count + 1);
    struct thing thing = { .member = (uint32_t)prng_below(&world->prng, MEMBERS) };
    if (at < list->count && prng_chance(&world->prng, 1, 4)) {
        list->things[at] = thing;
        items_replace(items, at, member_text(thing.member, text));
    } else {
        at = prng_chance(&world->prng, 1, 3)   ? at
             : prng_chance(&world->prng, 1, 2) ? list->count
                                               : 0;
        list_insert(list, at, thing);
        items_insert(items, at, member_text(thing.member, text));
    }
}

static void change_member(struct world *world, struct list *list, struct items *items)
{
    char text[64];
    char value[64];
    struct thing thing = {
        .member = (uint32_t)prng_below(&world->prng, MEMBERS),
        .value = list->type == KV_HASH ? (uint32_t)prng_below(&world->prng, MEMBERS) : 0,
        .score = (double)prng_below(&world->prng, 50) - 25,
    };
    uint32_t at = list_find(list, thing.member);
    bool is_new = at == list->count;
    struct slice member = member_text(thing.member, text);
    if (prng_chance(&world->prng, 1, 3)) {
        CHECK_EQ(items_remove(items, member), !is_new);
        list_remove(list, at, !is_new);
    } else if (list->type == KV_ZSET) {
        CHECK_EQ(items_set_score(items, member, thing.score), is_new);
        list_remove(list, at, !is_new);
        list_insert(list, list_place(list, &thing), thing);
    } else {
        CHECK_EQ(items_set(items, member, member_text(thing.value, value)), is_new);
        list_remove(list, at, !is_new);
        list_insert(list, list->count, thing);
    }
}

/* Ranks of hashes and sets are the collection's own affair: what goes is looked up before. */
static void change_range(struct world *world, struct list *list, struct items *items)
{
    uint32_t from = (uint32_t)prng_below(&world->prng, list->count + 1);
    uint32_t count = (uint32_t)prng_below(&world->prng, list->count - from + 1);
    count = prng_chance(&world->prng, 1, 4) ? count : count / 8;
    if (list->type == KV_LIST || list->type == KV_ZSET) {
        list_remove(list, from, count);
    } else {
        struct items_walk walk;
        struct item item;
        items_walk_begin(&walk, items, from);
        for (uint32_t i = 0; i < count && items_next(&walk, &item); i++) {
            uint32_t at = 0;
            char text[64];
            while (!slice_equal(item.member, member_text(list->things[at].member, text))) {
                at++;
                CHECK(at < list->count);
            }
            list_remove(list, at, 1);
        }
    }
    items_remove_range(items, from, count);
}

/* Members of all keys at once, there or not: nothing but memory is touched. */
static void fetch_some(struct world *world)
{
    char names[KEYS][16];
    char texts[KEYS][64];
    struct items_wanted wanted[KEYS];
    for (uint32_t i = 0; i < KEYS; i++) {
        struct slice key = key_of(i, names[i]);
        struct slice member = member_text((uint32_t)prng_below(&world->prng, MEMBERS), texts[i]);
        wanted[i] = (struct items_wanted){
            .kv = world->kv,
            .hash = kv_hash(world->kv, key),
            .key = key,
            .first = member,
            .last = member,
            .to_change = prng_chance(&world->prng, 1, 2),
        };
    }
    items_prefetch(wanted, (uint32_t)prng_below(&world->prng, KEYS + 1));
}

static void change(struct world *world)
{
    fetch_some(world);
    char name[16];
    uint32_t at = (uint32_t)prng_below(&world->prng, KEYS);
    struct list *list = &world->lists[at];
    struct items items;
    struct slice key = key_of(at, name);
    (void)open_key(world->kv, key, list->type, &items, /* to_change= */ true);
    for (uint64_t i = 0; i < 1 + prng_below(&world->prng, 40); i++) {
        if (list->count == ITEMS_MAX || prng_chance(&world->prng, 1, 40)) {
            change_range(world, list, &items);
        } else if (list->type == KV_LIST) {
            change_list(world, list, &items);
        } else {
            change_member(world, list, &items);
        }
    }
    close_key(world, key, &items);
}

/* ── views ───────────────────────────────────────────────────────────────────────────────────── */

struct picture {
    struct kv_view *view;
    struct list lists[KEYS];
    struct kv *copy;
};

/* Some more of the view goes into the copy; at the end both are compared. */
static void picture_step(struct world *world, struct picture *picture)
{
    struct buffer block = { 0 };
    uint32_t entries = 0;
    uint32_t budget = 1 + (uint32_t)prng_below(&world->prng, 3);
    bool has_more = snapshot_block_fill(picture->view, budget, SIZE_MAX, &block, &entries);
    CHECK(snapshot_block_load(picture->copy, buffer_slice(&block), entries));
    buffer_free(&block);
    if (has_more) {
        return;
    }
    check_kv(picture->copy, picture->lists, &world->prng);
    kv_view_end(picture->view);
    kv_free(picture->copy);
    picture->view = NULL;
}

static void picture_begin(struct world *world, struct picture *picture)
{
    picture->view = kv_view_begin(world->kv);
    picture->copy = kv_new(HASH_SEED);
    memcpy(picture->lists, world->lists, sizeof(picture->lists));
}

/* Hashes and sets too have the same order after a snapshot. */
static void check_same_order(struct kv *a, struct kv *b)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        struct slice key = key_of(i, name);
        const struct kv_entry *left = kv_find(a, key, kv_hash(a, key), 0);
        const struct kv_entry *right = kv_find(b, key, kv_hash(b, key), 0);
        CHECK_EQ(left == NULL, right == NULL);
        if (left == NULL) {
            continue;
        }
        struct items items[2];
        struct items_walk walks[2];
        struct item item[2];
        items_of(&items[0], left);
        items_of(&items[1], right);
        items_walk_begin(&walks[0], &items[0], 0);
        items_walk_begin(&walks[1], &items[1], 0);
        while (items_next(&walks[0], &item[0])) {
            CHECK(items_next(&walks[1], &item[1]));
            CHECK(slice_equal(item[0].member, item[1].member));
        }
    }
}

TEST(collections_are_what_arrays_are)
{
    struct world *world = mem_zalloc(sizeof(*world));
    struct picture *pictures = mem_zalloc(2 * sizeof(*pictures));
    prng_init(&world->prng, 5);
    world->kv = kv_new(HASH_SEED);
    for (uint32_t i = 0; i < KEYS; i++) {
        world->lists[i].type = types[i % 4];
    }
    for (uint32_t i = 0; i < 6000; i++) {
        change(world);
        struct picture *picture = &pictures[i % 2];
        if (picture->view != NULL) {
            picture_step(world, picture);
        } else if (prng_chance(&world->prng, 1, 20)) {
            picture_begin(world, picture);
        }
        if (i % 200 == 0) {
            check_kv(world->kv, world->lists, &world->prng);
        }
        (void)kv_reclaim(world->kv, 3);
    }
    for (uint32_t i = 0; i < 2; i++) {
        while (pictures[i].view != NULL) {
            picture_step(world, &pictures[i]);
        }
    }
    picture_begin(world, &pictures[0]);
    struct buffer block = { 0 };
    uint32_t entries = 0;
    CHECK(!snapshot_block_fill(pictures[0].view, UINT32_MAX, SIZE_MAX, &block, &entries));
    CHECK(snapshot_block_load(pictures[0].copy, buffer_slice(&block), entries));
    check_same_order(world->kv, pictures[0].copy);
    kv_view_end(pictures[0].view);
    kv_free(pictures[0].copy);
    buffer_free(&block);
    kv_free(world->kv);
    mem_free(pictures);
    mem_free(world);
}

TEST_MAIN
