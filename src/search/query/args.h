/*
 * args.h — reads the arguments of a command from left to right.
 *
 * Functions that take an `option` read its value, and name it in the error when they return false.
 */
#pragma once

#include "base/compiler.h"
#include "search/query/error.h"

#include <stdint.h>

struct search_args {
    const struct slice *at;
    uint32_t left;
    struct search_error *error;
};

/* At least one argument must be left. */
static inline struct slice search_args_next(struct search_args *args)
{
    args->left--;
    return *args->at++;
}

/* Takes the next one if it is that keyword, in either case. */
static inline bool search_args_take(struct search_args *args, const char *keyword)
{
    if (args->left == 0 || args->at->size != strlen(keyword) ||
        !slice_equal_nocase(*args->at, keyword)) {
        return false;
    }
    (void)search_args_next(args);
    return true;
}

MUST_USE bool search_args_text(struct search_args *args, const char *option, struct slice *out);
/* Of 1 to SEARCH_NAME_BYTES_MAX bytes. */
MUST_USE bool search_args_name(struct search_args *args, const char *option, struct slice *out);
MUST_USE bool search_args_integer(struct search_args *args, const char *option, uint32_t min,
                                  uint32_t max, uint32_t *out);
MUST_USE bool search_args_double(struct search_args *args, const char *option, double min,
                                 double max, double *out);
/* A count, and so many arguments. */
MUST_USE bool search_args_list(struct search_args *args, const char *option, uint32_t max,
                               struct search_args *out);
/* The value of LANGUAGE, as libstemmer names it. */
MUST_USE bool search_args_language(struct search_args *args, const char **out);
/* Refuses the next one: as unsupported if it is in `left_out`, which ends with NULL, else as
 * unknown.  Returns false. */
bool search_args_refuse(struct search_args *args, const char *const *left_out);
