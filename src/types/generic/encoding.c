/*
 * encoding.c — see encoding.h.
 */
#include "types/generic/encoding.h"

#include "base/assert.h"
#include "base/text.h"
#include "storage/values/items.h"

const char *type_name(enum kv_type type)
{
    switch (type) {
    case KV_STRING:
        return "string";
    case KV_LIST:
        return "list";
    case KV_SET:
        return "set";
    case KV_ZSET:
        return "zset";
    case KV_HASH:
        return "hash";
    case KV_STREAM:
        return "stream";
    }
    UNREACHABLE();
}

static const char *string_encoding(const struct kv_entry *entry)
{
    switch (kv_entry_encoding(entry)) {
    case KV_ENCODING_INT:
        return "int";
    case KV_ENCODING_EMBSTR:
        return "embstr";
    case KV_ENCODING_RAW:
        return "raw";
    }
    UNREACHABLE();
}

struct shape {
    uint64_t count, bytes;
    size_t longest;
    bool is_all_integers;
};

/* Of at most `max` items: more are too many in any case. */
static struct shape shape_of(const struct items *items, uint64_t max)
{
    struct shape shape = { .count = items_count(items), .is_all_integers = true };
    struct items_walk walk;
    struct item item;
    items_walk_begin(&walk, items, 0);
    for (uint64_t i = 0; shape.count <= max && items_next(&walk, &item); i++) {
        int64_t number = 0;
        size_t longer = item.member.size > item.value.size ? item.member.size : item.value.size;
        shape.longest = longer > shape.longest ? longer : shape.longest;
        shape.bytes += item.member.size;
        shape.is_all_integers = shape.is_all_integers && item.member.size < TEXT_I64_BYTES_MAX &&
                                text_to_i64(item.member, &number);
    }
    return shape;
}

static bool is_packed(const struct shape *shape, uint32_t entries_max, uint32_t bytes_max)
{
    return shape->count <= entries_max && shape->longest <= bytes_max;
}

/* One listpack, not several. */
static bool is_short_list(const struct items *items, int32_t size_max)
{
    const uint64_t bytes_max = UINT64_C(2048) << (size_max < 0 ? -size_max : 0);
    uint64_t count_max = size_max < 0 ? bytes_max : size_max == 0 ? 1 : (uint64_t)size_max;
    struct shape shape = shape_of(items, count_max);
    return shape.count <= count_max && (size_max >= 0 || shape.bytes <= bytes_max);
}

static const char *set_encoding(const struct items *items, const struct keyspace_encodings *limits)
{
    struct shape shape =
        shape_of(items, limits->intset_entries > limits->set_entries ? limits->intset_entries
                                                                     : limits->set_entries);
    if (shape.is_all_integers && shape.count <= limits->intset_entries) {
        return "intset";
    }
    return is_packed(&shape, limits->set_entries, limits->set_bytes) ? "listpack" : "hashtable";
}

const char *encoding_name(const struct keyspace *keyspace, const struct kv_entry *entry)
{
    const struct keyspace_encodings *limits = &keyspace->encodings;
    enum kv_type type = kv_entry_type(entry);
    struct items items;
    struct shape shape;
    if (type == KV_STRING) {
        return string_encoding(entry);
    }
    items_of(&items, entry);
    switch (type) {
    case KV_LIST:
        return is_short_list(&items, limits->list_size) ? "listpack" : "quicklist";
    case KV_SET:
        return set_encoding(&items, limits);
    case KV_ZSET:
        shape = shape_of(&items, limits->zset_entries);
        return is_packed(&shape, limits->zset_entries, limits->zset_bytes) ? "listpack"
                                                                           : "skiplist";
    case KV_HASH:
        shape = shape_of(&items, limits->hash_entries);
        return is_packed(&shape, limits->hash_entries, limits->hash_bytes) ? "listpack"
                                                                           : "hashtable";
    case KV_STREAM:
        return "stream";
    case KV_STRING:
        break;
    }
    UNREACHABLE();
}
