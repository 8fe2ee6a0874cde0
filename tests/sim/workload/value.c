/*
 * value.c — parses, hashes and prints replies of RESP2 and RESP3.
 */
#include "workload/value.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"

enum { PRINTED_BYTES_MAX = 100 };

static bool is_aggregate(char type)
{
    return type != 0 && strchr("*~%>", type) != NULL;
}

/* Without an arena it only measures. */
static size_t parse(struct slice bytes, struct arena *arena, struct value *out)
{
    const char *end = bytes.size > 0 ? memmem(bytes.data, bytes.size, "\r\n", 2) : NULL;
    if (end == NULL) {
        return 0;
    }
    size_t size = (size_t)(end - bytes.data) + 2;
    struct value value = { .type = bytes.data[0], .text = slice_make(bytes.data + 1, size - 3) };
    int64_t number = 0;
    if (value.type == '$' || is_aggregate(value.type)) {
        bool is_number = text_to_i64(value.text, &number);
        ASSERT(is_number);
        value = (struct value){ .type = (char)(number < 0 ? '_' : value.type) };
    }
    if (value.type == '$') {
        value.text = slice_make(bytes.data + size, (size_t)number);
        size += value.text.size + 2;
    } else if (is_aggregate(value.type)) {
        value.count = (uint32_t)number * (value.type == '%' ? 2 : 1);
        value.items = arena != NULL ? arena_alloc(arena, value.count * sizeof(value)) : NULL;
    }
    for (uint32_t i = 0; i < value.count; i++) {
        struct value unused;
        size_t item_size = parse(slice_make(bytes.data + size, bytes.size - size), arena,
                                 arena != NULL ? &value.items[i] : &unused);
        if (item_size == 0) {
            return 0;
        }
        size += item_size;
    }
    if (arena != NULL && value.text.size > 0) {
        value.text.data =
            memcpy(arena_alloc(arena, value.text.size), value.text.data, value.text.size);
    }
    *out = value;
    return size <= bytes.size ? size : 0;
}

size_t value_parse(struct slice bytes, struct arena *arena, struct value *out)
{
    struct value unused;
    return parse(bytes, NULL, &unused) > 0 ? parse(bytes, arena, out) : 0;
}

static uint64_t hash_items(const struct value *items, uint32_t count, uint64_t hash)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t item = value_hash(&items[i]);
        hash = hash_bytes(&item, sizeof(item), hash);
    }
    return hash;
}

static uint64_t hash_head(const struct value *value)
{
    /* The largest integer, which XNACK FATAL stores, comes out of Lua's doubles as the smallest. */
    if (value_is(value, "9223372036854775807") || value_is(value, "-9223372036854775808")) {
        return (uint64_t)value->type;
    }
    return hash_bytes(value->text.size > 0 ? value->text.data : "", value->text.size,
                      (uint64_t)value->type);
}

uint64_t value_hash(const struct value *value)
{
    return hash_items(value->items, value->count, hash_head(value));
}

uint64_t value_hash_unordered(const struct value *value, uint32_t step)
{
    uint64_t sum = hash_head(value) + value->count;
    for (uint32_t i = 0; i + step <= value->count; i += step) {
        sum += hash_items(&value->items[i], step, 0);
    }
    return sum;
}

bool value_is(const struct value *value, const char *text)
{
    return slice_equal(value->text, slice_from(text));
}

bool value_is_error(const struct value *value, const char *word)
{
    return value->type == '-' &&
           memmem(value->text.data, value->text.size, word, strlen(word)) != NULL;
}

void text_print(struct slice text, struct buffer *out)
{
    for (size_t i = 0; i < text.size && i < PRINTED_BYTES_MAX; i++) {
        unsigned char byte = (unsigned char)text.data[i];
        buffer_printf(out, byte >= ' ' && byte <= '~' ? "%c" : "\\x%02x", byte);
        if (i >= 2 && text.data[i] == '.' && text.data[i - 1] == '.' && text.data[i - 2] == '.') {
            break; /* padding */
        }
    }
}

void value_print(const struct value *value, struct buffer *out)
{
    buffer_append_byte(out, (char)(value->type != 0 ? value->type : '?'));
    text_print(value->text, out);
    for (uint32_t i = 0; i < value->count; i++) {
        buffer_append_byte(out, i == 0 ? '[' : ' ');
        value_print(&value->items[i], out);
    }
    buffer_append_text(out, value->count > 0 ? "]" : "");
}
