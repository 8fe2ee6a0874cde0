/*
 * kv_evict.c — which entries of a cache go.
 *
 * A hand goes round in the order of hashes.  An entry counts its uses, up to three, and each pass
 * of the hand takes one away; who has none left goes.  So what is used often stays for several
 * rounds, and what came once and was never asked for again is gone with the first.  This needs two
 * bits an entry and no list.
 */
#include "base/assert.h"
#include "base/database.h"
#include "storage/kv/kv_internal.h"

enum { USES_MAX = 3 };

void kv_note_use(const struct kv_entry *entry)
{
    unsigned uses = kv_entry_uses(entry);
    if (uses < USES_MAX) {
        kv_entry_set_uses((struct kv_entry *)(uintptr_t)entry, uses + 1);
    }
}

void kv_set_uses(const struct kv_entry *entry, uint64_t uses)
{
    kv_entry_set_uses((struct kv_entry *)(uintptr_t)entry,
                      uses < USES_MAX ? (unsigned)uses : USES_MAX);
}

static bool may_go(const struct kv_evict *how, const struct kv_entry *entry)
{
    if ((how->only_volatile && kv_entry_expiry(entry) == KV_NO_EXPIRY) ||
        database_is_catalog(kv_entry_key_slice(entry))) {
        return false;
    }
    if (how->order == KV_EVICT_SOONEST) {
        return kv_entry_expiry(entry) <= how->latest_ms;
    }
    unsigned uses = kv_entry_uses(entry);
    if (how->order != KV_EVICT_UNUSED || uses == 0) {
        return true;
    }
    kv_entry_set_uses((struct kv_entry *)(uintptr_t)entry, uses - 1);
    return false;
}

uint32_t kv_evict_next(struct kv *kv, const struct kv_evict *how, uint64_t *position,
                       uint64_t *wanted_bytes, const struct kv_entry **out, uint32_t out_max)
{
    const unsigned shift = 64 - KV_POSITION_BITS;
    uint32_t seen = kv_scan(kv, position, KV_EVICT_LOOKS, out, out_max);
    uint32_t count = 0;
    uint32_t at = 0;
    for (; *wanted_bytes != 0 && at != seen; at++) {
        if (may_go(how, out[at])) {
            uint64_t bytes = kv_entry_data_bytes(out[at]);
            *wanted_bytes -= bytes < *wanted_bytes ? bytes : *wanted_bytes;
            out[count++] = out[at];
        }
    }
    if (at < seen) {
        *position = kv_hash(kv, kv_entry_key_slice(out[at])) >> shift << shift;
    }
    return count;
}
