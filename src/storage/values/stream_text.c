/*
 * stream_text.c — see stream_text.h.
 */
#include "storage/values/stream_text.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/varint.h"
#include "storage/values/packed.h"
#include "storage/values/stream_rows.h"

enum part { PART_ENTRIES, PART_OTHERS, PARTS };

struct row {
    enum part part;
    struct tree_item item;
};

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static char *write_slice(char *to, struct slice slice)
{
    to = varint_write(to, slice.size);
    if (slice.size > 0) {
        memcpy(to, slice.data, slice.size);
    }
    return to + slice.size;
}

static void write_row(struct buffer *out, const struct row *row)
{
    const struct tree_item *item = &row->item;
    char *from = buffer_reserve(out, 1 + 3 * VARINT_BYTES_MAX + item->key.size + item->value.size);
    char *to = from;
    *to++ = (char)row->part;
    to = varint_write(to, item->order);
    to = write_slice(write_slice(to, item->key), item->value);
    out->size += (size_t)(to - from);
}

uint32_t stream_write(const struct items_large *stream, uint64_t rank, size_t bytes_target,
                      struct buffer *out)
{
    uint64_t others = tree_count(&stream->members);
    struct row row = { .part = rank < others ? PART_OTHERS : PART_ENTRIES };
    struct tree_walk walk;
    uint32_t count = 0;
    size_t start = out->size;
    if (row.part == PART_OTHERS) {
        tree_walk_begin(&walk, &stream->members, rank);
    } else {
        tree_walk_begin(&walk, &stream->ranked, rank - others);
    }
    walk.is_lazy = true;
    while (count < ITEMS_SMALL_MAX && out->size - start < bytes_target &&
           tree_next(&walk, &row.item) && (count == 0 || !tree_item_has_long_text(&row.item))) {
        tree_item_check(&row.item);
        if (count == 0) {
            buffer_append_byte(out, 0);
        }
        write_row(out, &row);
        out->data[start] = (char)++count;
    }
    return count;
}

/* ── checking and reading ────────────────────────────────────────────────────────────────────── */

static const char *read_slice(const char *from, const char *end, struct slice *out)
{
    uint64_t size = 0;
    from = varint_read_only(from, end, &size);
    if (from == NULL || size > (size_t)(end - from)) {
        return NULL;
    }
    *out = slice_make(from, size);
    return from + size;
}

/* The byte after it, or NULL. */
static const char *read_row(const char *from, const char *end, struct row *out)
{
    if (from == end || (unsigned char)*from >= PARTS) {
        return NULL;
    }
    out->part = (enum part) * from++;
    from = varint_read_only(from, end, &out->item.order);
    from = read_slice(from, end, &out->item.key);
    return from == NULL ? NULL : read_slice(from, end, &out->item.value);
}

/* So many names or values, and nothing behind them. */
static bool are_slices(const char *from, const char *end, uint64_t count)
{
    struct slice slice;
    for (uint64_t i = 0; from != NULL && i < count; i++) {
        from = read_slice(from, end, &slice);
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
    for (uint32_t i = 0; at != NULL && i < count; i++) {
        at = stream_number_read(at, key.data + key.size, &number);
    }
    return at == key.data + key.size;
}

/* An entry that shares its names may have any number of values. */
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
        at = read_slice(at, end, &value);
    }
    return at == end;
}

/* Of a group or a consumer. */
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

/* What is ordered by the time of its id. */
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

bool stream_row_is_good(bool is_entry, const struct tree_item *row)
{
    return (is_entry ? is_entry_row : is_other_row)(row);
}

bool stream_text_is_good(struct slice text)
{
    uint32_t count = packed_count(text);
    if (count == 0 || count > ITEMS_SMALL_MAX) {
        return false;
    }
    const char *at = text.data + 1;
    const char *end = text.data + text.size;
    for (uint32_t i = 0; i < count; i++) {
        struct row row;
        at = read_row(at, end, &row);
        if (at == NULL || !stream_row_is_good(row.part == PART_ENTRIES, &row.item)) {
            return false;
        }
    }
    return at == end;
}

void stream_read(struct items_large *stream, struct slice text)
{
    const char *at = text.data + 1;
    for (uint32_t i = 0; i < packed_count(text); i++) {
        struct row row;
        at = read_row(at, text.data + text.size, &row);
        ASSERT(at != NULL); /* checked before */
        (void)tree_put(stream->heap, row.part == PART_ENTRIES ? &stream->ranked : &stream->members,
                       &row.item);
    }
}
