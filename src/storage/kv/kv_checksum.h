/*
 * kv_checksum.h — the checksums of entries in memory, and the handling of keys whose memory is
 * corrupt.  The identifiers call a checksum a `seal`.
 *
 * An entry's checksum (base/memory_checksum.h) covers its key, version, type and expiry, and its
 * value if that is inline.  kv_find treats an entry with a wrong checksum as missing, so nothing
 * reads its contents.  The checksum stays wrong until the entry is replaced.
 *
 * If corruption is found elsewhere (in a page of a long string, or an item of a tree), the key is
 * *marked corrupt* by making its checksum wrong on purpose.  So is a key that a command has
 * computed from corrupt data.  The comparison of replicas then finds and repairs the key
 * (repair/anti_entropy/verify.h).
 *
 * A corrupt key name cannot be repaired, since nothing tells which key it was, so the process
 * aborts.
 */
#pragma once

#include "base/memory_checksum.h"
#include "storage/kv/kv_entry.h"

/* Returns the 32-bit sum that is folded into the entry's checksum.  It depends on the entry's
 * logical contents, not on their encoding. */
uint32_t kv_entry_sum(const struct kv_entry *entry);

/* Returns the XOR of the entry's stored and computed checksums, which is 0 if the entry is
 * intact. */
static inline uint16_t kv_entry_flaw(const struct kv_entry *entry)
{
    return entry->seal ^ seal_16(kv_entry_sum(entry));
}

/* Recomputes the entry's checksum after a change.  If the entry keeps some old contents, pass its
 * earlier kv_entry_flaw as `flaw`, so that a corrupt entry stays corrupt. */
static inline void kv_entry_seal(struct kv_entry *entry, uint16_t flaw)
{
    entry->seal = flaw ^ seal_16(kv_entry_sum(entry));
}

/* Verifies the entry's checksum.  On a mismatch it increments the count of failed checksums
 * (seals_broken) and returns false. */
static inline bool kv_entry_check(const struct kv_entry *entry)
{
    if (LIKELY(kv_entry_flaw(entry) == 0)) {
        return true;
    }
    seals_broken += 1;
    return false;
}

void kv_entry_spoil(const struct kv_entry *entry);
/* Marks all keys with this hash as corrupt, and records their digest range for
 * kv_take_corrupt_ranges. */
void kv_spoil(struct kv *kv, uint64_t hash);
/* Marks as corrupt the key under which this large value, or the value that it was copied from, is
 * stored. */
void kv_spoil_large(const struct items_large *large);
/* Returns the partition in whose heap this large value is stored. */
struct kv *kv_of_large(const struct items_large *large);
/* Returns and clears the bit mask of the digest ranges (kv_digest.h) in which keys were marked
 * corrupt since the last call. */
uint64_t kv_take_corrupt_ranges(struct kv *kv);

/* Reports that `what` is corrupt in memory and cannot be repaired, and aborts the process. */
[[noreturn]] COLD void kv_beyond_mending(const char *what);
