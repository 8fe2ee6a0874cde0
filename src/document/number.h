/*
 * number.h — the numbers of a document.
 *
 * An *integer* has neither fraction nor exponent, and lies between -2^63 and 2^64 - 1.  Any other
 * number is a double.  Its canonical text has the fewest digits that read back as the same double,
 * laid out as Redis does: 1.0, 0.00001, 1e-6, 1.5e16.
 *
 * Results are the same on every machine: nothing here uses libm's functions.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

struct doc_number {
    uint8_t size;
    char text[31]; /* canonical */
};

static inline struct slice doc_number_text(const struct doc_number *number)
{
    return slice_make(number->text, number->size);
}

/* Reads a number from untrusted text, and moves *at past it or to the fault.  Returns NULL or the
 * error. */
MUST_USE const char *doc_number_take(const char **at, const char *end, struct doc_number *out);
/* False: it is infinite, or NaN. */
MUST_USE bool doc_number_of_double(double value, struct doc_number *out);

/* The floats of Redis's typed arrays. */
enum doc_width { DOC_ANY_WIDTH, DOC_FP16, DOC_BF16, DOC_FP32, DOC_FP64 };
/* The nearest float of that width, as the double with the fewest digits that rounds to it.  As in
 * Redis, a whole number of 16 bits keeps all its digits.  False: it is beyond the width's range. */
MUST_USE bool doc_number_narrow(double value, enum doc_width width, struct doc_number *out);

/* The following take canonical texts. */
bool doc_is_integer(struct slice number);
double doc_number_value(struct slice number);
int doc_number_compare(struct slice one, struct slice other);
static inline uint64_t doc_number_compare_steps(struct slice one, struct slice other)
{
    return 2 + (one.size + other.size) / 4;
}

enum doc_operation { DOC_ADD, DOC_MULTIPLY, DOC_POWER };
/* Two integers give an integer, and all else a double.  Returns NULL or the error. */
MUST_USE const char *doc_number_compute(enum doc_operation operation, struct slice left,
                                        struct slice right, struct doc_number *out);
