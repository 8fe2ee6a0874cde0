/*
 * number.h — parses, formats, compares and computes with JSON numbers.
 *
 * An *integer* has neither fraction nor exponent, and is between -2^63 and 2^64 - 1.  Any other
 * number is a double.  A double's canonical text has the fewest digits that read back as the same
 * double, formatted as Redis does: 1.0, 0.00001, 1e-6, 1.5e16.
 *
 * Results are the same on every machine, because nothing here uses libm's functions.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct doc_number {
    uint8_t size;
    /* The number's canonical text, without a terminating NUL. */
    char text[31];
};

static inline struct slice doc_number_text(const struct doc_number *number)
{
    return slice_make(number->text, number->size);
}

/* Parses a number from untrusted text, and advances *at past the number or to the invalid byte.
 * Returns NULL on success, or else an error message. */
[[nodiscard]] const char *doc_number_take(const char **at, const char *end, struct doc_number *out);
/* Converts a double to canonical text.  Returns false if the value is infinite or NaN. */
[[nodiscard]] bool doc_number_of_double(double value, struct doc_number *out);

/* The floating-point formats of Redis's typed JSON arrays. */
enum doc_width { DOC_ANY_WIDTH, DOC_FP16, DOC_BF16, DOC_FP32, DOC_FP64 };
/* Rounds `value` to the nearest float of the given width, and writes the shortest decimal that
 * rounds to that float.  As in Redis, a whole number in a 16-bit format keeps all its digits.
 * Returns false if the value is out of range. */
[[nodiscard]] bool doc_number_narrow(double value, enum doc_width width, struct doc_number *out);

/* doc_is_integer and the functions below it take numbers in canonical text. */
bool doc_is_integer(struct slice number);
double doc_number_value(struct slice number);
int doc_number_compare(struct slice one, struct slice other);
static inline uint64_t doc_number_compare_steps(struct slice one, struct slice other)
{
    return 2 + (one.size + other.size) / 4;
}

enum doc_operation { DOC_ADD, DOC_MULTIPLY, DOC_POWER };
/* Computes `left` plus, times or to the power of `right`.  Two integers give an integer, unless the
 * exponent is negative; all else gives a double.  Returns NULL on success, or else an error
 * message. */
[[nodiscard]] const char *doc_number_compute(enum doc_operation operation, struct slice left,
                                             struct slice right, struct doc_number *out);
