/*
 * kv_digest.c — see kv_digest.h.
 *
 * A digest depends on what an entry means, never on how it is kept: an integer has the digest of
 * its text.
 */
#include "storage/kv_digest.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/hash.h"
#include "storage/items.h"
#include "storage/items_large.h"
#include "storage/kv_internal.h"

enum {
    WINDOW_BYTES = 1 << 20, /* of a long text, read at a time: some hundred microseconds */
    WINDOW_ITEMS = 4096,    /* of a large collection, likewise */
    BYTES_AS_ENTRY = 1024,  /* take as long to read as an entry does */
    ITEMS_AS_ENTRY = 4,
};

const uint64_t *kv_digests(const struct kv *kv)
{
    return kv->digests;
}

void kv_digest_settle(struct kv *kv, uint32_t range, uint64_t sum)
{
    ASSERT(range < KV_DIGESTS);
    kv->digests[range] = sum;
}

/* ── of one entry ────────────────────────────────────────────────────────────────────────────── */

/* Any change of either changes the whole result. */
static inline uint64_t fold(uint64_t a, uint64_t b)
{
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Of what stands outside the entry: its size, and how many items it has. */
static uint64_t shared_digest(const struct kv_entry *entry)
{
    const struct items_large *large = kv_entry_large(entry);
    uint64_t count = large != NULL ? items_large_count(large) : 0;
    return fold(kv_entry_value_size(entry) + 1, count ^ UINT64_C(0xa0761d6478bd642f));
}

uint64_t(kv_entry_digest)(const struct kv_entry *entry, uint64_t hash)
{
    uint64_t sum =
        (kv_word_version(entry->word) << 16 | entry->seal) * UINT64_C(0x9e3779b97f4a7c15);
    if (UNLIKELY((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0)) {
        sum += shared_digest(entry);
    }
    return fold(sum, hash ^ UINT64_C(0x8ebc6af09c88c6e3));
}

static uint64_t text_contents(const struct kv_entry *entry, uint64_t salt, uint32_t *cost)
{
    struct kv_scratch scratch;
    struct slice text = kv_entry_value_unchecked(entry, &scratch);
    size_t size = text.size < WINDOW_BYTES ? text.size : WINDOW_BYTES;
    size_t offset = salt % (text.size - size + 1);
    kv_entry_check_part(entry, offset, size);
    *cost += (uint32_t)(size / BYTES_AS_ENTRY);
    return hash_bytes(text.data + offset, size, 0);
}

static uint64_t items_contents(const struct kv_entry *entry, uint64_t salt, uint32_t *cost)
{
    struct items items;
    items_of(&items, entry);
    uint64_t count = items_count(&items);
    uint64_t rank = count > WINDOW_ITEMS ? salt % (count - WINDOW_ITEMS + 1) : 0;
    uint64_t sum = 0;
    uint32_t seen = 0;
    struct items_walk walk;
    struct item item;
    items_walk_begin(&walk, &items, rank);
    for (; seen < WINDOW_ITEMS && items_next(&walk, &item); seen++) {
        uint64_t score = 0;
        memcpy(&score, &item.score, sizeof(score));
        sum = fold(sum ^ hash_bytes(item.member.data, item.member.size, 0),
                   UINT64_C(0x589965cc75374cc3) ^ score ^
                       hash_bytes(item.value.data, item.value.size, 0));
    }
    *cost += seen / ITEMS_AS_ENTRY;
    return sum;
}

uint64_t kv_entry_contents(const struct kv_entry *entry, uint64_t salt, uint32_t *cost)
{
    uint32_t sum = kv_entry_sum(entry);
    if (UNLIKELY(entry->seal != seal_16(sum))) {
        seals_broken += 1;
        return sum;
    }
    if (LIKELY((kv_entry_flags(entry) & KV_ENTRY_VALUE_FORM) == 0)) {
        return sum;
    }
    uint64_t broken = seals_broken;
    uint64_t more = 0;
    if (kv_entry_large(entry) != NULL) {
        more = items_contents(entry, salt, cost);
    } else if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0) {
        more = text_contents(entry, salt, cost);
    } else {
        *cost += (uint32_t)(kv_entry_value_size(entry) / BYTES_AS_ENTRY);
    }
    if (UNLIKELY(seals_broken != broken)) {
        kv_entry_spoil(entry);
    }
    return sum + more;
}

/* ── of a range ──────────────────────────────────────────────────────────────────────────────── */

bool kv_range(const struct kv *kv, uint64_t *from, uint64_t last, uint32_t budget, kv_range_fn *fn,
              void *context)
{
    struct kv_walk walk;
    uint64_t hash = *from;
    uint32_t seen = 0;
    kv_walk_begin(&walk, &kv->table, *from);
    const struct kv_walk_item *item = kv_walk_peek(&walk);
    for (; item != NULL && item->hash <= last; item = kv_walk_peek(&walk)) {
        if (seen >= budget && item->hash != hash) {
            break;
        }
        hash = item->hash;
        fn(context, hash, item->entry);
        kv_walk_advance(&walk);
        seen++;
    }
    bool has_more = item != NULL && item->hash <= last;
    *from = has_more ? item->hash : last;
    kv_walk_end(&walk);
    return has_more;
}
