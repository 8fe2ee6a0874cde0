/*
 * request_check.h — compares replies with a short notation: [array], {map}, nil, and bare scalars.
 */
#pragma once

#include "request_rig.h"
#include "test.h"

/* Returns the end of the value. */
static inline const char *show_resp(const char *at, struct buffer *out)
{
    const char *end = rawmemchr(at, '\r');
    const char *next = end + 2;
    long count = strchr("*~%$", *at) != NULL ? strtol(at + 1, NULL, 10) : 0;
    if (*at == '_' || count < 0) {
        buffer_append_text(out, "nil");
    } else if (*at == '$') {
        buffer_append(out, next, (size_t)count);
        next += count + 2;
    } else if (*at == '*' || *at == '~' || *at == '%') {
        buffer_append_text(out, *at != '%' ? "[" : "{");
        for (long i = 0; i < (*at != '%' ? count : 2 * count); i++) {
            buffer_append_text(out, i > 0 ? " " : "");
            next = show_resp(next, out);
        }
        buffer_append_text(out, *at != '%' ? "]" : "}");
    } else {
        buffer_append(out, at + 1, (size_t)(end - at - 1));
    }
    return next;
}

/* "!text" expects only that the text occurs. */
static inline void check_text(const char *input, struct slice got, const char *expected)
{
    bool is_right = *expected == '!' ? got.size > 0 && memmem(got.data, got.size, expected + 1,
                                                              strlen(expected + 1)) != NULL
                                     : slice_equal(got, slice_from(expected));
    if (!is_right && test_failures < 20) {
        printf("%.300s\n  gives    %.*s\n  expected %.500s\n", input,
               got.size < 500 ? (int)got.size : 500, got.size > 0 ? got.data : "", expected);
    }
    CHECK(is_right);
}

static inline void check_resp(const char *input, struct buffer *resp, const char *expected)
{
    CLEANUP(buffer_free) struct buffer shown = { 0 };
    buffer_append_byte(resp, '\0');
    CHECK(*show_resp(resp->data, &shown) == '\0');
    check_text(input, buffer_slice(&shown), expected);
}

/* Replaces what the buffer holds. */
static inline const char *repeated(struct buffer *out, const char *before, const char *part,
                                   uint32_t times, const char *after)
{
    out->size = 0;
    buffer_append_text(out, before);
    for (uint32_t i = 0; i < times; i++) {
        buffer_append_text(out, part);
    }
    buffer_append(out, after, strlen(after) + 1);
    return out->data;
}
