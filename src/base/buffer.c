/*
 * buffer.c — growing, printing into and consuming from a buffer.
 */
#include "base/buffer.h"

#include "base/assert.h"
#include "base/mem.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>

enum { BUFFER_FIRST_BYTES = 64 };

void buffer_free(struct buffer *buffer)
{
    mem_free(buffer->data);
    *buffer = (struct buffer){ 0 };
}

void buffer_grow(struct buffer *buffer, size_t more)
{
    size_t needed = 0;
    bool overflow = ckd_add(&needed, buffer->size, more);
    ASSERT(!overflow);
    size_t capacity = buffer->capacity == 0 ? BUFFER_FIRST_BYTES : buffer->capacity;
    while (capacity < needed) {
        overflow = ckd_mul(&capacity, capacity, (size_t)2);
        ASSERT(!overflow);
    }
    buffer->data = mem_realloc(buffer->data, capacity);
    buffer->capacity = capacity;
}

void buffer_append_text(struct buffer *buffer, const char *text)
{
    buffer_append(buffer, text, strlen(text));
}

void buffer_printf(struct buffer *buffer, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    va_list again;
    va_copy(again, args);
    char *to = buffer_reserve(buffer, 1);
    size_t room = buffer->capacity - buffer->size;
    int size = vsnprintf(to, room, format, args);
    va_end(args);
    ASSERT(size >= 0);
    if ((size_t)size >= room) {
        (void)vsnprintf(buffer_reserve(buffer, (size_t)size + 1), (size_t)size + 1, format, again);
    }
    va_end(again);
    buffer->size += (size_t)size;
}

void buffer_consume(struct buffer *buffer, size_t count)
{
    ASSERT(count <= buffer->size);
    if (count > 0) {
        memmove(buffer->data, buffer->data + count, buffer->size - count);
        buffer->size -= count;
    }
}

void buffer_append_base64(struct buffer *buffer, struct slice data)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    char *to = buffer_reserve(buffer, (data.size + 2) / 3 * 4);
    for (size_t i = 0; i < data.size; i += 3) {
        size_t left = data.size - i;
        uint32_t bits = (uint32_t)(unsigned char)data.data[i] << 16;
        bits |= left > 1 ? (uint32_t)(unsigned char)data.data[i + 1] << 8 : 0;
        bits |= left > 2 ? (uint32_t)(unsigned char)data.data[i + 2] : 0;
        *to++ = letters[bits >> 18];
        *to++ = letters[bits >> 12 & 63];
        *to++ = left > 1 ? letters[bits >> 6 & 63] : '=';
        *to++ = left > 2 ? letters[bits & 63] : '=';
    }
    buffer->size = (size_t)(to - buffer->data);
}
