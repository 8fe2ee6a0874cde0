/*
 * rdb_value.c — see rdb_value.h.
 */
#include "rdb/rdb_value.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/limits.h"
#include "rdb/rdb_packed.h"
#include "rdb/rdb_stream.h"
#include "storage/values/items_bulk.h"

#include <math.h>

/* How the items of a value follow each other. */
enum layout {
    LAYOUT_UNKNOWN,
    LAYOUT_TEXT,      /* a string */
    LAYOUT_PLAIN,     /* a count, and each by itself */
    LAYOUT_PLAIN_F64, /* the same, and scores are no text */
    LAYOUT_PACKED,    /* all in one string */
    LAYOUT_NODES,     /* a count, and as many packed strings */
    LAYOUT_NODES_2,   /* the same, and each says whether it is one, or a large element */
    LAYOUT_STREAM,    /* rdb_stream.h */
    /* Hashes whose fields expire: */
    LAYOUT_FIELDS,        /* the first expiry, a count; before each field its own, less that */
    LAYOUT_FIELDS_PACKED, /* the first expiry, and all in one string, each with its own behind it */
    LAYOUT_FIELDS_VALKEY, /* a count, and each field with its expiry behind it, or -1 */
};

struct form {
    enum layout layout;
    enum kv_type type;
    enum rdb_packing packing;
    enum rdb_stream_form stream;
};

/* By the first byte of a value. */
static const struct form forms[] = {
    [0] = { LAYOUT_TEXT, KV_STRING, 0, 0 },
    [1] = { LAYOUT_PLAIN, KV_LIST, 0, 0 },
    [2] = { LAYOUT_PLAIN, KV_SET, 0, 0 },
    [3] = { LAYOUT_PLAIN, KV_ZSET, 0, 0 },
    [4] = { LAYOUT_PLAIN, KV_HASH, 0, 0 },
    [5] = { LAYOUT_PLAIN_F64, KV_ZSET, 0, 0 },
    [9] = { LAYOUT_PACKED, KV_HASH, RDB_ZIPMAP, 0 },
    [10] = { LAYOUT_PACKED, KV_LIST, RDB_ZIPLIST, 0 },
    [11] = { LAYOUT_PACKED, KV_SET, RDB_INTSET, 0 },
    [12] = { LAYOUT_PACKED, KV_ZSET, RDB_ZIPLIST, 0 },
    [13] = { LAYOUT_PACKED, KV_HASH, RDB_ZIPLIST, 0 },
    [14] = { LAYOUT_NODES, KV_LIST, RDB_ZIPLIST, 0 },
    [15] = { LAYOUT_STREAM, KV_STREAM, 0, RDB_STREAM_5_0 },
    [16] = { LAYOUT_PACKED, KV_HASH, RDB_LISTPACK, 0 },
    [17] = { LAYOUT_PACKED, KV_ZSET, RDB_LISTPACK, 0 },
    [18] = { LAYOUT_NODES_2, KV_LIST, RDB_LISTPACK, 0 },
    [19] = { LAYOUT_STREAM, KV_STREAM, 0, RDB_STREAM_7_0 },
    [20] = { LAYOUT_PACKED, KV_SET, RDB_LISTPACK, 0 },
    [21] = { LAYOUT_STREAM, KV_STREAM, 0, RDB_STREAM_7_2 },
    [22] = { LAYOUT_FIELDS_VALKEY, KV_HASH, 0, 0 },
    [24] = { LAYOUT_FIELDS, KV_HASH, 0, 0 },
    [25] = { LAYOUT_FIELDS_PACKED, KV_HASH, RDB_LISTPACK, 0 },
    [26] = { LAYOUT_STREAM, KV_STREAM, 0, RDB_STREAM_8_6 },
    [27] = { LAYOUT_STREAM, KV_STREAM, 0, RDB_STREAM_8_8 },
};

/* What we write. */
static const char plain_forms[] = {
    [KV_STRING] = 0, [KV_LIST] = 1, [KV_SET] = 2, [KV_ZSET] = 3, [KV_HASH] = 4, [KV_STREAM] = 19
};

