/*
 * bit_kernels.h — the loops of BITCOUNT, BITPOS and BITOP, in wide instructions if there are any.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum bits_operation {
    BITS_AND,
    BITS_OR,
    BITS_XOR,
    BITS_NOT,
    BITS_DIFF,  /* in the first source and in no other */
    BITS_DIFF1, /* in another and not in the first */
    BITS_ANDOR, /* in the first and in another */
    BITS_ONE,   /* in exactly one */
};

/* Those that are set. */
uint64_t bits_count(struct slice text);
/* The first bit of [first, last] that is set, or is not; -1: there is none. */
int64_t bits_find(struct slice text, uint64_t first, uint64_t last, bool is_set);
/* Takes a source into the `size` bytes of a result; a shorter source ends with zeros.  ONE keeps in
 * as many bytes behind the result which bits any source had. */
void bits_combine(enum bits_operation operation, char *to, size_t size, struct slice text);
