/*
 * kv_field_expiry.c — tracks and removes the expiring fields of a partition's hashes.
 *
 * For the expiry timing wheel, such a key is due when its first field is.  A hash whose fields have
 * all expired counts as missing, whether or not it has been removed yet.
 *
 * Read next: hash_field_expiry.h, kv_expiry.c.
 */
#include "base/assert.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/hash_field_expiry.h"

static const struct items_large *expiring(const struct kv_entry *entry)
{
    const struct items_large *large =
        (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0 ? kv_entry_large(entry) : NULL;
    return large != NULL && fields_expire(large) ? large : NULL;
}

void kv_count_fields(struct kv *kv, const struct kv_entry *entry, int sign)
{
    const struct items_large *hash = expiring(entry);
    if (UNLIKELY(hash != NULL)) {
        kv->expiring_hashes += (uint64_t)sign;
        kv->expiring_fields += (uint64_t)sign * (tree_count(&hash->members) / 2);
    }
}

uint64_t kv_entry_due_ms(const struct kv_entry *entry)
{
    uint64_t expire_ms = kv_entry_expiry(entry);
    const struct items_large *hash = expiring(entry);
    if (LIKELY(hash == NULL)) {
        return expire_ms;
    }
    uint64_t first_ms = fields_first_ms(hash);
    return expire_ms != KV_NO_EXPIRY && expire_ms < first_ms ? expire_ms : first_ms;
}

bool kv_entry_expires_between(const struct kv_entry *entry, uint64_t from_ms, uint64_t to_ms)
{
    const struct items_large *hash = expiring(entry);
    return !kv_entry_is_expired(entry, from_ms) &&
           (kv_entry_is_expired(entry, to_ms) ||
            (hash != NULL && fields_due(hash, from_ms) != fields_due(hash, to_ms)));
}

bool kv_entry_is_gone(const struct kv_entry *entry, uint64_t now_ms)
{
    if (kv_entry_is_expired(entry, now_ms)) {
        return true;
    }
    const struct items_large *hash = expiring(entry);
    return hash != NULL && fields_due(hash, now_ms) == items_large_count(hash);
}

uint64_t kv_fields_due(const struct kv *kv, uint64_t hash, uint64_t now_ms)
{
    if (LIKELY(kv->expiring_hashes == 0)) {
        return 0;
    }
    struct kv_walk walk;
    uint32_t count = kv_live_range(&walk, kv, hash, hash);
    uint64_t due = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct items_large *fields = expiring(walk.items[i].entry);
        if (fields != NULL && !kv_entry_is_expired(walk.items[i].entry, now_ms)) {
            due += fields_due(fields, now_ms);
        }
    }
    kv_walk_end(&walk);
    return due;
}

static uint32_t remove_due(struct kv *kv, const struct kv_entry *entry, uint64_t hash,
                           uint64_t time_ms, uint64_t version, uint32_t max)
{
    struct slice own = kv_entry_key_slice(entry);
    struct buffer room = { 0 };
    /* The key is copied because the edit may hand its entry over to an open point-in-time view of
     * the partition. */
    buffer_append_slice(&room, own);
    struct slice key = buffer_slice(&room);
    struct items_large *large = kv_edit_begin(kv, key, hash);
    uint32_t removed = fields_remove_due(large, time_ms, max);
    bool is_empty = items_large_count(large) == 0;
    kv_edit_end(kv, key, hash, removed > 0 ? version : 0);
    struct kv_place place = kv_table_find(&kv->table, key, hash);
    ASSERT(place.bucket != NULL);
    if (is_empty) {
        kv_remove_place(kv, place, hash, CHANGE_EXPIRED);
    } else if (kv_entry_due_ms(kv_place_entry(place)) == kv->edited_due_ms) {
        kv_expiry_entry_set(kv, hash, kv_place_entry(place), KV_NO_EXPIRY, /* old_marks= */ 0);
    }
    buffer_free(&room);
    return removed;
}

uint32_t kv_expire_fields(struct kv *kv, uint64_t hash, uint64_t time_ms, uint64_t version,
                          uint32_t max)
{
    if (LIKELY(kv->expiring_hashes == 0)) {
        return 0;
    }
    uint64_t broken = seals_broken;
    struct kv_walk walk;
    uint32_t count = kv_live_range(&walk, kv, hash, hash);
    uint32_t removed = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct kv_entry *entry = walk.items[i].entry;
        const struct items_large *fields = expiring(entry);
        if (fields != NULL && fields_first_ms(fields) <= time_ms) {
            removed += remove_due(kv, entry, hash, time_ms, version, max - removed);
        }
    }
    kv_walk_end(&walk);
    if (UNLIKELY(seals_broken != broken)) {
        kv_spoil(kv, hash);
    }
    return removed;
}
