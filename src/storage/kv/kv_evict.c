/*
 * kv_evict.c — which entries of a cache go.
 *
 * A hand goes round in the order of hashes.  An entry counts its uses, up to three, and each pass
 * of the hand takes one away; who has none left goes.  So what is used often stays for several
 * rounds, and what came once and was never asked for again is gone with the first.  This needs two
 * bits an entry and no list.
 */
#include "base/assert.h"
#include "storage/kv/kv_internal.h"

enum { USES_MAX = 3, SOONEST_SHARE = 8 };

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

/* Keeps the entries that expire first: an eighth of them, at least one. */
static uint32_t keep_soonest(const struct kv_entry **entries, uint32_t count)
{
    uint32_t wanted = count / SOONEST_SHARE + (count > 0);
    for (uint32_t i = 0; i < wanted; i++) {
        for (uint32_t j = i + 1; j < count; j++) {
            if (kv_entry_expiry(entries[j]) < kv_entry_expiry(entries[i])) {
                const struct kv_entry *sooner = entries[j];
                entries[j] = entries[i];
                entries[i] = sooner;
            }
        }
    }
    return wanted;
}

static bool may_go(const struct kv_evict *how, const struct kv_entry *entry)
{
    if (how->only_volatile && kv_entry_expiry(entry) == KV_NO_EXPIRY) {
        return false;
    }
    unsigned uses = kv_entry_uses(entry);
    if (how->order != KV_EVICT_UNUSED || uses == 0) {
        return true;
    }
    kv_entry_set_uses((struct kv_entry *)(uintptr_t)entry, uses - 1);
    return false;
}

uint32_t kv_evict_next(struct kv *kv, const struct kv_evict *how, uint64_t *position,
                       const struct kv_entry **out, uint32_t out_max)
{
    uint32_t seen = kv_scan(kv, position, KV_EVICT_LOOKS, out, out_max);
    uint32_t count = 0;
    for (uint32_t i = 0; i < seen; i++) {
        if (may_go(how, out[i])) {
            out[count++] = out[i];
        }
    }
    return how->order == KV_EVICT_SOONEST ? keep_soonest(out, count) : count;
}
