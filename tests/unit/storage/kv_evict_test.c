/*
 * kv_evict_test.c — which entries of a cache go, and which stay.
 */
#include "storage/kv/kv_store.h"
#include "test.h"

#include <stdio.h>

enum { KEYS = 2000, HASH_SEED = 3, OUT_MAX = KV_SCAN_SLACK + KV_EVICT_LOOKS };

static struct slice key_of(uint32_t at, char to[16])
{
    return slice_make(to, (size_t)snprintf(to, 16, "key%u", at));
}

static const struct kv_entry *find(const struct kv *kv, uint32_t at)
{
    char name[16];
    struct slice key = key_of(at, name);
    return kv_find(kv, key, kv_hash(kv, key), /* now_ms= */ 0);
}

/* Every second key expires, the higher its number the later. */
static struct kv *filled(void)
{
    struct kv *kv = kv_new(HASH_SEED);
    for (uint32_t i = 0; i < KEYS; i++) {
        char name[16];
        struct slice key = key_of(i, name);
        uint64_t expire_ms = i % 2 == 0 ? KV_NO_EXPIRY : 1000 + i;
        kv_put(kv, key, kv_hash(kv, key), key, expire_ms, i + 1);
    }
    return kv;
}

/* One round of the hand; what it names is deleted.  Returns how many. */
static uint32_t round_of(struct kv *kv, const struct kv_evict *how)
{
    uint64_t position = 0;
    uint32_t gone = 0;
    do {
        const struct kv_entry *entries[OUT_MAX];
        uint64_t wanted = UINT64_MAX;
        uint32_t count = kv_evict_next(kv, how, &position, &wanted, entries, OUT_MAX);
        uint32_t numbers[OUT_MAX];
        for (uint32_t i = 0; i < count; i++) {
            numbers[i] = (uint32_t)kv_entry_version(entries[i]) - 1;
        }
        for (uint32_t i = 0; i < count; i++) {
            char name[16];
            struct slice key = key_of(numbers[i], name);
            CHECK(kv_delete(kv, key, kv_hash(kv, key)));
        }
        gone += count;
    } while (position != 0);
    return gone;
}

static uint32_t kept_of(const struct kv *kv, uint32_t first, uint32_t count)
{
    uint32_t kept = 0;
    for (uint32_t i = first; i < first + count; i++) {
        kept += find(kv, i) != NULL;
    }
    return kept;
}

/* No time passes here, as in a cache whose stamps have become coarse. */
TEST(lru_needs_no_clock)
{
    struct kv *kv = filled();
    struct kv_evict how = { .order = KV_EVICT_UNUSED };
    for (uint32_t i = 0; i < 3; i++) {
        CHECK_EQ(round_of(kv, &how), 0);
    }
    for (uint32_t i = 0; i < KEYS / 10; i++) {
        kv_note_use(find(kv, i), /* is_lfu= */ false);
    }
    CHECK(round_of(kv, &how) + round_of(kv, &how) > KEYS * 2 / 5);
    CHECK_EQ(kept_of(kv, 0, KEYS / 10), KEYS / 10);
    CHECK_EQ(kept_of(kv, KEYS / 10, KEYS / 10), 0);
    CHECK_EQ(kept_of(kv, KEYS - KEYS / 10, KEYS / 10), KEYS / 10);
    kv_free(kv);
}

TEST(lfu_forgets_uses_only_of_idle_keys_while_others_can_go)
{
    for (uint64_t idle_s = 59; idle_s <= 60; idle_s++) {
        struct kv *kv = filled();
        struct kv_evict how = { .order = KV_EVICT_UNUSED, .is_lfu = true, .now_ms = 1000000 };
        for (uint32_t i = 0; i < KEYS / 10; i++) {
            kv_note_use(find(kv, i), /* is_lfu= */ true);
            kv_set_idle(find(kv, i), how.now_ms, idle_s);
        }
        for (uint32_t i = 0; i < 3; i++) {
            CHECK(round_of(kv, &how) > 0);
        }
        CHECK_EQ(kept_of(kv, 0, KEYS / 10), idle_s < 60 ? KEYS / 10 : 0);
        kv_free(kv);
    }
}

TEST(lfu_finds_victims_when_all_are_used)
{
    struct kv *kv = filled();
    struct kv_evict how = { .order = KV_EVICT_UNUSED, .is_lfu = true };
    for (uint32_t i = 0; i < 4 * KEYS; i++) { /* three count */
        kv_note_use(find(kv, i % KEYS), /* is_lfu= */ true);
    }
    char name[16];
    struct slice key = key_of(1, name); /* a new value does not make it a new entry */
    kv_put(kv, key, kv_hash(kv, key), key, KV_NO_EXPIRY, 2);
    for (uint32_t i = 0; i < 3; i++) {
        CHECK_EQ(round_of(kv, &how), 0);
    }
    CHECK(round_of(kv, &how) >= KEYS / 4);
    kv_free(kv);
}

TEST(only_what_expires)
{
    struct kv *kv = filled();
    struct kv_evict how = { .order = KV_EVICT_ANY, .only_volatile = true };
    CHECK_EQ(round_of(kv, &how), KEYS / 2);
    CHECK_EQ(round_of(kv, &how), 0);
    CHECK(find(kv, 0) != NULL && find(kv, 1) == NULL);
    kv_free(kv);
}

TEST(what_expires_first)
{
    struct kv *kv = filled();
    struct kv_evict how = { KV_EVICT_SOONEST, .only_volatile = true, .cutoff = 1000 + KEYS / 4 };
    CHECK_EQ(round_of(kv, &how), KEYS / 8);
    for (uint32_t i = 0; i < KEYS; i++) {
        CHECK_EQ(find(kv, i) == NULL, i % 2 == 1 && i <= KEYS / 4);
    }
    kv_free(kv);
}

TEST(no_more_than_is_wanted_and_none_is_passed_over)
{
    struct kv *kv = filled();
    struct kv_evict how = { .order = KV_EVICT_ANY };
    uint64_t position = 0;
    uint32_t named = 0;
    do {
        const struct kv_entry *entries[OUT_MAX];
        uint64_t wanted = 1;
        CHECK_EQ(kv_evict_next(kv, &how, &position, &wanted, entries, OUT_MAX), 1);
        CHECK_EQ(wanted, 0);
    } while (++named <= KEYS && position != 0);
    CHECK_EQ(named, KEYS);
    kv_free(kv);
}

TEST_MAIN