enum { STREAM_5_0_FORM = 15, FIELDS_VALKEY_FORM = 22, FIELDS_FORM = 24 };

/* The first byte of a score that is text is its size, or one of these. */
enum { SCORE_NAN = 253, SCORE_INFINITE = 254, SCORE_MINUS_INFINITE = 255 };

enum { QUICKLIST_PLAIN = 1, QUICKLIST_PACKED = 2 }; /* what a node of LAYOUT_NODES_2 is */

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

bool rdb_form_is_module(unsigned char number)
{
    enum { MODULE_OLD = 6, MODULE = 7 };
    return number == MODULE_OLD || number == MODULE;
}

const char *rdb_form_lack(unsigned char number)
{
    enum { ARRAY = 28 };
    return rdb_form_is_module(number) || number == RDB_KEY_METADATA ? "modules are not supported"
           : number == ARRAY                                        ? "arrays are not supported"
                                                                    : NULL;
}

enum rdb_result rdb_take_form(struct rdb_reader *reader, struct rdb_form *out)
{
    struct slice byte;
    if (!rdb_take(&reader->rest, 1, &byte)) {
        return RDB_MALFORMED;
    }
    out->number = (unsigned char)byte.data[0];
    if (rdb_form_lack(out->number) != NULL) {
        return RDB_UNSUPPORTED;
    }
    if (out->number >= ARRAY_COUNT(forms)) {
        return RDB_MALFORMED;
    }
    const struct form *form = &forms[out->number];
    out->type = form->type;
    bool is_too_new = reader->is_0_2 && form->stream >= RDB_STREAM_8_6;
    return form->layout == LAYOUT_UNKNOWN || is_too_new ? RDB_MALFORMED : RDB_OK;
}

static enum rdb_result result_of(const struct rdb_reader *reader, bool is_read)
{
    return is_read ? RDB_OK : reader->is_too_large ? RDB_TOO_LARGE : RDB_MALFORMED;
}

enum rdb_result rdb_take_text(struct rdb_reader *reader, struct buffer *room, struct slice *out)
{
    bool is_read = rdb_take_string(reader, room, out);
    return is_read && out->size > STRING_BYTES_MAX ? RDB_TOO_LARGE : result_of(reader, is_read);
}

/* A collection that is being read. */
struct reading {
    struct rdb_reader *reader;
    const struct form *form;
    struct items *items;    /* or NULL */
    rdb_visit_fn *visit;    /* or NULL */
    void *context;          /* of it */
    struct items_bulk bulk; /* for `items`, once they are many */
    uint64_t count;
    uint64_t first_ms;           /* when the first field of a hash expires */
    struct buffer first, second; /* room for strings */
};

static bool add_item(struct reading *reading, const struct item *item)
{
    struct rdb_reader *reader = reading->reader;
    struct items *items = reading->items;
    uint64_t size = item->member.size + item->value.size;
    if (size > (reader->is_0_3 ? VALUE_BYTES_MAX : ELEMENT_BYTES_MAX) ||
        item->member.size > STRING_BYTES_MAX || item->value.size > STRING_BYTES_MAX ||
        size + RDB_ITEM_BYTES > reader->bytes_left) {
        reader->is_too_large = true;
        return false;
    }
    reader->bytes_left -= size + RDB_ITEM_BYTES;
    reading->count += 1;
    if (reading->visit != NULL) {
        reading->visit(reading->context, item);
    }
    if (items == NULL) {
        return true;
    }
    if (items->large != NULL && reading->form->layout < LAYOUT_FIELDS) {
        items_bulk_add(&reading->bulk, items->large, item);
    } else if (reading->form->type == KV_LIST) {
        items_insert(items, items_count(items), item->member);
    } else if (reading->form->type == KV_ZSET) {
        (void)items_set_score(items, item->member, item->score);
    } else {
        (void)items_set(items, item->member, item->value);
        if (item->expire_ms != KV_NO_EXPIRY) {
            items_set_expiry(items, item->member, item->expire_ms);
        }
    }
    return true;
}

/* There is one zero. */
static bool score_from_text(struct slice text, double *out)
{
    bool is_number = text_to_double(text, out);
    *out += 0.0;
    return is_number;
}

