/*
 * kv_defrag_test.c — entries that move are what they were: to reads, to a view that is half way
 * through, and to the counters.
 */
#include "base/mem.h"
#include "base/prng.h"
#include "storage/kv/kv_store.h"
#include "test.h"

#include <stdio.h>

enum { KEYS = 60000, HASH_SEED = 3 };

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

static uint64_t pass(struct kv *kv)
{
    uint64_t position = 0;
    uint64_t moved = 0;
    do {
        moved += kv_defrag(kv, &position, 200);
    } while (position != 0);
    return moved;
}

/* Takes the places that were left, and writes something else there. */
static void scribble(void)
{
    static void *memory[40000];
    for (uint32_t i = 0; i < ARRAY_COUNT(memory); i++) {
        size_t size = 16 + i % 330;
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
    uint64_t moved = pass(kv);
    scribble();
    CHECK(moved > before.keys / 4 || strncmp(mem_allocator_name(), "jemalloc", 8) != 0);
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

TEST_MAIN
