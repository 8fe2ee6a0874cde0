/*
 * print.h — serialises a JSON document or some of its values, at once or in chunks.
 *
 * The input is any canonical text that may contain the document's page references
 * (paged_json_format.h), for example the texts of several values between brackets.
 */
#pragma once

#include "document/document.h"

/* Appends `text` to `out`, replacing each page reference with the text of its pages. */
void doc_print(struct doc *doc, struct slice text, struct buffer *out);
/* Returns the size of `text` with its page references expanded.  It stops counting as soon as the
 * size exceeds size_max. */
uint64_t doc_print_size(struct doc *doc, struct slice text, uint64_t size_max);
/* Appends about `bytes` more bytes of the whole document's text.  Pass 0 as `cursor` at first, and
 * then the previous call's result.  Returns 0 when the text is complete. */
uint32_t doc_print_part(struct doc *doc, uint32_t cursor, size_t bytes, struct buffer *out);

struct doc_printer {
    struct doc *doc;
    /* The part of the current text that has not been printed yet. */
    struct slice rest;
    /* The unprinted remainders of the enclosing texts and branches.  The printer owns the
     * buffer. */
    struct buffer stack;
    /* The id of the root of a page tree whose pages must be printed before `rest`, or 0. */
    uint32_t head;
    /* The id of the page just entered if `rest` is that whole page, or else 0. */
    uint32_t page;
};

static inline struct doc_printer doc_printer_of(struct doc *doc, struct slice text)
{
    return (struct doc_printer){ .doc = doc, .rest = text };
}

/* Stores the next chunk of text, which may be empty, in `out`.  Returns false if there are no more
 * chunks. */
[[nodiscard]] bool doc_printer_next(struct doc_printer *printer, struct slice *out);
void doc_printer_free(struct doc_printer *printer);
