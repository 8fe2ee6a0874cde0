/*
 * kv_digest.c — see kv_digest.h.
 *
 * A digest depends on an entry's logical contents, never on its encoding: an integer has the same
 * digest as its decimal text.
 */
#include "storage/kv/kv_digest.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/prefetch.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/items.h"
#include "storage/values/items_large_value.h"

enum {
    /* The size of the sample that is hashed from each long string among a collection's items. */
    LONG_ITEM_WINDOW_BYTES = 128 << 10,
    /* Hashing this many bytes costs as much time as one typical entry. */
    BYTES_AS_ENTRY = 1024,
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

/* ── the digest of one entry ─────────────────────────────────────────────────────────────────── */

/* Mixes two numbers, so that any change of either affects the whole result. */
static inline uint64_t fold(uint64_t a, uint64_t b)
{
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Returns the part of an entry's digest for a value that is stored outside the entry.  It covers
 * only the value's size and its item `count`. */
static uint64_t shared_digest(const struct kv_entry *entry, uint64_t count)
{
    return fold(kv_entry_value_size(entry) + 1, count ^ UINT64_C(0xa0761d6478bd642f));
}

static inline uint64_t own_digest(const struct kv_entry *entry, uint16_t seal)
{
    return (kv_word_version(entry->word) << 16 | seal) * UINT64_C(0x9e3779b97f4a7c15);
}

/* Returns the digest of an entry without inline text: an integer, a pointer to a large value, or
 * the stub of a value on disk. */
static __attribute__((noinline)) uint64_t digest_without_text(const struct kv_entry *entry)
{
    if (kv_entry_is_stub(entry)) {
        struct kv_stub was = kv_stub_of(entry);
        return own_digest(entry, was.seal) + (was.was_shared ? shared_digest(entry, was.items) : 0);
    }
    if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) == 0) {
        return own_digest(entry, entry->seal);
    }
    const struct items_large *large = kv_entry_large(entry);
    return own_digest(entry, entry->seal) +
           shared_digest(entry, large != NULL ? items_large_count(large) : 0);
}

uint64_t(kv_entry_digest)(const struct kv_entry *entry, uint64_t hash)
{
    uint64_t sum = LIKELY((kv_entry_flags(entry) & KV_ENTRY_STUB) == 0)
                       ? own_digest(entry, entry->seal)
                       : digest_without_text(entry);
    return fold(sum, hash ^ UINT64_C(0x8ebc6af09c88c6e3));
}

static uint64_t text_contents(const struct kv_entry *entry, uint64_t salt, uint32_t *cost)
{
    struct kv_scratch scratch;
    struct slice text = kv_entry_value_unchecked(entry, &scratch);
    size_t size = text.size < KV_CONTENTS_BYTES ? text.size : KV_CONTENTS_BYTES;
    size_t offset = salt % (text.size - size + 1);
    kv_entry_check_part(entry, offset, size);
    *cost += (uint32_t)(size / BYTES_AS_ENTRY);
    return hash_bytes(text.data + offset, size, 0);
}

static uint64_t item_text_contents(struct slice text, uint64_t salt, bool cuts, uint32_t *cost)
{
    if (tree_text_is_long(text)) {
        size_t size = cuts ? LONG_ITEM_WINDOW_BYTES : text.size;
        size_t offset = salt % (text.size - size + 1);
        tree_text_check_part(text, offset, size);
        text = slice_make(text.data + offset, size);
        *cost += (uint32_t)(size / BYTES_AS_ENTRY);
    }
    return hash_bytes(text.data, text.size, 0);
}

static uint64_t items_contents(const struct kv_entry *entry, uint64_t salt, bool cuts,
                               uint32_t *cost)
{
    struct items items;
    items_of(&items, entry);
    uint64_t count = items_count(&items);
    uint64_t rank = count > KV_CONTENTS_ITEMS ? salt % (count - KV_CONTENTS_ITEMS + 1) : 0;
    uint64_t sum = 0;
    uint32_t seen = 0;
    struct items_walk walk;
    struct item item;
    items_walk_begin(&walk, &items, rank);
    walk.is_lazy = true;
    for (; seen < KV_CONTENTS_ITEMS && items_next(&walk, &item); seen++) {
        uint64_t score = 0;
        memcpy(&score, &item.score, sizeof(score));
        sum = fold(sum ^ item_text_contents(item.member, salt, cuts, cost),
                   UINT64_C(0x589965cc75374cc3) ^ score ^
                       item_text_contents(item.value, salt, cuts, cost));
    }
    *cost += seen / ITEMS_AS_ENTRY;
    return sum;
}

