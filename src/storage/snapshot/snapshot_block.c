/*
 * snapshot_block.c — filling blocks from a view, and loading them into a keyspace.
 *
 * Read next: snapshot_block.h.
 */
#include "storage/snapshot/snapshot_block.h"

#include "base/array.h"
#include "base/assert.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_digest.h"
#include "storage/kv/kv_disk_tier.h"
#include "storage/kv/kv_flush.h"
#include "storage/snapshot/snapshot_format.h"
#include "storage/values/items_large_value.h"
#include "storage/values/items_long_strings.h"

enum { PART_BYTES = 64 << 10 }; /* of a large collection, about, or a long string, in one entry */

static void write_entry(const struct kv_entry *entry, struct slice value, bool goes_on,
                        struct buffer *out)
{
    size_t room = SNAPSHOT_ENTRY_HEADER_BYTES_MAX + kv_entry_key(entry).size + value.size;
    size_t size = snapshot_entry_write(entry, value, goes_on, buffer_reserve(out, room));
    ASSERT(size <= room);
    (void)kv_entry_check(entry);
    out->size += size;
}

/* Writes more of a large collection, from *place on; false: there was nothing left.  The entry that
 * puts its first item is the one that does not go on. */
static bool write_items(const struct kv_entry *entry, uint64_t *place, struct buffer *out)
{
    enum { RANK_BITS = 34 }; /* above them: the offset in a long item */
    const struct items_large *large = kv_entry_large(entry);
    struct buffer text = { 0 };
    uint64_t rank = *place & ((UINT64_C(1) << RANK_BITS) - 1);
    uint32_t offset = (uint32_t)(*place >> RANK_BITS);
    uint32_t count = offset > 0 || items_long_is_at(large, rank)
                         ? items_long_write(large, rank, &offset, &text)
                         : value_ops_of(large->type)->write_piece(large, rank, PART_BYTES, &text);
    bool has_written = text.size > 0;
    if (has_written) {
        write_entry(entry, buffer_slice(&text), rank > 0 || count == 0, out);
        *place = (rank + count) | (uint64_t)offset << RANK_BITS;
    }
    buffer_free(&text);
    return has_written;
}

/* A string that no argument can be. */
static bool is_long_text(const struct kv_entry *entry)
{
    return kv_entry_block(entry) != NULL && kv_entry_value_size(entry) > VALUE_BYTES_MAX;
}

