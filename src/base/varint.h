/*
 * varint.h — LEB128 unsigned integers: 7 bits a byte, low bits first.
 *
 * The reader takes untrusted bytes: it never reads past `end`, refuses more than 10 bytes and
 * values over 64 bits.
 */
#pragma once

#include "base/slice.h"

#include <stddef.h>
#include <stdint.h>

enum { VARINT_BYTES_MAX = 10 };

static inline size_t varint_size(uint64_t value)
{
    return (size_t)(64 - __builtin_clzll(value | 1) + 6) / 7;
}

/* Writes at most VARINT_BYTES_MAX bytes; returns the byte after the last. */
static inline char *varint_write(char *to, uint64_t value)
{
    while (value >= 0x80) {
        *to++ = (char)(value | 0x80);
        value >>= 7;
    }
    *to++ = (char)value;
    return to;
}

/* Its size, then its bytes. */
static inline char *varint_write_sized(char *to, struct slice bytes)
{
    to = varint_write(to, bytes.size);
    slice_copy(to, bytes);
    return to + bytes.size;
}

/* Reads one; returns the byte after it, or NULL when the bytes up to `end` hold no valid varint. */
static inline const char *varint_read(const char *from, const char *end, uint64_t *out)
{
    if (from < end && (unsigned char)*from < 0x80) {
        *out = (unsigned char)*from;
        return from + 1;
    }
    uint64_t value = 0;
    for (unsigned shift = 0; from < end && shift < 64; shift += 7) {
        uint64_t byte = (unsigned char)*from++;
        if (shift == 63 && byte > 1) {
            return NULL;
        }
        value |= (byte & 0x7f) << shift;
        if (byte < 0x80) {
            *out = value;
            return from;
        }
    }
    return NULL;
}

/* As varint_read, and the bytes are the shortest that say it: one number, one encoding.  NULL also
 * when `from` is NULL, so that reads can follow each other unasked. */
static inline const char *varint_read_only(const char *from, const char *end, uint64_t *out)
{
    const char *after = from != NULL ? varint_read(from, end, out) : NULL;
    return after != NULL && (after == from + 1 || after[-1] != 0) ? after : NULL;
}

/* Likewise a size and so many bytes. */
static inline const char *varint_read_sized(const char *from, const char *end, struct slice *out)
{
    uint64_t size = 0;
    from = varint_read_only(from, end, &size);
    if (from == NULL || size > (size_t)(end - from)) {
        return NULL;
    }
    *out = slice_make(from, size);
    return from + size;
}
