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