static bool has_parts(const struct kv_entry *entry)
{
    return (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0 &&
           (kv_entry_large(entry) != NULL || is_long_text(entry));
}

/* Likewise of a long string: an empty one, then its parts, each behind its offset.  The last comes
 * first, so that who loads it makes room once. */
static bool write_text(const struct kv_entry *entry, uint64_t *rank, struct buffer *out)
{
    struct kv_scratch scratch;
    struct slice text = kv_entry_value_unchecked(entry, &scratch);
    uint64_t parts = (text.size + PART_BYTES - 1) / PART_BYTES;
    if (*rank > parts) {
        return false;
    }
    struct buffer part = { 0 };
    if (*rank > 0) {
        uint32_t offset = (uint32_t)((parts - *rank) * PART_BYTES);
        size_t size = *rank == 1 ? text.size - offset : PART_BYTES;
        kv_entry_check_part(entry, offset, size);
        buffer_append(&part, &offset, sizeof(offset));
        buffer_append(&part, text.data + offset, size);
    }
    write_entry(entry, *rank > 0 ? buffer_slice(&part) : slice_from(""), *rank > 0, out);
    *rank += 1;
    buffer_free(&part);
    return true;
}

static bool write_more(const struct kv_entry *entry, uint64_t *rank, struct buffer *out)
{
    return (kv_entry_type(entry) == KV_STRING ? write_text : write_items)(entry, rank, out);
}

/* Writes more of the value that is open, and closes it at its end.  False: none is open, or
 * there was nothing left. */
static bool write_part(struct kv_view *view, struct buffer *out)
{
    uint64_t *rank = NULL;
    const struct kv_entry *entry = kv_view_part(view, &rank);
    if (LIKELY(entry == NULL)) {
        return false;
    }
    uint64_t broken = seals_broken;
    bool has_written = write_more(entry, rank, out);
    if (UNLIKELY(seals_broken != broken)) {
        kv_view_spoil(view, kv_entry_key(entry));
    }
    if (!has_written) {
        kv_view_part_end(view);
    }
    return has_written;
}

bool snapshot_block_fill(struct kv_view *view, uint32_t budget_entries, size_t bytes_target,
                         struct buffer *out, uint32_t *out_entries)
{
    size_t before = out->size;
    for (uint32_t i = 0; i < budget_entries && out->size - before < bytes_target; i++) {
        if (UNLIKELY(write_part(view, out))) {
            *out_entries += 1;
            continue;
        }
        if (UNLIKELY(!kv_view_sweep(view) || !kv_view_is_ready(view))) {
            break;
        }
        const struct kv_entry *entry = kv_view_next(view);
        if (entry == NULL) {
            return false;
        }
        if (UNLIKELY(has_parts(entry))) {
            kv_view_part_begin(view, entry);
            bool has_any = write_part(view, out);
            ASSERT(has_any);
        } else {
            struct kv_scratch scratch;
            uint64_t broken = seals_broken;
            write_entry(entry, kv_entry_value(entry, &scratch), /* goes_on= */ false, out);
            if (UNLIKELY(seals_broken != broken)) {
                kv_view_spoil(view, kv_entry_key(entry));
            }
        }
        *out_entries += 1;
    }
    return true;
}

/* ── picked entries ──────────────────────────────────────────────────────────────────────────── */

struct snapshot_pick {
    struct kv_entry **entries; /* owned copies, which share what is large */
    uint32_t count, capacity;
    bool lacks_value;    /* a cold one could not be read */
    const struct kv *kv; /* while entries are added */
    uint32_t at;         /* the next to be written ... */
    uint64_t rank;       /* ... of a large collection, from this item on */
};

struct snapshot_pick *snapshot_pick_new(void)
{
    return mem_zalloc(sizeof(struct snapshot_pick));
}

void snapshot_pick_free(struct snapshot_pick *pick)
{
    for (uint32_t i = 0; pick != NULL && i < pick->count; i++) {
        kv_entry_free(pick->entries[i]);
    }
    if (pick != NULL) {
        mem_free(pick->entries);
        mem_free(pick);
    }
}

static void pick_entry(void *context, uint64_t hash, const struct kv_entry *entry)
{
    struct snapshot_pick *pick = context;
    (void)hash;
    ARRAY_RESERVE(pick->entries, pick->count, pick->capacity, 16);
    struct kv_entry *copy = pick->entries[pick->count] = kv_read_copy(pick->kv, entry);
    pick->count += copy != NULL;
    pick->lacks_value |= copy == NULL;
}

void snapshot_pick_add(struct snapshot_pick *pick, const struct kv *kv, uint64_t hash)
{
    uint64_t from = hash;
    pick->kv = kv;
    bool has_more = kv_range(kv, &from, hash, UINT32_MAX, pick_entry, pick);
    ASSERT(!has_more);
}

bool snapshot_pick_fill(struct snapshot_pick *pick, size_t bytes_target, struct buffer *out,
                        uint32_t *out_entries)
{
    size_t before = out->size;
    seals_broken += pick->lacks_value;
    while (pick->at < pick->count && out->size - before < bytes_target) {
        const struct kv_entry *entry = pick->entries[pick->at];
        if (!has_parts(entry)) {
            struct kv_scratch scratch;
            write_entry(entry, kv_entry_value(entry, &scratch), /* goes_on= */ false, out);
        } else if (!write_more(entry, &pick->rank, out)) {
            pick->rank = 0;
            pick->at += 1;
            continue;
        }
        pick->at += !has_parts(entry);
        *out_entries += 1;
    }
    return pick->at < pick->count;
}

/* ── loading ─────────────────────────────────────────────────────────────────────────────────── */

bool snapshot_block_load(struct kv *kv, struct slice body, uint32_t entries)
{
    const char *detail = NULL;
    uint64_t parts = 0;
    return snapshot_block_check_load(kv, body, entries, &parts, &detail) == SNAPSHOT_GOOD;
}

/* Puts a collection, or more of the one there is; false: it cannot be one. */
static bool load_items(struct kv *kv, const struct snapshot_entry *entry)
{
    uint64_t hash = kv_hash(kv, entry->key);
    enum kv_type type = (enum kv_type)entry->type;
    bool is_small = !entry->is_raw;
    bool is_long = !is_small && items_long_is_part(entry->value);
    if (is_long) {
        enum long_read read = items_long_read(kv_heap(kv), type, entry->value);
        if (read != LONG_WHOLE) {
            return read == LONG_MORE && entry->goes_on;
        }
    } else if (!value_is_good(type, !is_small, entry->value) || (is_small && entry->goes_on)) {
        return false;
    }
    if (is_small) {
        kv_put_packed(kv, entry->key, hash, type, entry->value, entry->expire_ms, entry->version);
        return true;
    }
    void (*put)(struct items_large *, struct slice) =
        is_long ? items_long_put : value_ops_of(type)->read_piece;
    if (!entry->goes_on) {
        struct items_large *large = items_large_new(type, kv_heap(kv));
        put(large, entry->value);
        kv_put_large(kv, entry->key, hash, large, entry->expire_ms, entry->version);
        return true;
    }
    const struct kv_entry *begun = kv_find(kv, entry->key, hash, /* now_ms= */ 0);
    if (begun == NULL || kv_entry_large(begun) == NULL || kv_entry_type(begun) != type ||
        kv_entry_version(begun) != entry->version) {
        return false;
    }
    put(kv_edit_begin(kv, entry->key, hash), entry->value);
    kv_edit_end(kv, entry->key, hash, entry->version);
    return true;
}

static void load_string(struct kv *kv, const struct snapshot_entry *entry)
{
    uint64_t hash = kv_hash(kv, entry->key);
    if (entry->is_raw) {
        kv_put_raw(kv, entry->key, hash, entry->value, entry->expire_ms, entry->version);
    } else {
        kv_put(kv, entry->key, hash, entry->value, entry->expire_ms, entry->version);
    }
}

/* False: it is no part of the string that there is. */
static bool load_text_part(struct kv *kv, const struct snapshot_entry *entry)
{
    uint64_t hash = kv_hash(kv, entry->key);
    const struct kv_entry *begun = kv_find(kv, entry->key, hash, /* now_ms= */ 0);
    if (begun == NULL || kv_entry_type(begun) != KV_STRING ||
        kv_entry_version(begun) != entry->version || entry->value.size < sizeof(uint32_t)) {
        return false;
    }
    size_t offset = load_u32(entry->value.data);
    struct slice part =
        slice_make(entry->value.data + sizeof(uint32_t), entry->value.size - sizeof(uint32_t));
    size_t end = offset + part.size;
    if (kv_entry_value_size(begun) == 0 && end > VALUE_BYTES_MAX && end <= ELEMENT_BYTES_MAX) {
        kv_put_blank(kv, entry->key, hash, end, kv_entry_expiry(begun), entry->version);
    }
    return kv_fill(kv, entry->key, hash, offset, part, entry->version);
}

enum snapshot_check snapshot_block_check_load(struct kv *kv, struct slice body, uint32_t entries,
                                              uint64_t *parts, const char **out_detail)
{
    const char *at = body.data;
    const char *end = body.data + body.size;
    for (uint32_t i = 0; i < entries; i++) {
        struct snapshot_entry entry;
        at = snapshot_entry_read(at, end, &entry);
        if (at == NULL) {
            *out_detail = "a block holds a malformed entry";
            return SNAPSHOT_DAMAGED;
        }
        if (entry.type >= KV_TYPES) {
            *out_detail = "holds a type of value that is not known";
            return SNAPSHOT_TOO_NEW;
        }
        if (entry.type == KV_STRING && !entry.goes_on) {
            load_string(kv, &entry);
        } else if (!(entry.type == KV_STRING ? load_text_part : load_items)(kv, &entry)) {
            *out_detail = "a block holds a malformed collection";
            return SNAPSHOT_DAMAGED;
        }
        *parts += entry.goes_on;
    }
    if (at != end) {
        *out_detail = "something follows a block's entries";
        return SNAPSHOT_DAMAGED;
    }
    return SNAPSHOT_GOOD;
}
