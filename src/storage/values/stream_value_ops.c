/*
 * stream_value_ops.c — the storage operations (value_ops) for streams, which validate their rows
 * (stream_row_format.h).
 */
#include "base/endian.h"
#include "base/varint.h"
#include "storage/values/btree_backed_type_helpers.h"
#include "storage/values/stream_row_format.h"

/* Returns whether the bytes are exactly `count` length-prefixed strings. */
static bool are_slices(const char *from, const char *end, uint64_t count)
{
    struct slice slice;
    for (uint64_t i = 0; from != NULL && i < count; i++) {
        from = varint_read_sized(from, end, &slice);
    }
    return from == end;
}

static bool are_counted(const char *from, const char *end, unsigned each)
{
    uint64_t count = 0;
    from = varint_read_only(from, end, &count);
    return from != NULL && count > 0 && count <= (uint64_t)(end - from) &&
           are_slices(from, end, count * each);
}

static bool are_numbers(struct slice key, uint32_t count)
{
    uint64_t number = 0;
    const char *at = key.data;
    const char *end = at + key.size;
    for (uint32_t i = 0; at != NULL && i < count; i++) {
        at = stream_number_read(at, end, &number);
    }
    return at == end;
}

/* Returns whether a row is a well-formed stream entry.  An entry that uses shared field names may
 * have any number of values. */
static bool is_entry_row(const struct tree_item *item)
{
    const char *at = item->value.data;
    const char *end = at + item->value.size;
    if (at == end || !are_numbers(item->key, 1) || (unsigned char)*at > STREAM_NAMES_MAX) {
        return false;
    }
    bool has_names = *at++ == 0;
    if (has_names) {
        return are_counted(at, end, 2);
    }
    struct slice value;
    while (at != NULL && at < end) {
        at = varint_read_sized(at, end, &value);
    }
    return at == end;
}

/* Returns whether this is a valid internal id for a stream's consumer group or consumer. */
static bool is_number(uint64_t number)
{
    return number > 0 && number <= STREAM_NUMBER_MAX;
}

static bool is_named(struct slice value, size_t size)
{
    return value.size == size && is_number(load_u64(value.data));
}

static bool is_pending(struct slice value)
{
    uint64_t number = 0;
    const char *end = value.data + value.size;
    const char *at = varint_read_only(value.data, end, &number);
    bool has_owner = is_number(number);
    at = varint_read_only(at, end, &number);
    return has_owner && varint_read_only(at, end, &number) == end;
}

static bool is_names(const struct tree_item *item)
{
    const char *at = item->value.data;
    unsigned slot = item->key.size == 1 ? (unsigned char)item->key.data[0] : 0;
    return slot > 0 && slot <= STREAM_NAMES_MAX && item->value.size > 8 &&
           are_counted(at + 8, at + item->value.size, 1);
}

/* Returns whether the tree item's key is a stream entry id, and the time bits of its sort key match
 * that id. */
static bool is_timed(const struct tree_item *item)
{
    struct stream_id id = { 0 };
    const char *end = item->key.data + item->key.size;
    return stream_id_read(item->key.data, end, &id) == end &&
           (item->order & STREAM_TIME_MAX) == stream_time_order(id);
}

static bool is_idmp_row(const struct tree_item *item)
{
    switch (item->order & STREAM_TIME_MAX) {
    case IDMP_SETTINGS:
        return item->key.size == 0 && item->value.size == STREAM_IDMP_BYTES;
    case IDMP_BY_NAME:
        return item->value.size == sizeof(struct stream_id);
    case IDMP_BY_PRODUCER:
        return true;
    case IDMP_BY_TIME:
    case IDMP_NEWEST:
        return are_numbers(item->key, 2);
    default:
        return false;
    }
}

static bool is_delivery_row(const struct tree_item *item)
{
    bool is_mark = item->key.size == 0 && (item->order & STREAM_TIME_MAX) == 0;
    return item->value.size == 0 && (is_mark || are_numbers(item->key, 3));
}

static bool is_other_row(const struct tree_item *item)
{
    uint64_t number = item->order >> STREAM_OWNER_SHIFT;
    bool is_stream = item->order < stream_order(1, 0);
    bool is_untimed = (item->order & STREAM_TIME_MAX) == 0;
    switch ((enum stream_table)(item->order >> STREAM_TABLE_SHIFT & 7)) {
    case STREAM_HEAD:
        return item->order == 0 && item->key.size == 0 && item->value.size == STREAM_HEAD_BYTES;
    case STREAM_NAMES:
        return is_stream && is_untimed && is_names(item);
    case STREAM_GROUPS:
        return is_stream && is_untimed && is_named(item->value, STREAM_GROUP_BYTES);
    case STREAM_CONSUMERS:
        return is_number(number) && is_untimed && is_named(item->value, STREAM_CONSUMER_BYTES);
    case STREAM_NUMBERS:
        return is_number(number) && is_untimed && are_numbers(item->key, 1);
    case STREAM_PENDING:
        return is_number(number) && is_timed(item) && is_pending(item->value);
    case STREAM_OWNED:
        return is_number(number) && is_timed(item) && item->value.size == 0;
    case STREAM_INDEXES:
        return is_stream ? is_idmp_row(item) : is_number(number) && is_delivery_row(item);
    }
    return false;
}

static bool check_row(bool is_entry, const struct tree_item *row)
{
    return (is_entry ? is_entry_row : is_other_row)(row);
}

const struct value_ops stream_value_ops = { ROWS_VALUE_OPS(check_row), .has_quiet_edits = true };