static bool take_score_text(struct slice *rest, double *out)
{
    struct slice size;
    struct slice text;
    if (!rdb_take(rest, 1, &size)) {
        return false;
    }
    switch ((unsigned char)size.data[0]) {
    case SCORE_NAN:
        return false;
    case SCORE_INFINITE:
        *out = INFINITY;
        return true;
    case SCORE_MINUS_INFINITE:
        *out = -INFINITY;
        return true;
    default:
        return rdb_take(rest, (unsigned char)size.data[0], &text) && score_from_text(text, out);
    }
}

static bool take_score(struct slice *rest, double *out)
{
    struct slice bytes;
    if (!rdb_take(rest, sizeof(*out), &bytes)) {
        return false;
    }
    memcpy(out, bytes.data, sizeof(*out));
    *out += 0.0;
    return !isnan(*out);
}

/* Of a field; behind_ms: one more than the time from the first expiry on, 0: it has none. */
static bool take_expiry(struct reading *reading, uint64_t behind_ms, uint64_t *out_ms)
{
    int64_t expire_ms = -1;
    *out_ms = behind_ms == 0 ? KV_NO_EXPIRY : reading->first_ms + behind_ms - 1;
    if (reading->form->layout == LAYOUT_FIELDS_VALKEY) {
        if (!rdb_take_integer(&reading->reader->rest, sizeof(expire_ms), &expire_ms)) {
            return false;
        }
        *out_ms = expire_ms < 0 ? KV_NO_EXPIRY : (uint64_t)expire_ms;
    }
    return *out_ms <= EXPIRE_MS_MAX && behind_ms <= EXPIRE_MS_MAX;
}

static bool take_item(struct reading *reading, struct item *out)
{
    struct rdb_reader *reader = reading->reader;
    uint64_t behind_ms = 0;
    if (reading->form->layout == LAYOUT_FIELDS && !rdb_take_length(&reader->rest, &behind_ms)) {
        return false;
    }
    if (!rdb_take_string(reader, &reading->first, &out->member)) {
        return false;
    }
    if (reading->form->type == KV_HASH) {
        return rdb_take_string(reader, &reading->second, &out->value) &&
               take_expiry(reading, behind_ms, &out->expire_ms);
    }
    if (reading->form->type == KV_ZSET) {
        return reading->form->layout == LAYOUT_PLAIN_F64
                   ? take_score(&reader->rest, &out->score)
                   : take_score_text(&reader->rest, &out->score);
    }
    return true;
}

static bool take_plain(struct reading *reading)
{
    uint64_t count = 0;
    if (!rdb_take_length(&reading->reader->rest, &count)) {
        return false;
    }
    for (; count > 0; count--) {
        struct item item = { .value = { "", 0 } };
        if (!take_item(reading, &item) || !add_item(reading, &item)) {
            return false;
        }
    }
    return true;
}

static bool unpack(struct reading *reading, struct slice bytes)
{
    struct rdb_packed packed;
    char numbers[2][TEXT_I64_BYTES_MAX];
    char number[TEXT_I64_BYTES_MAX];
    struct slice expiry;
    struct item item = { .value = { "", 0 } };
    if (!rdb_packed_begin(&packed, reading->form->packing, bytes)) {
        return false;
    }
    packed.is_0_2 = reading->reader->is_0_2;
    while (rdb_packed_next(&packed, numbers[0], &item.member)) {
        struct slice score;
        if (reading->form->type == KV_HASH && !rdb_packed_next(&packed, numbers[1], &item.value)) {
            return false;
        }
        if (reading->form->layout == LAYOUT_FIELDS_PACKED &&
            (!rdb_packed_next(&packed, number, &expiry) || !text_to_u64(expiry, &item.expire_ms) ||
             item.expire_ms > EXPIRE_MS_MAX)) {
            return false;
        }
        if (reading->form->type == KV_ZSET && (!rdb_packed_next(&packed, numbers[1], &score) ||
                                               !score_from_text(score, &item.score))) {
            return false;
        }
        if (!add_item(reading, &item)) {
            return false;
        }
    }
    return rdb_packed_is_over(&packed);
}

