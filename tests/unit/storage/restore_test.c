/*
 * restore_test.c — damage on the way to the data (buckets of a table, branches of a tree) changes
 * no answer: arrays say what is right.
 */
#include "base/assert.h"
#include "base/prng.h"
#include "storage/btree/tree_inner.h"
#include "storage/kv/kv_internal.h"
#include "test.h"

enum { KEYS = 1500, ITEMS = 1500 };

static void flip(const void *bytes, size_t bit)
{
    ASSERT(bytes != NULL);
    unsigned char *byte = (unsigned char *)(uintptr_t)bytes + bit / 8;
    *byte = (unsigned char)(*byte ^ 1 << bit % 8);
}

static struct slice name_of(const uint32_t *number)
{
    return slice_make(number, sizeof(*number));
}

/* Version 0 deletes.  Sizes vary, so that entries move. */
static void write_key(struct kv *kv, uint64_t *model, uint32_t number, uint64_t version)
{
    static const char value[100];
    struct slice key = name_of(&number);
    if (version == 0) {
        CHECK(kv_delete(kv, key, kv_hash(kv, key)) == (model[number] != 0));
    } else {
        kv_put(kv, key, kv_hash(kv, key), slice_make(value, version % sizeof(value)), KV_NO_EXPIRY,
               version);
    }
    model[number] = version;
}

static void check_keys(const struct kv *kv, const uint64_t *model)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        uint64_t hash = kv_hash(kv, name_of(&i));
        kv_prefetch(&(struct kv_wanted){ .kv = kv, .hash = hash }, 1);
        const struct kv_entry *entry = kv_find(kv, name_of(&i), hash, 0);
        CHECK_EQ(entry == NULL ? 0 : kv_entry_version(entry), model[i]);
    }
}

static uint64_t count_by_view(struct kv *kv)
{
    uint64_t count = 0;
    struct kv_view *view = kv_view_begin(kv);
    while (kv_view_next(view) != NULL) {
        count++;
    }
    kv_view_end(view);
    return count;
}

/* Writes, a walk or lookups meet the damage first, while the table grows and shrinks. */
TEST(each_bit_of_a_bucket_and_all_of_it)
{
    enum { BITS = 8 * sizeof(struct kv_bucket), ROUNDS = 3 * (BITS + 20) };
    static uint64_t model[KEYS];
    struct prng prng;
    struct kv *kv = kv_new(1);
    prng_init(&prng, 1);
    seals_broken = seals_restored = 0;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        uint32_t victim = (uint32_t)prng_below(&prng, KEYS);
        struct slice key = name_of(&victim);
        write_key(kv, model, victim, round + 1);
        if (round / 3 < BITS) {
            flip(kv_table_find(&kv->table, key, kv_hash(kv, key)).bucket, round / 3);
        } else {
            CHECK(kv_corrupt(kv, key, kv_hash(kv, key), KV_HARM_LOSE));
        }
        for (uint32_t i = 0; round % 3 == 0 && i < 200; i++) {
            write_key(kv, model, (uint32_t)prng_below(&prng, KEYS),
                      round / 90 % 2 == 0 ? round + 1 : 0);
        }
        CHECK(round % 3 != 1 || count_by_view(kv) == kv_stats(kv)->keys);
        check_keys(kv, model);
        kv_table_verify(&kv->table);
        CHECK_EQ(seals_restored, round + 1);
    }
    CHECK_EQ(seals_broken, 0);
    kv_free(kv);
}

static struct tree_item item_of(const uint32_t *number)
{
    static const char value[400]; /* few fit into a leaf: the tree has three levels */
    return (struct tree_item){ .order = (uint64_t)(*number / 3) << 50,
                               .key = name_of(number),
                               .value = slice_make(value, sizeof(value)) };
}

static void check_items(const struct tree *tree, const uint32_t *numbers)
{
    for (uint32_t rank = 0; rank < ITEMS; rank++) {
        struct tree_item wanted = item_of(&numbers[rank]), found;
        CHECK(tree_find(tree, wanted.order, wanted.key, &found));
        CHECK_EQ(tree_rank(tree, wanted.order, wanted.key), rank);
        CHECK(tree_at(tree, rank, &found) && slice_equal(found.key, wanted.key));
    }
}

TEST(each_bit_of_the_numbers_of_a_branch)
{
    static uint32_t numbers[ITEMS];
    uint64_t memory = 0;
    struct tree_heap heap = { .memory_bytes = &memory };
    struct tree tree = { .kind = TREE_SORTED };
    struct prng prng;
    prng_init(&prng, 2);
    seals_broken = seals_restored = 0;
    for (uint32_t i = 0; i < ITEMS; i++) {
        numbers[i] = i / 2 * 6 + i % 2; /* two of each order */
        struct tree_item item = item_of(&numbers[i]);
        CHECK(tree_put(&heap, &tree, &item));
    }
    CHECK_EQ(tree.root->level, 2);
    for (uint32_t round = 0; round < 3 * 128; round++) {
        const struct tree_node *node = tree.root;
        if (round % 3 != 0) {
            node = tree_inner_of(node)->branches[prng_below(&prng, node->count)].node;
        }
        struct tree_branch *branch =
            &((struct tree_inner *)(uintptr_t)node)->branches[prng_below(&prng, node->count)];
        struct tree_branch right = *branch;
        flip(round / 3 < 64 ? &branch->tally : &branch->order, round / 3 % 64);
        check_items(&tree, numbers);
        CHECK_EQ(branch->tally, right.tally);
        branch->order = right.order; /* one that has misled nobody stays */
    }
    CHECK(seals_broken == 0 && seals_restored > 3 * UINT64_C(64));
    tree_free(&heap, &tree);
    CHECK(!tree_reclaim(&heap, ITEMS));
}

TEST_MAIN
