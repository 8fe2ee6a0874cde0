/*
 * relay_wire.c — see relay_wire.h.
 */
#include "pubsub/relay_wire.h"

#include "base/compiler.h"
#include "base/endian.h"
#include "base/varint.h"

enum { SIZE_BYTES = 4, HEAD_BYTES_MAX = SIZE_BYTES + 1 + 3 * VARINT_BYTES_MAX };

void relay_item_append_head(struct buffer *out, const struct relay_item *item)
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
}

void relay_item_append(struct buffer *out, const struct relay_item *item)
{
    relay_item_append_head(out, item);
    buffer_append_slice(out, item->bytes);
}

/* Returns true if the size and the type at the start of an encoded item are valid. */
static bool begins_well(const char *item)
{
    size_t size = load_u32(item);
    return size > 0 && size <= RELAY_LONG_BYTES_MAX && item[SIZE_BYTES] >= RELAY_SYNC &&
           item[SIZE_BYTES] <= RELAY_STALE;
}

size_t relay_item_head(struct slice stream, struct relay_item *out)
{
    if (stream.size <= SIZE_BYTES || !begins_well(stream.data)) {
        return 0;
    }
    size_t size = SIZE_BYTES + (size_t)load_u32(stream.data);
    const char *end = stream.data + (size < stream.size ? size : stream.size);
    const char *at = stream.data + SIZE_BYTES;
    *out = (struct relay_item){ .type = (enum relay_type)at[0] };
    at++;
    for (size_t i = 0; i < ARRAY_COUNT(out->numbers); i++) {
        at = varint_read_only(at, end, &out->numbers[i]);
    }
    if (at == NULL) {
        return 0;
    }
    size_t head = (size_t)(at - stream.data);
    out->bytes = slice_make(at, size - head);
    return head;
}

enum relay_read relay_item_next(struct slice *stream, struct relay_item *out)
{
    if (stream->size <= SIZE_BYTES) {
        return RELAY_READ_MORE;
    }
    if (!begins_well(stream->data)) {
        return RELAY_READ_MALFORMED;
    }
    size_t size = SIZE_BYTES + (size_t)load_u32(stream->data);
    if (size > stream->size) {
        return RELAY_READ_MORE;
    }
    if (relay_item_head(*stream, out) == 0) {
        return RELAY_READ_MALFORMED;
    }
    *stream = slice_make(stream->data + size, stream->size - size);
    return RELAY_READ_ITEM;
}