static bool take_packed(struct reading *reading)
{
    struct slice bytes;
    return rdb_take_string(reading->reader, &reading->first, &bytes) && unpack(reading, bytes);
}

static bool take_node(struct reading *reading)
{
    uint64_t kind = QUICKLIST_PACKED;
    struct item item = { .value = { "", 0 } };
    if (reading->form->layout == LAYOUT_NODES_2 &&
        !rdb_take_length(&reading->reader->rest, &kind)) {
        return false;
    }
    if (kind == QUICKLIST_PACKED) {
        return take_packed(reading);
    }
    return kind == QUICKLIST_PLAIN && take_item(reading, &item) && add_item(reading, &item);
}

static bool take_nodes(struct reading *reading)
{
    uint64_t nodes = 0;
    bool is_good = rdb_take_length(&reading->reader->rest, &nodes);
    for (; is_good && nodes > 0; nodes--) {
        is_good = take_node(reading);
    }
    return is_good;
}

static bool take_first_expiry(struct reading *reading)
{
    int64_t first_ms = 0;
    if (!rdb_take_integer(&reading->reader->rest, sizeof(first_ms), &first_ms)) {
        return false;
    }
    reading->first_ms = (uint64_t)first_ms;
    return reading->first_ms <= EXPIRE_MS_MAX;
}

static bool take_collection(struct reading *reading)
{
    switch (reading->form->layout) {
    case LAYOUT_FIELDS:
        return take_first_expiry(reading) && take_plain(reading);
    case LAYOUT_FIELDS_PACKED:
        return take_first_expiry(reading) && take_packed(reading);
    case LAYOUT_PLAIN:
    case LAYOUT_PLAIN_F64:
    case LAYOUT_FIELDS_VALKEY:
        return take_plain(reading);
    case LAYOUT_PACKED:
        return take_packed(reading);
    case LAYOUT_NODES:
    case LAYOUT_NODES_2:
        return take_nodes(reading);
    case LAYOUT_UNKNOWN:
    case LAYOUT_TEXT:
    case LAYOUT_STREAM:
        break;
    }
    UNREACHABLE();
}

/* Whether the parts of a stream fit together shows only when they are put there. */
static bool check_stream(struct rdb_reader *reader, unsigned char number)
{
    uint64_t memory_bytes = 0;
    struct tree_heap heap = { .memory_bytes = &memory_bytes };
    struct items_large *stream = stream_new(&heap);
    bool is_good = rdb_take_stream(reader, forms[number].stream, stream);
    items_large_unref(stream);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    return is_good;
}

static enum rdb_result read_items(struct reading *reading)
{
    bool is_read = take_collection(reading) && reading->count > 0;
    items_bulk_end(&reading->bulk);
    buffer_free(&reading->first);
    buffer_free(&reading->second);
    return result_of(reading->reader, is_read);
}

enum rdb_result rdb_take_items(struct rdb_reader *reader, struct rdb_form form, struct items *items)
{
    struct reading reading = { .reader = reader, .form = &forms[form.number], .items = items };
    ASSERT(items == NULL || (items->type == form.type && items_count(items) == 0));
    if (form.type == KV_STREAM) {
        if (items == NULL) {
            return result_of(reader, check_stream(reader, form.number));
        }
        items->large = stream_new(items->heap);
        return result_of(reader, rdb_take_stream(reader, reading.form->stream, items->large));
    }
    return read_items(&reading);
}

