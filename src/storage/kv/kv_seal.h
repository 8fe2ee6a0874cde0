/*
 * kv_seal.h — keys whose memory has changed by itself.
 *
 * An entry's seal (base/seal.h) covers its key, version, type and expiry, and a value that stands
 * inside it.  To kv_find an entry with a broken seal is missing, so nothing reads what it holds.
 * The seal stays broken until the entry is replaced.
 *
 * Damage elsewhere (in a page of a long text, an item of a tree) is turned into that: the key is
 * *spoiled*, its seal broken on purpose.  So is a key that a command has made of damaged data.
 * Comparing replicas then finds and mends it (repair/anti_entropy/verify.h).
 *
 * A changed name cannot be mended, since nothing tells which key it was: the process ends.
 */
#pragma once

#include "base/seal.h"
#include "storage/kv/kv_entry.h"

/* What the seal is folded from.  It depends on what an entry means, not on how it is kept. */
uint32_t kv_entry_sum(const struct kv_entry *entry);

/* By which bits the seal is wrong; 0: it is whole. */
static inline uint16_t kv_entry_flaw(const struct kv_entry *entry)
{
    return entry->seal ^ seal_16(kv_entry_sum(entry));
}

/* After a change.  `flaw`: what it had before, if it keeps something. */
static inline void kv_entry_seal(struct kv_entry *entry, uint16_t flaw)
{
    entry->seal = flaw ^ seal_16(kv_entry_sum(entry));
}

/* False: the seal is broken, and counted. */
static inline bool kv_entry_check(const struct kv_entry *entry)
{
    if (LIKELY(kv_entry_flaw(entry) == 0)) {
        return true;
    }
    seals_broken += 1;
    return false;
}

void kv_entry_spoil(const struct kv_entry *entry);
/* Spoils whatever has this hash, and notes its range. */
void kv_spoil(struct kv *kv, uint64_t hash);
/* The same for the key that this collection, or the one it is a copy of, was put under. */
void kv_spoil_large(const struct items_large *large);
/* Where that key is. */
struct kv *kv_of_large(const struct items_large *large);
/* The ranges (kv_digest.h; a bit each) that were noted since the last call. */
uint64_t kv_take_spoiled(struct kv *kv);

/* Says that `what` has changed in memory, and ends the process. */
NORETURN COLD void kv_beyond_mending(const char *what);
