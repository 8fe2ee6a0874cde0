/*
 * kv_evict.c — chooses the keys to evict when the node is used as a cache.
 *
 * A clock hand sweeps over the keys in hash order, and examines a few dozen entries at a time.
 * Entries whose rank is low enough are due for eviction.  LRU and LFU rank by two bits of the
 * entry, and need no list:
 *
 *   LRU   how often the hand has passed since the last use.  After three times the entry is due.
 *   LFU   its uses, up to three.  Without any it is due.  The hand takes one away if the entry has
 *         been idle for a minute, or if too few are due; so keys used only once displace no others.
 *
 * Ties are broken by the time of last use, in seconds, and then by the order of writes.  That time
 * alone would not do, because it loses precision as versions grow (kv_entry.h).  Only the lowest
 * quarter of each examined batch is evicted, so the hand passes an entry about four times while the
 * cache turns over once.
 */
#include "base/assert.h"
#include "base/database_prefix.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_internal.h"
#include "storage/kv/kv_walk.h"

enum {
    USES_MAX = 3,
    GOING_SHARE = 4,
    /* The idle time after which LFU lowers a key's use count.  It is Redis's default for
     * lfu-decay-time. */
    DECAY_IDLE_S = 60,
    /* An LRU or LFU eviction rank consists of a two-bit usage score (from this bit up), then how
     * recently the key was used, then the key's version. */
    LEVEL_SHIFT = 62,
    RECENCY_SHIFT = LEVEL_SHIFT - KV_STAMP_BITS,
    RECENCY_MAX = (1 << KV_STAMP_BITS) - 1,
    LOOK_MAX = KV_EVICT_LOOKS + KV_SCAN_SLACK,
};

static const uint64_t VERSION_MASK = (UINT64_C(1) << RECENCY_SHIFT) - 1;

void kv_note_use(const struct kv_entry *entry, bool is_lfu)
{
    kv_set_uses(entry, is_lfu ? kv_entry_uses(entry) + 1 : 0);
}

void kv_note_reported_uses(struct kv *kv, uint64_t hash, uint32_t count, bool is_lfu,
                           uint64_t now_ms)
{
    struct kv_walk walk;
    for (uint32_t i = 0, found = kv_live_range(&walk, kv, hash, hash); i < found; i++) {
        const struct kv_entry *entry = walk.items[i].entry;
        /* A corrupt entry is skipped here.  The next command that reads the key will detect it. */
        if (kv_entry_flaw(entry) == 0) {
            kv_entry_stamp(entry, now_ms / 1000);
            kv_set_uses(entry, is_lfu ? kv_entry_uses(entry) + count : 0);
        }
    }
    kv_walk_end(&walk);
}

void kv_set_lru(struct kv *kv, bool is_lru)
{
    kv->is_lru = is_lru;
}

void kv_set_uses(const struct kv_entry *entry, uint64_t uses)
{
    kv_entry_set_uses((struct kv_entry *)(uintptr_t)entry,
                      uses < USES_MAX ? (unsigned)uses : USES_MAX);
}

uint64_t kv_evict_rank(const struct kv *kv, const struct kv_evict *how,
                       const struct kv_entry *entry)
{
    if ((how->only_volatile && kv_entry_expiry(entry) == KV_NO_EXPIRY) ||
        (how->only_unmovable && (kv_entry_is_stub(entry) || kv_entry_is_movable(entry))) ||
        database_is_catalog(kv_entry_key_slice(entry))) {
        return KV_EVICT_NEVER;
    }
    if (how->order != KV_EVICT_UNUSED) {
        return how->order == KV_EVICT_SOONEST ? kv_entry_expiry(entry) : 0;
    }
    uint64_t level = how->is_lfu ? kv_entry_uses(entry) : USES_MAX - kv_entry_uses(entry);
    uint64_t idle_s = kv_idle_s(kv, entry, how->now_ms);
    uint64_t recency = idle_s < RECENCY_MAX ? RECENCY_MAX - idle_s : 0;
    return level << LEVEL_SHIFT | recency << RECENCY_SHIFT;
}

