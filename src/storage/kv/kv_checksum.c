/*
 * kv_checksum.c — see kv_checksum.h.
 */
#include "storage/kv/kv_checksum.h"

#include "base/assert.h"
#include "base/text.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/items_large_value.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

/* Returns the checksum of an entry whose value is stored as an integer.  It is computed over the
 * key and the integer's decimal text. */
__attribute__((noinline)) static uint32_t integer_sum(uint64_t number, struct slice key)
{
    char both[KV_INTEGER_KEY_MAX + TEXT_I64_BYTES_MAX];
    /* The key's size is clamped because it may be corrupt. */
    size_t size = key.size < KV_INTEGER_KEY_MAX ? key.size : KV_INTEGER_KEY_MAX;
    memcpy(both, key.data, size);
    size += text_from_i64((int64_t)load_u64(key.data + size), both + size);
    return seal_sum(number, slice_make(both, size));
}

uint32_t kv_entry_sum(const struct kv_entry *entry)
{
    unsigned flags = kv_entry_flags(entry);
    uint64_t type = (uint64_t)KV_ENTRY_TYPE << 48;
    uint64_t number =
        (entry->word & (kv_word_version_mask(entry->word) | type)) ^ kv_entry_expiry(entry) << 16;
    const char *sizes = kv_entry_sizes(entry);
    if (LIKELY((flags & (KV_ENTRY_KEY_WIDTH | KV_ENTRY_VALUE_FORM | KV_ENTRY_RAW)) == 0)) {
        size_t size = (size_t)(unsigned char)sizes[0] + (unsigned char)sizes[1];
        return seal_sum(number, slice_make(sizes + 2, size));
    }
    if ((flags & KV_ENTRY_TYPE) != 0) {
        /* For types other than string, the KV_ENTRY_RAW flag is part of the type code, so the
         * checksum must cover it. */
        number ^= (uint64_t)(flags & KV_ENTRY_RAW) << 48;
    }
    struct slice bytes = kv_entry_key_slice(entry);
    if ((flags & KV_ENTRY_STUB) == 0) {
        bytes.size += kv_entry_value_size(entry);
    } else if (kv_entry_is_stub(entry)) {
        /* For a value that is only on disk, the checksum of its stub also covers the value's size,
         * which is stored just before the key. */
        bytes = slice_make(bytes.data - sizeof(uint32_t),
                           sizeof(uint32_t) + bytes.size + kv_stub_size(bytes.data + bytes.size));
    } else if ((flags & KV_ENTRY_SHARED) == 0) {
        return integer_sum(number, bytes);
    }
    return seal_sum(number, bytes);
}

void kv_entry_spoil(const struct kv_entry *entry)
{
    if (kv_entry_flaw(entry) == 0) {
        kv_entry_seal((struct kv_entry *)(uintptr_t)entry, UINT16_MAX);
    }
}

void kv_spoil(struct kv *kv, uint64_t hash)
{
    kv_report_range(kv, CHANGE_REPLACED, CHANGE_ALL_DATABASES, hash, hash);
    struct kv_walk walk;
    uint32_t count = kv_live_range(&walk, kv, hash, hash);
    for (uint32_t i = 0; i < count; i++) {
        kv_entry_spoil(walk.items[i].entry);
    }
    kv_walk_end(&walk);
    kv->spoiled |= UINT64_C(1) << (hash >> (64 - KV_DIGEST_BITS));
}

struct kv *kv_of_large(const struct items_large *large)
{
    return (struct kv *)((char *)large->heap - offsetof(struct kv, heap));
}

void kv_spoil_large(const struct items_large *large)
{
    kv_spoil(kv_of_large(large), large->key_hash);
}

uint64_t kv_take_corrupt_ranges(struct kv *kv)
{
    uint64_t ranges = kv->spoiled;
    kv->spoiled = 0;
    return ranges;
}

void kv_beyond_mending(const char *what)
{
    char line[160];
    (void)snprintf(line, sizeof(line),
                   "%s has changed in memory; the files are right: start the node again", what);
    panic_say(line);
    abort();
}
