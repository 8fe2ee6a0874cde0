/*
 * print.h — writes the text of a document or of its values, at once or piece by piece.
 *
 * The input is any canonical text with the document's references in it (pages.h), for example the
 * texts of several values between brackets.
 */
#pragma once

#include "document/document.h"

/* Appends the text, with the references expanded. */
void doc_print(struct doc *doc, struct slice text, struct buffer *out);
/* The size of that, or any size above size_max. */
uint64_t doc_print_size(struct doc *doc, struct slice text, uint64_t size_max);
/* Appends about so many bytes of the whole document.  `cursor` is 0 at first, and then what the
 * last call has returned; that is 0 at the end. */
uint32_t doc_print_part(struct doc *doc, uint32_t cursor, size_t bytes, struct buffer *out);

struct doc_printer {
    struct doc *doc;
    struct slice rest;   /* of the current text */
    struct buffer stack; /* owned: what is left of the texts and branches around it */
    uint32_t head;       /* whose pages come before `rest`; 0: none */
    uint32_t page;       /* that `rest` is all of; else 0 */
};

static inline struct doc_printer doc_printer_of(struct doc *doc, struct slice text)
{
    return (struct doc_printer){ .doc = doc, .rest = text };
}

/* The next piece, which may be empty.  False: there are no more. */
MUST_USE bool doc_printer_next(struct doc_printer *printer, struct slice *out);
void doc_printer_free(struct doc_printer *printer);
