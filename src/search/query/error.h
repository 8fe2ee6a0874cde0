/*
 * error.h — why a definition, a request or a run was refused.
 *
 * The text is the whole error reply.  Like those of Redis's search, most have no code word.
 */
#pragma once

#include "base/slice.h"

struct search_error {
    char text[256];
};

void search_error_set(struct search_error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* For `return search_fail(error, format, ...)`. */
#define search_fail(...) (search_error_set(__VA_ARGS__), false)

/* The arguments of "%.*s" for a client's text. */
#define SEARCH_QUOTE(text) (int)((text).size < 64 ? (text).size : 64), (text).data
