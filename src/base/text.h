/*
 * text.h — small text routines with Redis's exact rules: integers, doubles, glob patterns, UTF-8.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum {
    TEXT_I64_BYTES_MAX = 21,    /* sign, 19 digits, room for a NUL */
    TEXT_DOUBLE_BYTES_MAX = 32, /* shortest form that reads back equal */
    TEXT_HUNDREDTHS_BYTES_MAX = TEXT_I64_BYTES_MAX + 1,
    TEXT_DOUBLE_DIGITS_MAX = 17, /* digits that identify any double */
};

static inline char text_lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

/* The value of a hexadecimal digit in either case; -1: it is none. */
static inline int text_hex_digit(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    c = text_lower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Strict decimal int64: no spaces, no '+', no leading zeros (but "0"), no "-0", no overflow.
 * Exactly the strings that print back to themselves.  `out` is written only on success. */
bool text_to_i64(struct slice text, int64_t *out);
/* As text_to_i64 for unsigned 64-bit (used by cursors and sizes). */
bool text_to_u64(struct slice text, uint64_t *out);
/* Finite or infinite double as Redis's INCRBYFLOAT and friends read it: the whole text, no leading
 * space, no NaN. */
bool text_to_double(struct slice text, double *out);
/* As Redis reads the bounds of a range and what SORT compares: as C does.  Space in front is passed
 * over, nothing is 0, a NUL ends the text, and what is too large is infinite. */
bool text_to_double_loose(struct slice text, double *out);
/* Memory sizes of configuration: 1024, 64kb, 8mb, 1gb, 1k, 1m, 1g (Redis's units). */
bool text_to_bytes(struct slice text, uint64_t *out);
/* Writes the digits (no NUL); returns their count, at most TEXT_I64_BYTES_MAX - 1. */
size_t text_from_i64(int64_t value, char *out);
size_t text_from_u64(uint64_t value, char *out);
/* Writes a value of at most 1e13 with two decimal places, faster than "%.2f" does.  No NUL. */
size_t text_from_hundredths(double value, char *out);
/* Copies a text into `size` bytes, cut so that its NUL fits. */
void text_copy(char *out, size_t size, const char *text);
/* Returns the first byte from `at` on that is `one`, `other` or below `bound`, or else `end`. */
const char *text_find_special(const char *at, const char *end, unsigned char bound, char one,
                              char other);
/* Shortest decimal that reads back to the same double; inf, -inf, nan; integers without a point. No
 * NUL. */
size_t text_from_double(double value, char *out);
/* Writes the digits of that decimal for a finite, positive value, and returns their count.  The
 * value is 0.d1d2d3... * 10^point. */
int text_shortest_digits(double value, char digits[TEXT_DOUBLE_DIGITS_MAX], int *out_point);
/* Redis's glob: * ? [set] [^set] [a-z] \escape.  Iterative.  A pattern of up to
 * TEXT_GLOB_SURE_BYTES is always decided.  A longer one is given up where it costs more than any of
 * those: then nobody knows whether it matches, and whoever asked must say so. */
enum text_match { TEXT_DIFFERS, TEXT_MATCHES, TEXT_UNDECIDED };
enum text_match text_glob_match(struct slice pattern, struct slice text, bool ignore_case);
/* The same for names that we made: the longest is so short that undecided means no. */
static inline bool text_glob(struct slice pattern, struct slice text, bool ignore_case)
{
    return text_glob_match(pattern, text, ignore_case) == TEXT_MATCHES;
}
/* True when the bytes are well-formed UTF-8 (no surrogates, no overlong forms). */
bool text_is_utf8(struct slice text);
/* True for what can be the name of a machine: letters, digits, '-', '_', and dots between its
 * parts, the last of which has a letter (10.0.0 and 300.1.1.1 are typing errors). */
bool text_is_host_name(const char *text);
