/*
 * module_arguments.h — reads arguments as Redis's modules do.  Each command has errors of its own,
 * so these functions reply nothing.
 */
#pragma once

#include "base/text.h"

/* Reads an integer from `least` to `most`. */
static inline bool argument_within(struct slice text, int64_t least, int64_t most, int64_t *out)
{
    return text_to_i64(text, out) && *out >= least && *out <= most;
}

/* Reads a number above 0 and below 1. */
static inline bool argument_fraction(struct slice text, double *out)
{
    return text_to_double(text, out) && *out > 0 && *out < 1;
}

/* Returns the index of the first argument from `first` on that is `word` in any case, or `argc` if
 * there is none.  Modules find many options that way, even where a value stands. */
static inline uint32_t argument_find(uint32_t argc, const struct slice *argv, uint32_t first,
                                     const char *word)
{
    while (first < argc && !slice_equal_nocase(argv[first], word)) {
        first++;
    }
    return first < argc ? first : argc;
}
