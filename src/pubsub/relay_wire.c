/*
 * relay_wire.c — see relay_wire.h.
 */
#include "pubsub/relay_wire.h"

#include "base/endian.h"
#include "base/limits.h"
#include "base/varint.h"

enum { SIZE_BYTES = 4, HEAD_BYTES_MAX = SIZE_BYTES + 1 + 3 * VARINT_BYTES_MAX };

void relay_item_append(struct buffer *out, const struct relay_item *item)
{
    char *begin = buffer_reserve(out, HEAD_BYTES_MAX);
    char *to = begin + SIZE_BYTES;
    *to++ = (char)item->type;
    for (size_t i = 0; i < ARRAY_COUNT(item->numbers); i++) {
        to = varint_write(to, item->numbers[i]);
    }
    size_t head = (size_t)(to - begin);
    store_u32(begin, (uint32_t)(head - SIZE_BYTES + item->bytes.size));
    out->size += head;
    buffer_append_slice(out, item->bytes);
}

enum relay_read relay_item_next(struct slice *stream, struct relay_item *out)
{
    if (stream->size <= SIZE_BYTES) {
        return RELAY_READ_MORE;
    }
    size_t size = load_u32(stream->data);
    const char *at = stream->data + SIZE_BYTES;
    if (size == 0 || size > RELAY_LONG_BYTES_MAX || *at < RELAY_SYNC || *at > RELAY_LED) {
        return RELAY_READ_MALFORMED;
    }
    if (size > stream->size - SIZE_BYTES) {
        return RELAY_READ_MORE;
    }
    const char *end = at + size;
    out->type = (enum relay_type)at[0];
    at++;
    for (size_t i = 0; i < ARRAY_COUNT(out->numbers); i++) {
        at = varint_read_only(at, end, &out->numbers[i]);
    }
    if (at == NULL) {
        return RELAY_READ_MALFORMED;
    }
    out->bytes = slice_make(at, (size_t)(end - at));
    *stream = slice_make(end, stream->size - SIZE_BYTES - size);
    return RELAY_READ_ITEM;
}
