/*
 * kv_seal_test.c — each bit of keys, long texts and items is flipped: what is read is right, or a
 * broken seal was counted.
 */
#include "base/prng.h"
#include "storage/btree/tree_leaf.h"
#include "storage/kv/kv_internal.h"
#include "test.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static void flip(const void *bytes, size_t bit)
{
    unsigned char *byte = (unsigned char *)(uintptr_t)bytes + bit / 8;
    *byte = (unsigned char)(*byte ^ 1 << bit % 8);
}

/* Since it was asked last. */
static bool has_broken(void)
{
    bool has = seals_broken > 0;
    seals_broken = 0;
    return has;
}

static void check_bytes(const struct kv *kv, struct slice key, const void *bytes, size_t size)
{
    for (size_t bit = 0; bit < 8 * size; bit++) {
        flip(bytes, bit);
        CHECK(kv_find(kv, key, kv_hash(kv, key), 1000) == NULL && has_broken());
        flip(bytes, bit);
        CHECK(kv_find(kv, key, kv_hash(kv, key), 1000) != NULL && !has_broken());
    }
}

TEST(name_value_version_and_expiry)
{
    static const char zeros[300];
    const struct slice values[] = { slice_from(""), slice_from("short"), slice_from("12345678"),
                                    slice_make(zeros, sizeof(zeros)) };
    struct kv *kv = kv_new(1);
    struct slice key = slice_from("user:1");
    for (size_t i = 0; i < ARRAY_COUNT(values); i++) {
        kv_put(kv, key, kv_hash(kv, key), values[i], 4096, 7);
        const struct kv_entry *entry = kv_peek(kv, key, kv_hash(kv, key));
        check_bytes(kv, key, kv_entry_key(entry).data, key.size + values[i].size);
        check_bytes(kv, key, &entry->word, 6);
        check_bytes(kv, key, entry->bytes, 6);
    }
    kv_free(kv);
}

TEST(only_a_new_value_mends_a_seal)
{
    struct kv *kv = kv_new(1);
    struct slice key = slice_from("k");
    uint64_t hash = kv_hash(kv, key);
    kv_put(kv, key, hash, slice_from("value"), KV_NO_EXPIRY, 1);
    CHECK(kv_corrupt(kv, key, hash, KV_HARM_FLIP));
    CHECK(kv_set_expiry(kv, key, hash, 5000, 2));
    CHECK(kv_find(kv, key, hash, 0) == NULL && has_broken());
    CHECK_EQ(kv_expire_hash(kv, hash, 6000), 0); /* its expiry may be what is damaged */
    kv_put(kv, key, hash, slice_from("value"), KV_NO_EXPIRY, 3);
    (void)has_broken();
    CHECK(kv_find(kv, key, hash, 0) != NULL && !has_broken());
    kv_free(kv);
}

TEST(pages_of_a_long_text_that_changes)
{
    static char model[20000];
    struct prng prng;
    struct kv *kv = kv_new(1);
    struct slice key = slice_from("k"), part = slice_from("something else");
    uint64_t hash = kv_hash(kv, key);
    size_t size = 16500;
    prng_init(&prng, 1);
    kv_put(kv, key, hash, slice_make(model, size), KV_NO_EXPIRY, 1);
    for (uint64_t version = 2; version < 2000; version++) {
        size_t at = prng_below(&prng, sizeof(model) - part.size);
        CHECK(kv_overwrite(kv, key, hash, at, part, version));
        memcpy(model + at, part.data, part.size);
        size = at + part.size > size ? at + part.size : size;
        struct kv_scratch scratch;
        const struct kv_entry *entry = kv_find(kv, key, hash, 0);
        struct slice text = kv_entry_value(entry, &scratch);
        CHECK(slice_equal(text, slice_make(model, size)) && !has_broken());
        size_t bit = prng_below(&prng, 8 * size);
        flip(text.data, bit);
        kv_entry_check_part(entry, bit / 8, 1);
        CHECK(has_broken());
        CHECK(kv_overwrite(kv, key, hash, bit / 8, slice_make(model + bit / 8, 1), version));
        CHECK(has_broken());
    }
    kv_free(kv);
}