struct look {
    /* The eviction ranks (lowest goes first) of the examined entries that qualify for eviction. */
    uint64_t due[LOOK_MAX];
    uint32_t due_count;
    /* The number of examined entries that the eviction policy could ever evict. */
    uint32_t candidates;
};

static bool is_due(const struct kv_evict *how, uint64_t rank)
{
    if (how->order != KV_EVICT_UNUSED) {
        return rank <= how->cutoff;
    }
    return rank >> LEVEL_SHIFT == 0 ||
           (rank <= how->cutoff && (rank & KV_EVICT_RECENCY) <= (how->cutoff & KV_EVICT_RECENCY));
}

/* Adds the entry's version to its eviction rank as a tie-breaker.  The threshold for eviction
 * (kv_evict.cutoff) has no version, because versions are comparable only within a partition. */
static uint64_t with_version(uint64_t rank, const struct kv_entry *entry)
{
    return rank | (kv_word_version(entry->word) & VERSION_MASK);
}

/* Returns whether a rank is in the lowest quarter of the examined batch.  Under LFU a new entry is
 * due from the start, so the newer half of the due entries is always spared. */
static bool is_among_lowest(const struct look *look, const struct kv_evict *how, uint64_t rank)
{
    uint32_t lower = 0;
    for (uint32_t i = 0; i < look->due_count; i++) {
        lower += look->due[i] < rank;
    }
    return lower * GOING_SHARE < look->candidates && (!how->is_lfu || lower * 2 < look->due_count);
}

static void pass_over(const struct kv *kv, const struct kv_evict *how, const struct look *look,
                      const struct kv_entry *entry)
{
    unsigned uses = kv_entry_uses(entry);
    if (!how->is_lfu) {
        kv_set_uses(entry, uses + 1);
    } else if (uses > 0 && (look->due_count * GOING_SHARE < look->candidates ||
                            kv_idle_s(kv, entry, how->now_ms) >= DECAY_IDLE_S)) {
        kv_set_uses(entry, uses - 1);
    }
}

uint32_t kv_evict_next(struct kv *kv, const struct kv_evict *how, uint64_t *position,
                       uint64_t *wanted_bytes, const struct kv_entry **out, uint32_t out_max)
{
    ASSERT(out_max >= LOOK_MAX);
    const unsigned shift = 64 - KV_POSITION_BITS;
    bool is_by_use = how->order == KV_EVICT_UNUSED;
    uint32_t seen = kv_scan(kv, position, KV_EVICT_LOOKS, out, LOOK_MAX);
    uint64_t ranks[LOOK_MAX];
    struct look look;
    look.due_count = look.candidates = 0;
    for (uint32_t i = 0; i < seen; i++) {
        ranks[i] = kv_evict_rank(kv, how, out[i]);
        look.candidates += ranks[i] != KV_EVICT_NEVER;
        look.due[look.due_count] = with_version(ranks[i], out[i]);
        look.due_count += is_due(how, ranks[i]);
    }
    uint32_t count = 0;
    uint32_t at = 0;
    for (; *wanted_bytes != 0 && at < seen; at++) {
        if (is_due(how, ranks[at]) &&
            (!is_by_use || is_among_lowest(&look, how, with_version(ranks[at], out[at])))) {
            uint64_t bytes = kv_entry_data_bytes(out[at]);
            *wanted_bytes -= bytes < *wanted_bytes ? bytes : *wanted_bytes;
            out[count++] = out[at];
        } else if (is_by_use && ranks[at] != KV_EVICT_NEVER) {
            pass_over(kv, how, &look, out[at]);
        }
    }
    if (at < seen) {
        *position = kv_hash(kv, kv_entry_key_slice(out[at])) >> shift << shift;
    }
    return count;
}
