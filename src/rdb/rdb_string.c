/*
 * rdb_string.c — see rdb_string.h.
 */
#include "rdb/rdb_string.h"

#include "base/endian.h"
#include "base/text.h"

#include <lzf.h>

enum {
    /* The two high bits of a length's first byte say how it goes on. */
    LENGTH_6_BITS = 0x00,
    LENGTH_14_BITS = 0x40,
    LENGTH_32_BITS = 0x80, /* the whole byte: 4 bytes follow, big-endian */
    LENGTH_64_BITS = 0x81,
    ENCODED_INT8 = 0xc0,
    ENCODED_INT16 = 0xc1,
    ENCODED_INT32 = 0xc2,
    ENCODED_LZF = 0xc3,
    LZF_FACTOR_MAX = 88, /* three bytes repeat 264 at most */
};

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void put_big_endian(struct buffer *out, uint64_t value, unsigned bytes)
{
    while (bytes-- > 0) {
        buffer_append_byte(out, (char)(value >> 8 * bytes));
    }
}

void rdb_put_length(struct buffer *out, uint64_t length)
{
    if (length < 1 << 6) {
        buffer_append_byte(out, (char)length);
    } else if (length < 1 << 14) {
        put_big_endian(out, LENGTH_14_BITS << 8 | length, 2);
    } else {
        bool is_long = length > UINT32_MAX;
        buffer_append_byte(out, (char)(is_long ? LENGTH_64_BITS : LENGTH_32_BITS));
        put_big_endian(out, length, is_long ? 8 : 4);
    }
}

/* Integers of up to 32 bits are written as such; true when this was one. */
static bool put_integer(struct buffer *out, struct slice string)
{
    int64_t number = 0;
    if (!text_to_i64(string, &number) || number < INT32_MIN || number > INT32_MAX) {
        return false;
    }
    char bytes[4];
    store_u32(bytes, (uint32_t)(int32_t)number);
    if (number >= INT8_MIN && number <= INT8_MAX) {
        buffer_append_byte(out, (char)ENCODED_INT8);
        buffer_append(out, bytes, 1);
    } else if (number >= INT16_MIN && number <= INT16_MAX) {
        buffer_append_byte(out, (char)ENCODED_INT16);
        buffer_append(out, bytes, 2);
    } else {
        buffer_append_byte(out, (char)ENCODED_INT32);
        buffer_append(out, bytes, 4);
    }
    return true;
}

void rdb_put_string(struct buffer *out, struct slice string)
{
    if (!put_integer(out, string)) {
        rdb_put_length(out, string.size);
        buffer_append_slice(out, string);
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

bool rdb_take_integer(struct slice *rest, unsigned bytes, int64_t *out)
{
    struct slice taken;
    if (!rdb_take(rest, bytes, &taken)) {
        return false;
    }
    char wide[8] = { 0 };
    memcpy(wide + sizeof(wide) - bytes, taken.data, bytes);
    *out = (int64_t)load_u64(wide) >> 8 * (sizeof(wide) - bytes);
    return true;
}

static bool take_big_endian(struct slice *rest, unsigned count, uint64_t *out)
{
    struct slice bytes;
    if (!rdb_take(rest, count, &bytes)) {
        return false;
    }
    *out = 0;
    for (unsigned i = 0; i < count; i++) {
        *out = *out << 8 | (unsigned char)bytes.data[i];
    }
    return true;
}

/* A length (not one of the encodings) whose first byte has been taken. */
static bool take_length_after(struct slice *rest, unsigned first, uint64_t *out)
{
    if ((first & 0xc0) == LENGTH_6_BITS) {
        *out = first;
        return true;
    }
    if ((first & 0xc0) == LENGTH_14_BITS) {
        bool ok = take_big_endian(rest, 1, out);
        *out |= (uint64_t)(first & 0x3f) << 8;
        return ok;
    }
    if (first == LENGTH_32_BITS) {
        return take_big_endian(rest, 4, out);
    }
    return first == LENGTH_64_BITS && take_big_endian(rest, 8, out);
}

bool rdb_take_length(struct slice *rest, uint64_t *out)
{
    uint64_t first = 0;
    return take_big_endian(rest, 1, &first) && take_length_after(rest, (unsigned)first, out);
}

static bool take_lzf(struct rdb_reader *reader, struct buffer *room, struct slice *out)
{
    uint64_t compressed_size = 0;
    uint64_t size = 0;
    struct slice compressed;
    if (!rdb_take_length(&reader->rest, &compressed_size) ||
        !rdb_take_length(&reader->rest, &size) ||
        !rdb_take(&reader->rest, compressed_size, &compressed) ||
        size > compressed.size * LZF_FACTOR_MAX) {
        return false;
    }
    if (size > reader->bytes_left || size > UINT32_MAX || compressed.size > UINT32_MAX) {
        reader->is_too_large = true;
        return false;
    }
    room->size = 0;
    char *to = buffer_reserve(room, size + 1);
    *out = slice_make(to, size);
    if (size == 0) { /* is also what lzf_decompress says of all that is wrong */
        return compressed.size == 0;
    }
    return lzf_decompress(compressed.data, (unsigned)compressed.size, to, (unsigned)size) == size;
}

static bool take_number(struct rdb_reader *reader, unsigned bytes, struct buffer *room,
                        struct slice *out)
{
    int64_t value = 0;
    if (!rdb_take_integer(&reader->rest, bytes, &value)) {
        return false;
    }
    room->size = 0;
    char *to = buffer_reserve(room, TEXT_I64_BYTES_MAX);
    *out = slice_make(to, text_from_i64(value, to));
    return true;
}

bool rdb_take_string(struct rdb_reader *reader, struct buffer *room, struct slice *out)
{
    uint64_t first = 0;
    uint64_t size = 0;
    if (!take_big_endian(&reader->rest, 1, &first)) {
        return false;
    }
    switch (first) {
    case ENCODED_INT8:
        return take_number(reader, 1, room, out);
    case ENCODED_INT16:
        return take_number(reader, 2, room, out);
    case ENCODED_INT32:
        return take_number(reader, 4, room, out);
    case ENCODED_LZF:
        return take_lzf(reader, room, out);
    default:
        return take_length_after(&reader->rest, (unsigned)first, &size) &&
               rdb_take(&reader->rest, size, out);
    }
}

void rdb_texts_add(struct buffer *texts, struct slice text)
{
    rdb_put_length(texts, text.size);
    buffer_append_slice(texts, text);
}

bool rdb_texts_next(struct slice *rest, struct slice *out)
{
    uint64_t size = 0;
    return rdb_take_length(rest, &size) && rdb_take(rest, size, out);
}