enum { ITEMS = 40 };

static struct tree_item item_of(const uint32_t *number)
{
    struct slice bytes = slice_make(number, sizeof(*number));
    return (
        struct tree_item){ .order = (uint64_t)*number / 4 * 1000, .key = bytes, .value = bytes };
}

static void check_items(const struct tree *tree, const void *bytes, size_t size)
{
    for (size_t bit = 0; bit < 8 * size; bit++) {
        bool is_noticed = false;
        flip(bytes, bit);
        for (uint32_t i = 0; i < ITEMS; i++) {
            struct tree_item wanted = item_of(&i), found;
            bool is_right = tree_find(tree, wanted.order, wanted.key, &found) &&
                            slice_equal(found.value, wanted.value);
            is_noticed |= seals_broken > 0;
            CHECK(has_broken() || is_right);
        }
        CHECK(is_noticed);
        flip(bytes, bit);
    }
}

TEST(no_item_is_missed_or_wrong_in_silence)
{
    uint64_t memory = 0;
    struct tree_heap heap = { .memory_bytes = &memory };
    struct tree tree = { .kind = TREE_SORTED };
    struct tree_item item;
    for (uint32_t i = 0; i < ITEMS; i++) {
        item = item_of(&i);
        CHECK(tree_put(&heap, &tree, &item));
    }
    CHECK(!has_broken() && tree.root->level == 0);
    check_items(&tree, tree_leaf_of(tree.root)->columns, ITEMS * sizeof(uint64_t));
    for (uint32_t i = 0; tree_at(&tree, i, &item); i++) {
        check_items(&tree, item.key.data, item.key.size + item.value.size);
    }
    tree_free(&heap, &tree);
    CHECK(!tree_reclaim(&heap, ITEMS));
}

static void check_ends_process(void (*harm)(struct kv *kv, struct slice key))
{
    pid_t child = fork();
    if (child == 0) {
        struct kv *kv = kv_new(1);
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){ 0 });
        (void)close(STDERR_FILENO);
        for (uint32_t i = 0; i < 100; i++) {
            struct slice key = slice_make(&i, sizeof(i));
            kv_put(kv, key, kv_hash(kv, key), key, KV_NO_EXPIRY, 1);
        }
        harm(kv, slice_make(&(uint32_t){ 0 }, sizeof(uint32_t)));
        for (struct kv_view *view = kv_view_begin(kv); kv_view_next(view) != NULL;) {
        }
        _exit(0);
    }
    int status = 0;
    CHECK(waitpid(child, &status, 0) == child && WIFSIGNALED(status));
    CHECK_EQ(WTERMSIG(status), SIGABRT);
}

static void harm_name(struct kv *kv, struct slice key)
{
    flip(kv_entry_key(kv_peek(kv, key, kv_hash(kv, key))).data, 0);
}

static void harm_two_buckets(struct kv *kv, struct slice key)
{
    const struct kv_segment *segment = kv_table_segment(&kv->table, kv_hash(kv, key));
    flip(kv_segment_bucket(segment, 0), 0);
    flip(kv_segment_bucket(segment, 1), 0);
}

static void harm_bucket_and_parity(struct kv *kv, struct slice key)
{
    const struct kv_segment *segment = kv_table_segment(&kv->table, kv_hash(kv, key));
    flip(kv_segment_bucket(segment, 0), 0);
    flip(&segment->parity, 9);
}

TEST(what_cannot_be_mended_ends_the_process)
{
    check_ends_process(harm_name);
    check_ends_process(harm_two_buckets);
    check_ends_process(harm_bucket_and_parity);
}

TEST_MAIN
