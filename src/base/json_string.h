/*
 * json_string.h — decodes the strings of untrusted JSON text.
 */
#pragma once

#include "base/buffer.h"

/* Reads the escape whose backslash is at `at`, in a string that ends with `quote`.  Returns the
 * position after it, or NULL if it is invalid.  A pair of surrogates is one escape. */
const char *json_escape_read(const char *at, const char *end, char quote, int32_t *out_code_point);
/* Appends the UTF-8 that the text between a string's quotes stands for.  Returns false if that text
 * is invalid. */
[[nodiscard]] bool json_string_decode(struct slice body, struct buffer *out);
