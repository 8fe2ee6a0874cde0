/*
 * reply_check.h — is this a reply that reply_replay can take?
 *
 * reply_replay trusts its input: it is this program's own encoding.  Bytes that come from another
 * node are measured first.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

/* The size of the one value (with all that is in it) at the front of these bytes, or 0 when they do
 * not begin with one.  What it measures, reply_replay takes, even as an element of an array. */
[[nodiscard]] size_t reply_value_size(struct slice resp);
/* The same, and it may have up to REPLY_GAPS_MAX marks of gaps, which are counted. */
[[nodiscard]] size_t reply_value_size_gaps(struct slice resp, uint32_t *out_gaps);

/* Measures the most common values quickly: +OK, and small integers and bulks that are not negative.
 * Returns 0 for all others, which may still be valid. */
static inline size_t reply_plain_size(struct slice resp)
{
    enum { DIGITS_END = 10 };
    if (resp.size < 4 || (resp.data[0] != ':' && resp.data[0] != '$')) {
        return resp.size >= 5 && memcmp(resp.data, "+OK\r\n", 5) == 0 ? 5 : 0;
    }
    size_t end = resp.size - 2 < DIGITS_END ? resp.size - 2 : DIGITS_END;
    size_t at = 1, number = 0;
    for (; at < end && (unsigned char)(resp.data[at] - '0') <= 9; at++) {
        number = number * 10 + (size_t)(resp.data[at] - '0');
    }
    if (at == 1 || (at > 2 && resp.data[1] == '0') || memcmp(resp.data + at, "\r\n", 2) != 0) {
        return 0;
    }
    size_t size = resp.data[0] == ':' ? at + 2 : at + number + 4;
    return size <= resp.size && memcmp(resp.data + size - 2, "\r\n", 2) == 0 ? size : 0;
}

/* Whether an encoded reply begins with this text, such as "-NOQUORUM". */
static inline bool reply_begins(struct slice resp, const char *text)
{
    return resp.size > strlen(text) && memcmp(resp.data, text, strlen(text)) == 0;
}
