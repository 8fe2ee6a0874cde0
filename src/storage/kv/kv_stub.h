/*
 * kv_stub.h — an entry whose value is on disk only.
 *
 * A stub has the header and the key of its entry (kv_entry.h), with the value's size.  In the place
 * of the value stand these bytes:
 *
 *    0  u64  kv_entry_contents of the entry
 *    8  u24  its kv_entry_data_bytes        11  u8  whether it was shared, and has `touched`
 *   12  u16  its seal                       14  u16 the number of its items, if it had trees
 *   16  u64  its kv_entry_touched, only where that is not its version
 *
 * So a stub has the digest and the contents of its entry, and replicas compare equal whatever each
 * of them has in memory.  The same two numbers check a value that comes back from disk.
 *
 * Read next: kv_tier.h.
 */
#pragma once

#include "storage/kv/kv_entry.h"

enum {
    KV_STUB_BYTES = 16,
    KV_STUB_FORM_AT = 11,
    KV_STUB_SHARED = 1 << 0,
    KV_STUB_TOUCHED = 1 << 1,
};

struct kv_stub {
    uint64_t contents;
    uint64_t touched;
    uint32_t data_bytes;
    uint16_t seal;
    uint16_t items; /* 0: a text, or packed */
    bool was_shared;
};

/* Of what follows the key. */
static inline size_t kv_stub_size(const char *bytes)
{
    return KV_STUB_BYTES + ((bytes[KV_STUB_FORM_AT] & KV_STUB_TOUCHED) != 0 ? sizeof(uint64_t) : 0);
}

struct kv_stub kv_stub_of(const struct kv_entry *stub);

/* Whether a stub can take the entry's place: its value is neither too small to be worth it, nor so
 * large that its contents depend on a salt, and nothing but commands looks into it. */
bool kv_entry_is_movable(const struct kv_entry *entry);
/* Of a movable entry; for kv_entry_free.  NULL: the entry is damaged, which is not counted. */
struct kv_entry *kv_stub_new(const struct kv_entry *entry);
/* Whether a new entry is the one that the stub stands for.  If so it gets the stub's hints. */
MUST_USE bool kv_stub_accepts(const struct kv_entry *stub, struct kv_entry *entry);
