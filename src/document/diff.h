/*
 * diff.h — the changes that turn one document into another, each at a concrete path.
 *
 * They depend only on the rows of the two, so every replica finds the same.  If one document is an
 * edited copy of the other, the work is in proportion to the pages that differ.
 */
#pragma once

#include "document/document.h"

enum doc_change_kind {
    DOC_CHANGE_SET,    /* `value` replaces what is at the path, or is a new last member */
    DOC_CHANGE_DELETE, /* never leaves a container empty */
    DOC_CHANGE_INSERT, /* the array gets the elements `first` to before `end` of `value` */
    DOC_CHANGE_APPEND, /* the same, at its end */
    DOC_CHANGE_TRIM,   /* the array keeps only its elements from `first` to before `end` */
    DOC_CHANGE_EXTEND, /* the string gets the string `value` at its end */
};

struct doc_change {
    enum doc_change_kind kind;
    struct slice path;      /* like $["a"][3] */
    struct doc_value value; /* of the new document, or a literal */
    uint32_t first, end;
};

typedef void doc_change_fn(void *context, const struct doc_change *change);

/* Reports the changes in the order in which they apply.  Many become one SET further up.
 * is_0_5: as that release, which adds members with `/` or `~` in their names like any other. */
void doc_diff(struct doc *before, struct doc *after, bool is_0_5, doc_change_fn *report,
              void *context);
