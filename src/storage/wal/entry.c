/*
 * entry.c — encoding and decoding the fixed part of a log entry.
 *
 * Read next: entry.h (the layout), aof.h (where entries are kept).
 */
#include "storage/wal/entry.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/features.h"

static const uint64_t ENTRY_INDEX_LIMIT = UINT64_C(1) << 48;

enum { VERSION_SHIFT = 1 }; /* in the byte of the flags */

void entry_header_write(const struct entry *entry, char *to)
{
    ASSERT(entry->index > 0 && entry->index < ENTRY_INDEX_LIMIT);
    ASSERT(entry->kind <= ENTRY_END);
    ASSERT((entry->flags & ~ENTRY_HAS_ORIGIN) == 0);
    ASSERT((entry->flags & ENTRY_HAS_ORIGIN) == 0 || entry->origin_floor <= entry->origin_seq);
    ASSERT(entry->cluster_version <= VERSION_NEWEST);
    unsigned named = entry->cluster_version > VERSION_0_2 ? entry->cluster_version : 0;
    store_u64(to, entry->index);
    store_u64(to + 8, entry->term);
    store_u64(to + 16, entry->time_ms);
    to[24] = (char)entry->kind;
    to[25] = (char)(entry->flags | named << VERSION_SHIFT);
    store_u16(to + 26, entry->group);
    store_u32(to + 28, entry->seed);
    if ((entry->flags & ENTRY_HAS_ORIGIN) != 0) {
        store_u64(to + 32, entry->origin_node);
        store_u64(to + 40, entry->origin_boot);
        store_u64(to + 48, entry->origin_seq);
        store_u64(to + 56, entry->origin_floor);
    }
    if (entry->stamp != 0) {
        to[ENTRY_KIND_AT] = (char)(entry->kind | (unsigned)ENTRY_STAMPED);
        store_u64(to + entry_header_size(entry) - ENTRY_STAMP_BYTES, entry->stamp);
    }
}

bool entry_decode(struct slice bytes, struct entry *out_entry)
{
    if (bytes.size < ENTRY_HEADER_BYTES) {
        return false;
    }
    const char *from = bytes.data;
    enum entry_kind kind = entry_kind_of(from);
    uint8_t flags = (uint8_t)from[25] & ENTRY_HAS_ORIGIN;
    uint8_t named = (uint8_t)from[25] >> VERSION_SHIFT;
    uint64_t index = load_u64(from);
    if (kind > ENTRY_END || named > VERSION_NEWEST || (named != 0 && named <= VERSION_0_2)) {
        return false;
    }
    if (index == 0 || index >= ENTRY_INDEX_LIMIT) {
        return false;
    }
    struct entry entry = {
        .index = index,
        .term = load_u64(from + 8),
        .time_ms = load_u64(from + 16),
        .kind = kind,
        .flags = flags,
        .cluster_version = named != 0 ? named : VERSION_0_2,
        .group = load_u16(from + 26),
        .seed = load_u32(from + 28),
    };
    size_t header = entry_header_size(&entry);
    if (bytes.size < header) {
        return false;
    }
    if ((flags & ENTRY_HAS_ORIGIN) != 0) {
        entry.origin_node = load_u64(from + 32);
        entry.origin_boot = load_u64(from + 40);
        entry.origin_seq = load_u64(from + 48);
        entry.origin_floor = load_u64(from + 56);
        if (entry.origin_floor > entry.origin_seq) {
            return false;
        }
    }
    if ((from[ENTRY_KIND_AT] & ENTRY_STAMPED) != 0) {
        entry.stamp = bytes.size - header >= ENTRY_STAMP_BYTES ? load_u64(from + header) : 0;
        header += ENTRY_STAMP_BYTES;
        if (entry.stamp == 0 || !feature_is_on(entry.cluster_version, FEATURE_STAMPS)) {
            return false;
        }
    }
    entry.body = slice_make(from + header, bytes.size - header);
    *out_entry = entry;
    return true;
}

bool entry_next_part(struct slice *left, struct slice *out_bytes)
{
    if (left->size < ENTRY_PART_HEAD_BYTES ||
        load_u32(left->data) > left->size - ENTRY_PART_HEAD_BYTES) {
        return false;
    }
    *out_bytes = slice_make(left->data + ENTRY_PART_HEAD_BYTES, load_u32(left->data));
    *left = slice_make(out_bytes->data + out_bytes->size,
                       left->size - ENTRY_PART_HEAD_BYTES - out_bytes->size);
    return true;
}
