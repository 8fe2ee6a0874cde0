/*
 * edit.h — modifies a JSON document.  Edits are collected first, and then applied atomically.
 *
 * So every edit refers to the original document, and values stay valid while edits are collected.
 * An edit inside a value that another edit replaces or removes is dropped, and so is a duplicate
 * edit.  Texts must be canonical, and are borrowed until doc_edits_free.
 */
#pragma once

#include "document/document.h"

/* A batch of edits to one document.  Initialise it to zero except for `doc`. */
struct doc_edits {
    struct doc *doc;
    /* A long value that was split into pages in advance, or NULL.  Its pages are reused if the
     * first edit in document order stores its text.  That changes the ids that pages get, so it is
     * always NULL for a logged command. */
    const struct doc_graft *graft;
    struct buffer list;
    struct kept_text *kept;
    /* The new text of the page being rewritten.  A small document without pages borrows this buffer
     * after the edits. */
    struct buffer text;
    uint64_t added_bytes, copied_bytes, kept_bytes;
    /* The number of edits that were applied, as opposed to dropped. */
    uint32_t applied;
    /* True while the edits of a JSON merge patch that began the batch are collected.  Together they
     * count as the first copy of the patch, which is free of the work budget. */
    bool is_first_merge;
    bool has_merged;
};

void doc_edits_free(struct doc_edits *edits);
/* Returns a copy of `text` that is valid until doc_edits_free. */
struct slice doc_edits_keep(struct doc_edits *edits, struct slice text);

/* Charges `steps` to the document's work budget, for work that belongs to the next edit.  Returns
 * false if the document has failed. */
bool doc_edits_spend(struct doc_edits *edits, uint64_t steps);

/* Adds an edit that replaces `value` with `text`.  Here and below, `depth` is the nesting depth of
 * the new text (parse.h). */
void doc_replace(struct doc_edits *edits, const struct doc_value *value, struct slice text,
                 uint32_t depth);
/* Adds an edit that appends one or more comma-separated children to a container.  Member names must
 * not exist in the object yet. */
void doc_append(struct doc_edits *edits, const struct doc_value *container, struct slice children,
                uint32_t depth);
void doc_add_member(struct doc_edits *edits, const struct doc_value *object, struct slice name,
                    struct slice value, uint32_t depth);
void doc_insert_before(struct doc_edits *edits, const struct doc_value *element,
                       struct slice elements, uint32_t depth);
/* Adds an edit that appends `body`, a canonical string without its quotes, to a string value. */
void doc_extend(struct doc_edits *edits, const struct doc_value *string, struct slice body);
/* Adds an edit that removes a value, which must not be the root. */
void doc_remove(struct doc_edits *edits, const struct doc_value *child);
/* Adds edits that remove the elements [first, end) of an array.  The elements must exist. */
void doc_remove_range(struct doc_edits *edits, const struct doc_value *array, uint32_t first,
                      uint32_t end);
/* Adds the edits that apply a JSON merge patch (RFC 7396) to `target`. */
void doc_merge(struct doc_edits *edits, const struct doc_value *target, struct slice patch,
               uint32_t depth);

/* Applies the collected edits, and may be called only once.  Returns false if the document has
 * failed.  It is then unchanged, unless it is corrupt. */
[[nodiscard]] bool doc_edits_apply(struct doc_edits *edits);
