/*
 * parse.h — validates untrusted JSON (RFC 8259) and converts it to canonical text (document.h).
 *
 * If several members have the same name, the first member keeps its position and gets the last
 * member's value.
 */
#pragma once

#include "base/buffer.h"
#include "base/yield_pacing.h"
#include "document/number.h"

struct doc_parsed {
    /* The canonical text.  It points to the input if that was already canonical, and otherwise into
     * `rewritten`. */
    struct slice text;
    /* The deepest nesting of containers, which is 0 for a scalar. */
    uint32_t depth;
    /* The error message, or NULL if parsing succeeded. */
    const char *error;
    /* The position of the byte that caused the error, counted from 1. */
    uint32_t line, column;
    /* Holds the canonical text if it differs from the input.  doc_parsed_free frees it. */
    struct buffer rewritten;
};

/* Parses JSON into canonical text, and returns false if it is invalid.  The caller must call
 * doc_parsed_free in either case.  `pace` may be NULL. */
[[nodiscard]] bool doc_parse(struct slice input, struct pace *pace, struct doc_parsed *out);
/* Parses JSON like doc_parse, but rounds the elements of arrays that hold only numbers to floats of
 * the given width (doc_number_narrow). */
[[nodiscard]] bool doc_parse_narrow(struct slice input, enum doc_width width, struct pace *pace,
                                    struct doc_parsed *out);
void doc_parsed_free(struct doc_parsed *parsed);
