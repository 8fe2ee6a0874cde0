/*
 * indent.h — adds whitespace to canonical text, which may come in pieces of any size.
 */
#pragma once

#include "base/buffer.h"

/* Begins zeroed, but for the three texts. */
struct doc_indenter {
    struct slice indent;  /* once for each level */
    struct slice newline; /* before each child, and after the last one */
    struct slice space;   /* after a colon */
    uint32_t depth;
    bool is_in_string, is_escaped;
    bool has_opened; /* the last byte was an opening bracket */
};

static inline bool doc_indenter_is_plain(const struct doc_indenter *indenter)
{
    return indenter->indent.size + indenter->newline.size + indenter->space.size == 0;
}

/* Takes from `piece` until it is empty, or `out` has at least size_target bytes. */
void doc_indent(struct doc_indenter *indenter, struct slice *piece, size_t size_target,
                struct buffer *out);
