/*
 * json_value.h — a document (document/document.h) as the value of a key.
 */
#pragma once

#include "document/document.h"
#include "storage/values/items_large.h"

/* It borrows the value's text or trees.  That of an empty value can only be set. */
static inline struct doc json_doc_of(const struct items *value)
{
    struct doc doc = doc_of_text(value->large == NULL ? value->text : (struct slice){ 0 });
    doc.heap = value->heap;
    if (value->large != NULL) {
        doc.pages = value->large->ranked;
        doc.names = value->large->members;
    }
    return doc;
}

/* Hands the document over to the value that it was borrowed from, or to a blank one. */
void json_doc_store(struct items *value, const struct doc *doc);