uint64_t kv_entry_contents(const struct kv_entry *entry, uint64_t salt, bool cuts_items,
                           uint32_t *cost)
{
    uint32_t sum = kv_entry_sum(entry);
    if (UNLIKELY(entry->seal != seal_16(sum))) {
        seals_broken += 1;
        return sum;
    }
    if (LIKELY((kv_entry_flags(entry) & KV_ENTRY_VALUE_FORM) == 0)) {
        return sum;
    }
    if (kv_entry_is_stub(entry)) {
        return kv_stub_of(entry).contents;
    }
    uint64_t broken = seals_broken;
    uint64_t more = 0;
    if (kv_entry_large(entry) != NULL) {
        const struct value_ops *ops = value_ops_of(kv_entry_type(entry));
        more = ops->digest != NULL ? ops->digest(kv_entry_large(entry), salt, cost)
                                   : items_contents(entry, salt, cuts_items, cost);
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

/* ── the digest of a range ───────────────────────────────────────────────────────────────────── */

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
        if (kv_is_live(kv, item->entry, hash)) {
            fn(context, hash, item->entry);
        }
        kv_walk_advance(&walk);
        seen++;
    }
    bool has_more = item != NULL && item->hash <= last;
    *from = has_more ? item->hash : last;
    kv_walk_end(&walk);
    return has_more;
}

/* Collects the hash table slots of one segment whose tags (bits of the key's hash) are in a given
 * range. */
struct pick {
    uint64_t first_tag, last_tag;
    uint32_t count;
    uint64_t slots[KV_BLOCKS_MAX * KV_BLOCK_BUCKETS * KV_BUCKET_SLOTS];
};

static void pick_from(struct pick *pick, const struct kv_bucket *bucket)
{
    uint64_t first = pick->first_tag, span = pick->last_tag - first;
    uint32_t count = pick->count;
    for (unsigned i = 0; i < KV_BUCKET_SLOTS; i++) {
        uint64_t slot = bucket->slots[i];
        pick->slots[count] = slot;
        count += (unsigned)(slot != 0) & (unsigned)((slot >> 48) - first <= span);
    }
    pick->count = count;
}

/* Collects the slots of a hash table segment that may hold hashes from `first` to `last`.  It
 * visits each candidate bucket once: those that the hashes map to (home buckets), the bucket after
 * them, and their overflow (stash) buckets. */
static void pick_range(struct pick *pick, const struct kv_segment *segment, uint64_t first,
                       uint64_t last)
{
    unsigned first_home = kv_home(first, segment), last_home = kv_home(last, segment);
    unsigned meta = 0;
    pick->first_tag = kv_tag(first, segment->depth);
    pick->last_tag = kv_tag(last, segment->depth);
    pick->count = 0;
    for (unsigned home = first_home; home <= last_home; home++) {
        meta |= kv_head_meta(kv_segment_bucket(segment, home)->head);
        pick_from(pick, kv_segment_bucket(segment, home));
    }
    if (kv_next_home(last_home, segment) != first_home) {
        pick_from(pick, kv_segment_bucket(segment, kv_next_home(last_home, segment)));
    }
    for (unsigned stash = meta & KV_META_STASH_ALL; stash != 0; stash &= stash - 1) {
        pick_from(pick, kv_segment_bucket(segment, kv_stash(stash, segment)));
    }
}

bool kv_range_unordered(const struct kv *kv, uint64_t *from, uint64_t last, uint32_t budget,
                        kv_range_fn *fn, void *context)
{
    enum { AHEAD = 12 };
    struct pick pick;
    for (uint64_t seen = 0; seen < budget; seen += pick.count) {
        const struct kv_segment *segment = kv_table_segment(&kv->table, *from);
        if (UNLIKELY(segment->beyond != NULL)) {
            return kv_range(kv, from, last, budget, fn, context);
        }
        uint64_t end = *from | UINT64_MAX >> segment->depth;
        end = end < last ? end : last;
        pick_range(&pick, segment, *from, end);
        for (uint32_t i = 0, fetched = 0; i < pick.count; i++) {
            for (; fetched < pick.count && fetched < i + AHEAD; fetched++) {
                prefetch_line(kv_slot_entry(pick.slots[fetched]));
                prefetch_line((const char *)kv_slot_entry(pick.slots[fetched]) + CACHE_LINE_BYTES);
            }
            uint64_t hash = kv_slot_hash(&kv->table, segment, pick.slots[i]);
            if (hash >= *from && hash <= end &&
                kv_is_live(kv, kv_slot_entry(pick.slots[i]), hash)) {
                fn(context, hash, kv_slot_entry(pick.slots[i]));
            }
        }
        *from = end + (end < last);
        if (end == last) {
            return false;
        }
    }
    return true;
}
