/*
 * kv_prefetch.c — the memory that a batch of keys needs, fetched ahead of the lookups.
 *
 * Finding a key reads, one after another because each says where the next one is: the directory,
 * the segment, the home bucket, the entry.  In a table larger than the caches nearly each of these
 * steps waits for memory.  Here a batch takes each step for all its keys before the next step, so
 * the keys wait together: while one is under way, so are the others.
 *
 * Only fetches, decides nothing: a key that is not there, or whose entry is somewhere unusual,
 * costs its lookup what it would have cost anyway.
 *
 * Read next: kv_table.h.
 */
#include "base/assert.h"
#include "base/compiler.h"
#include "base/prefetch.h"
#include "storage/kv/kv_internal.h"

/* Fetches so many bytes of the bucket's entry with this hash; false when there is none. */
static inline bool fetch_entry(const struct kv_bucket *bucket, uint64_t hash, unsigned depth,
                               size_t bytes)
{
    uint64_t tag = kv_tag(hash, depth);
    uint64_t matches = kv_head_matches(bucket->head, kv_fingerprint(hash));
    for (; matches != 0; matches &= matches - 1) {
        uint64_t word = bucket->slots[(unsigned)__builtin_ctzll(matches) >> 3];
        if (word >> 48 == tag) {
            const char *entry = (const char *)kv_slot_entry(word);
            for (size_t at = 0; at < bytes; at += CACHE_LINE_BYTES) {
                prefetch_line(entry + at);
            }
            return true;
        }
    }
    return false;
}

/* Fetches the buckets where entries stand that found no room in this home. */
static inline void fetch_displaced_buckets(const struct kv_segment *segment, uint64_t hash,
                                           unsigned meta)
{
    if ((meta & KV_META_NEXT) != 0) {
        prefetch_line(kv_bucket_address(segment, kv_next_home(kv_home(hash, segment), segment)));
    }
    for (unsigned stash = meta & KV_META_STASH_ALL; stash != 0; stash &= stash - 1) {
        prefetch_line(kv_bucket_address(segment, kv_stash(stash, segment)));
    }
}

static ALWAYS_INLINE void fetch_displaced_entry(const struct kv_segment *segment, uint64_t hash,
                                                unsigned meta, size_t bytes)
{
    bool found =
        (meta & KV_META_NEXT) != 0 &&
        fetch_entry(kv_bucket_address(segment, kv_next_home(kv_home(hash, segment), segment)), hash,
                    segment->depth, bytes);
    unsigned stash = meta & KV_META_STASH_ALL;
    for (; !found && stash != 0; stash &= stash - 1) {
        found = fetch_entry(kv_bucket_address(segment, kv_stash(stash, segment)), hash,
                            segment->depth, bytes);
    }
}

void kv_prefetch_sums(const struct kv *kv, uint64_t hash)
{
    prefetch_line(&kv->views_count);
    prefetch_line(&kv->wheel_old);
    prefetch_line(&kv->stats.value_bytes);
    prefetch_line(&kv->digests[hash >> (64 - KV_DIGEST_BITS)]);
}

static ALWAYS_INLINE void fetch_keys(const struct kv_wanted *keys, uint32_t count, size_t bytes)
{
    const struct kv_segment *segments[KV_PREFETCH_MAX];
    const struct kv_bucket *homes[KV_PREFETCH_MAX];
    uint32_t displaced[KV_PREFETCH_MAX]; /* places in `keys` */
    uint32_t displaced_count = 0;
    ASSERT(count <= KV_PREFETCH_MAX);
    for (uint32_t i = 0; i < count; i++) {
        segments[i] = kv_table_segment(&keys[i].kv->table, keys[i].hash);
        prefetch_line(segments[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        homes[i] = kv_bucket_address(segments[i], kv_home(keys[i].hash, segments[i]));
        prefetch_line(homes[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        unsigned meta = kv_head_meta(homes[i]->head);
        if (!fetch_entry(homes[i], keys[i].hash, segments[i]->depth, bytes) && meta != 0 &&
            kv_bucket_is_whole(homes[i])) { /* else it may name buckets that do not exist */
            fetch_displaced_buckets(segments[i], keys[i].hash, meta);
            displaced[displaced_count++] = i;
        }
    }
    for (uint32_t k = 0; k < displaced_count; k++) {
        uint32_t i = displaced[k];
        fetch_displaced_entry(segments[i], keys[i].hash, kv_head_meta(homes[i]->head), bytes);
    }
}

void kv_prefetch(const struct kv_wanted *keys, uint32_t count)
{
    fetch_keys(keys, count, (size_t)2 * CACHE_LINE_BYTES);
}

void kv_prefetch_hidden(const struct kv *const *partitions, uint32_t count, struct slice key)
{
    enum { USUAL_ENTRY_BYTES = 512 };
    struct kv_wanted keys[KV_PREFETCH_MAX];
    ASSERT(count > 0 && count <= KV_PREFETCH_MAX);
    uint64_t hash = kv_hash(partitions[0], key);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = (struct kv_wanted){ partitions[i], hash };
        prefetch(partitions[i], offsetof(struct kv, digests));
        prefetch_line(&partitions[i]->digests[hash >> (64 - KV_DIGEST_BITS)]);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (partitions[i]->databases != NULL) {
            prefetch_line(&partitions[i]->databases->catalog);
        }
        prefetch_line(&kv_table_segment(&partitions[i]->table, hash)->parity);
    }
    fetch_keys(keys, count, USUAL_ENTRY_BYTES);
}

void kv_prefetch_due(const struct kv *kv)
{
    prefetch_line(&kv->stats.volatile_keys);
}
