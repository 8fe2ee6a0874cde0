/*
 * kv_inject_corruption.c — corrupts a key on purpose, as faulty memory would (DEBUG CORRUPT, FAULT
 * CORRUPT).
 */
#include "storage/kv/kv_internal.h"
#include "storage/values/items.h"

/* Returns bytes of the entry's value that can be corrupted without breaking its structure, or an
 * empty slice if there are none. */
static struct slice loose_bytes(const struct kv_entry *entry, struct kv_scratch *scratch)
{
    if (kv_entry_is_stub(entry)) {
        return slice_make(NULL, 0);
    }
    if (kv_entry_type(entry) == KV_STRING) {
        struct slice text = kv_entry_value_unchecked(entry, scratch);
        bool is_integer = text.data == scratch->bytes;
        struct slice key = kv_entry_key_slice(entry);
        return is_integer ? slice_make(key.data + key.size, sizeof(uint64_t)) : text;
    }
    struct items items;
    struct item item;
    if (!type_is_collection(kv_entry_type(entry))) {
        /* The code that reads the other types trusts their encoding, so their bytes are left
         * alone. */
        return slice_make(NULL, 0);
    }
    items_of(&items, entry);
    if (!items_at(&items, items_count(&items) / 2, &item)) {
        return slice_make(NULL, 0);
    }
    return item.value.size > 0 ? item.value : item.member;
}

bool kv_corrupt(struct kv *kv, struct slice key, uint64_t hash, enum kv_harm harm)
{
    struct kv_place place = kv_live_place(kv, key, hash);
    if (place.bucket == NULL) {
        return false;
    }
    if (harm == KV_HARM_LOSE) {
        *place.bucket = (struct kv_bucket){ 0 };
        return true;
    }
    struct kv_entry *entry = kv_place_entry(place);
    struct kv_scratch scratch;
    struct slice bytes = loose_bytes(entry, &scratch);
    if (bytes.size == 0) {
        /* The value has no bytes to corrupt, so a bit of the entry's version is flipped instead. */
        entry->word ^= 1;
        return true;
    }
    char *middle = (char *)(uintptr_t)bytes.data + bytes.size / 2;
    if (harm == KV_HARM_ZERO) {
        memset(middle, 0, bytes.size - bytes.size / 2);
    } else {
        *middle = (char)(*middle ^ 1);
    }
    return true;
}
