/*
 * kv_digest.h — what a partition holds, as a few numbers that replicas can compare.
 *
 * Every entry has a digest: of its key, value, type, version and expiry.  The keyspace keeps the
 * sum of them for each of KV_DIGESTS ranges of hashes, up to date with every write.  Two replicas
 * that have applied the same entries of the log have the same sums.
 *
 * A value inside the entry counts with the entry's seal (kv_seal.h), a long text with its size, and
 * a collection in trees with the number of its items: so no write reads the value that it replaces.
 * The version says which write it is of; contents are read when the partition is compared
 * (kv_entry_contents).
 *
 * Read next: repair/merkle/tree.h, repair/anti_entropy/verify.h.
 */
#pragma once

#include "storage/kv/kv_store.h"

enum { KV_DIGEST_BITS = 6, KV_DIGESTS = 1 << KV_DIGEST_BITS };

/* Of the entries whose hash begins with the i-th KV_DIGEST_BITS bits, as they were written. */
const uint64_t *kv_digests(const struct kv *kv);
/* What is there now is what counts from here on. */
void kv_digest_settle(struct kv *kv, uint32_t range, uint64_t sum);

/* `hash`: of the entry's key. */
uint64_t kv_entry_digest(const struct kv_entry *entry, uint64_t hash);
#ifdef MINIDB_NO_DIGESTS /* only to measure what they cost (bench/replica_bench.py) */
#define kv_entry_digest(entry, hash) ((void)(entry), (void)(hash), UINT64_C(0))
#endif
enum {
    KV_CONTENTS_BYTES = 1 << 20, /* of a long text, read at a time: some hundred microseconds */
    KV_CONTENTS_ITEMS = 4096,    /* of a large collection, likewise */
};
/* Of what the entry holds now; its seals are checked.  Of a larger value than that a part, chosen
 * by `salt`: the same on every replica.  Adds to *cost how many usual entries took as long.
 * cuts_items: also of a long item a part (FEATURE_LONG_ELEMENTS). */
uint64_t kv_entry_contents(const struct kv_entry *entry, uint64_t salt, bool cuts_items,
                           uint32_t *cost);

/* Hands the entries with *from <= hash <= last to `fn`, in the order of their hashes: `budget`, and
 * those with the same hash.  False: that was the last of them; else *from is where to go on. */
typedef void kv_range_fn(void *context, uint64_t hash, const struct kv_entry *entry);
bool kv_range(const struct kv *kv, uint64_t *from, uint64_t last, uint32_t budget, kv_range_fn *fn,
              void *context);

/* The same in any order, which is quicker, and up to a few hundred beyond `budget`. */
bool kv_range_unordered(const struct kv *kv, uint64_t *from, uint64_t last, uint32_t budget,
                        kv_range_fn *fn, void *context);

/* For tests: flips one bit of what a key holds, or zeroes half of it, as bad memory does, and
 * changes nothing else.  KV_HARM_LOSE zeroes its bucket of the table.  False: no such key. */
enum kv_harm { KV_HARM_FLIP, KV_HARM_ZERO, KV_HARM_LOSE };
bool kv_corrupt(struct kv *kv, struct slice key, uint64_t hash, enum kv_harm harm);
