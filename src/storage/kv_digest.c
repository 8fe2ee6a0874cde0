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
    SHORT_BYTES = 64,       /* of a value that each write can afford to read once more */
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

/* Of up to SHORT_BYTES: all of them in a few multiplications. */
static inline uint64_t short_digest(const char *text, size_t size)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    const char *end = text + size;
    uint64_t sum = size * UINT64_C(0xa0761d6478bd642f);
    uint64_t first = 0;
    uint64_t last = 0;
    if (size >= 16) {
        for (; end - text > 16; text += 16) {
            sum = fold(load_u64(text) ^ sum, load_u64(text + 8) ^ odd);
        }
        first = load_u64(end - 16);
        last = load_u64(end - 8);
    } else if (size >= 8) {
        first = load_u64(text);
        last = load_u64(end - 8);
    } else if (size >= 4) {
        first = load_u32(text);
        last = load_u32(end - 4);
    } else if (size > 0) {
        first = (unsigned char)text[0] | (uint64_t)(unsigned char)text[size / 2] << 8;
        last = (unsigned char)end[-1];
    }
    return fold(first ^ sum, last ^ odd);
}

/* An integer has the digest of its text; what stands outside the entry that of its size, and of how
 * many items it has. */
static uint64_t word_digest(const struct kv_entry *entry)
{
    if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0) {
        const struct items_large *large = kv_entry_large(entry);
        uint64_t count = large != NULL ? items_large_count(large) : 0;
        return fold(kv_entry_value_size(entry) + 1, count ^ UINT64_C(0xa0761d6478bd642f));
    }
    struct kv_scratch scratch;
    struct slice text = kv_entry_value(entry, &scratch);
    return short_digest(text.data, text.size);
}

/* Of a longer value its size: the old one is in no cache when a new one comes. */
static inline uint64_t value_digest(const struct kv_entry *entry)
{
    unsigned flags = kv_entry_flags(entry);
    unsigned width = flags & KV_ENTRY_KEY_WIDTH;
    unsigned form = (flags & KV_ENTRY_VALUE_FORM) >> 2;
    if (UNLIKELY(form == 3)) {
        return word_digest(entry);
    }
    const char *at = kv_entry_sizes(entry);
    size_t key_size = kv_size_load(at, width);
    at += (size_t)1 << width;
    size_t size = kv_size_load(at, form);
    at += ((size_t)1 << form) + key_size;
    return size <= SHORT_BYTES ? short_digest(at, size) : size;
}

uint64_t(kv_entry_digest)(const struct kv_entry *entry, uint64_t hash)
{
    uint64_t type = (uint64_t)KV_ENTRY_TYPE << 48;
    uint64_t version = entry->word & (kv_word_version_mask(entry->word) | type);
    uint64_t expiry = kv_entry_expiry(entry) * UINT64_C(0xe7037ed1a0b428db);
    return fold(value_digest(entry) + version * UINT64_C(0x9e3779b97f4a7c15),
                hash ^ expiry ^ UINT64_C(0x8ebc6af09c88c6e3));
}

static uint64_t text_contents(struct slice text, uint64_t salt, uint32_t *cost)
{
    if (text.size > WINDOW_BYTES) {
        text = slice_make(text.data + salt % (text.size - WINDOW_BYTES + 1), WINDOW_BYTES);
    }
    *cost += (uint32_t)(text.size / BYTES_AS_ENTRY);
    return XXH3_64bits(text.data, text.size);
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
        sum = fold(sum ^ XXH3_64bits(item.member.data, item.member.size),
                   UINT64_C(0x589965cc75374cc3) ^ score ^
                       XXH3_64bits(item.value.data, item.value.size));
    }
    *cost += seen / ITEMS_AS_ENTRY;
    return sum;
}

uint64_t kv_entry_contents(const struct kv_entry *entry, uint64_t salt, uint32_t *cost)
{
    if (UNLIKELY(kv_entry_large(entry) != NULL)) {
        return items_contents(entry, salt, cost);
    }
    struct kv_scratch scratch;
    struct slice text = kv_entry_value(entry, &scratch);
    return text.size <= SHORT_BYTES ? 0 : text_contents(text, salt, cost);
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

/* ── for tests ───────────────────────────────────────────────────────────────────────────────── */

/* Bytes of the value that can be any; size 0: it has none. */
static struct slice loose_bytes(const struct kv_entry *entry, struct kv_scratch *scratch)
{
    if (kv_entry_type(entry) == KV_STRING) {
        struct slice text = kv_entry_value(entry, scratch);
        bool is_integer = text.data == scratch->bytes;
        struct slice key = kv_entry_key_slice(entry);
        return is_integer ? slice_make(key.data + key.size, sizeof(uint64_t)) : text;
    }
    struct items items;
    struct item item;
    if (kv_entry_type(entry) == KV_STREAM) {
        return slice_make(NULL, 0); /* its rows are read with trust in their form */
    }
    items_of(&items, entry);
    if (!items_at(&items, items_count(&items) / 2, &item)) {
        return slice_make(NULL, 0);
    }
    return item.value.size > 0 ? item.value : item.member;
}

bool kv_corrupt(struct kv *kv, struct slice key, uint64_t hash, uint64_t now_ms)
{
    const struct kv_entry *found = kv_find(kv, key, hash, now_ms);
    if (found == NULL) {
        return false;
    }
    struct kv_entry *entry = (struct kv_entry *)(uintptr_t)found;
    struct kv_scratch scratch;
    struct slice bytes = loose_bytes(entry, &scratch);
    if (bytes.size == 0) {
        entry->word ^= 1; /* its version */
        return true;
    }
    char *byte = (char *)(uintptr_t)bytes.data + bytes.size / 2;
    *byte = (char)(*byte ^ 1);
    return true;
}
