/*
 * args.h — reads the arguments of a search command from left to right.
 *
 * Functions with an `option` parameter read that option's value.  On failure they return false, and
 * name the option in the error.
 */
#pragma once

#include "search/query/error.h"

#include <stdint.h>

struct search_args {
    const struct slice *at;
    uint32_t left;
    struct search_error *error;
};

/* Consumes and returns the next argument.  At least one argument must be left. */
static inline struct slice search_args_next(struct search_args *args)
{
    args->left--;
    return *args->at++;
}

/* Consumes the next argument and returns true if it equals `keyword`, ignoring case. */
static inline bool search_args_take(struct search_args *args, const char *keyword)
{
    if (args->left == 0 || args->at->size != strlen(keyword) ||
        !slice_equal_nocase(*args->at, keyword)) {
        return false;
    }
    (void)search_args_next(args);
    return true;
}

[[nodiscard]] bool search_args_text(struct search_args *args, const char *option,
                                    struct slice *out);
/* Reads a name, which must have 1 to SEARCH_NAME_BYTES_MAX bytes. */
[[nodiscard]] bool search_args_name(struct search_args *args, const char *option,
                                    struct slice *out);
[[nodiscard]] bool search_args_integer(struct search_args *args, const char *option, uint32_t min,
                                       uint32_t max, uint32_t *out);
[[nodiscard]] bool search_args_double(struct search_args *args, const char *option, double min,
                                      double max, double *out);
/* Reads a count of at most `max` followed by that many arguments, and stores those arguments in
 * `out`. */
[[nodiscard]] bool search_args_list(struct search_args *args, const char *option, uint32_t max,
                                    struct search_args *out);
/* Reads the value of the LANGUAGE option, and stores libstemmer's name for that language in
 * *out. */
[[nodiscard]] bool search_args_language(struct search_args *args, const char **out);
/* Sets an error for the next argument, and returns false.  The error says "not supported" if the
 * argument is in the NULL-terminated list `left_out`, and otherwise "unknown". */
bool search_args_refuse(struct search_args *args, const char *const *left_out);