enum rdb_result rdb_visit_items(struct rdb_reader *reader, struct rdb_form form,
                                rdb_visit_fn *visit, void *context)
{
    struct reading reading = {
        .reader = reader,
        .form = &forms[form.number],
        .visit = visit,
        .context = context,
    };
    return read_items(&reading);
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void rdb_put_text_head(struct buffer *out, size_t size)
{
    buffer_append_byte(out, plain_forms[KV_STRING]);
    rdb_put_length(out, size);
}

void rdb_put_text(struct buffer *out, struct slice text)
{
    buffer_append_byte(out, plain_forms[KV_STRING]);
    rdb_put_string(out, text);
}

/* The shortest text that reads back to the same score. */
static void put_score(struct buffer *out, double score)
{
    if (isinf(score)) {
        buffer_append_byte(out, (char)(score > 0 ? SCORE_INFINITE : SCORE_MINUS_INFINITE));
        return;
    }
    char text[TEXT_DOUBLE_BYTES_MAX];
    size_t size = text_from_double(score, text);
    buffer_append_byte(out, (char)size);
    buffer_append(out, text, size);
}

void rdb_put_form(struct buffer *out, enum kv_type type)
{
    buffer_append_byte(out, plain_forms[type]);
}

void rdb_put_expiring_form(struct buffer *out)
{
    buffer_append_byte(out, FIELDS_FORM);
}

/* The form in which the expiries of its fields are written. */
static enum rdb_fields_form fields_form(const struct items *items,
                                        const struct rdb_dialect *dialect)
{
    return items_first_expiry(items) != KV_NO_EXPIRY ? dialect->fields : RDB_FIELDS_NONE;
}

static void put_count(struct buffer *out, const struct items *items,
                      const struct rdb_dialect *dialect)
{
    if (fields_form(items, dialect) == RDB_FIELDS_REDIS) {
        uint64_t first_ms = items_first_expiry(items);
        buffer_append(out, &first_ms, sizeof(first_ms));
    }
    rdb_put_length(out,
                   items->type == KV_STREAM ? rdb_stream_nodes(items->large) : items_count(items));
}

static uint64_t put_part(struct buffer *out, const struct items *items, uint64_t rank, size_t bytes,
                         const struct rdb_dialect *dialect)
{
    struct items_walk walk;
    struct item item;
    if (items->type == KV_STREAM) {
        return rdb_put_stream(out, items->large, rank, bytes, dialect);
    }
    size_t before = out->size;
    uint64_t first_ms = items_first_expiry(items);
    enum rdb_fields_form fields = fields_form(items, dialect);
    items_walk_begin(&walk, items, rank);
    while (out->size - before < bytes && items_next(&walk, &item)) {
        if (fields == RDB_FIELDS_REDIS) {
            bool expires = item.expire_ms != KV_NO_EXPIRY;
            rdb_put_length(out, expires ? item.expire_ms - first_ms + 1 : 0);
        }
        rdb_put_string(out, item.member);
        if (items->type == KV_HASH) {
            rdb_put_string(out, item.value);
        } else if (items->type == KV_ZSET) {
            put_score(out, item.score);
        }
        if (fields == RDB_FIELDS_VALKEY) {
            uint64_t expire_ms = item.expire_ms != KV_NO_EXPIRY ? item.expire_ms : UINT64_MAX;
            buffer_append(out, &expire_ms, sizeof(expire_ms));
        }
        rank += 1;
    }
    return rank;
}

void rdb_put_count(struct buffer *out, const struct items *items)
{
    put_count(out, items, &rdb_own_dialect);
}

uint64_t rdb_put_part(struct buffer *out, const struct items *items, uint64_t rank, size_t bytes)
{
    return put_part(out, items, rank, bytes, &rdb_own_dialect);
}

void rdb_put_items_for(struct buffer *out, const struct items *items,
                       const struct rdb_dialect *dialect)
{
    enum rdb_fields_form fields = fields_form(items, dialect);
    ASSERT(items->type != KV_STREAM || dialect->streams != RDB_STREAM_NONE);
    if (fields != RDB_FIELDS_NONE) {
        buffer_append_byte(out, fields == RDB_FIELDS_REDIS ? FIELDS_FORM : FIELDS_VALKEY_FORM);
    } else if (items->type == KV_STREAM && dialect->streams == RDB_STREAM_5_0) {
        buffer_append_byte(out, STREAM_5_0_FORM);
    } else {
        rdb_put_form(out, items->type);
    }
    put_count(out, items, dialect);
    (void)put_part(out, items, 0, SIZE_MAX, dialect);
}

void rdb_put_items(struct buffer *out, const struct items *items)
{
    rdb_put_items_for(out, items, &rdb_own_dialect);
}
