/*
 * cut.h — cuts canonical text into pages (pages.h).
 *
 * Sizes are parts of thresholds.document_bytes, the largest packed document.  A body gets pages
 * once it is longer than a half, and they are filled to a quarter.  A page is cut again only above
 * three halves, so that most changes rewrite just that page.
 */
#pragma once

#include "document/pages.h"

/* Replaces all of a document.  If it is packed afterwards, it borrows the text. */
void doc_set(struct doc *doc, struct slice canonical);
void doc_set_paged(struct doc *doc, struct slice canonical);
/* Stores the new body of a page, which does not lie in the document.  An empty page is removed and
 * a long one is cut.  keeps_children: their names and number are as before. */
void doc_page_store(struct doc_writer *writer, const struct doc_row *page, struct slice body,
                    bool keeps_children);
/* Removes the rows that a text refers to, and subtracts them from the document's size. */
void doc_pages_drop(struct doc_writer *writer, struct slice text);
/* Likewise for a branch of an array, with all below it.  The array has other pages, too. */
void doc_branch_drop(struct doc_writer *writer, const struct doc_row *branch);

/* A long value that was cut into pages ahead of the edit that stores it (edit.h). */
struct doc_graft {
    struct slice text; /* canonical; borrowed */
    struct doc doc;    /* its root page is what is left of the text */
    uint32_t first_id; /* of its other rows; it fits a document whose ids are all lower */
};

/* Fills graft->doc, which is empty and has a heap. */
void doc_graft_cut(struct doc_graft *graft);
/* Shares its rows with the document, and returns the text that has to be stored there, once. */
struct slice doc_graft_attach(struct doc_writer *writer, const struct doc_graft *graft);
