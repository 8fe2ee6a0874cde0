/*
 * edit.h — changes a document: edits are collected first, and then applied all or none.
 *
 * So every edit refers to the document as it was, and values stay valid while edits are collected.
 * An edit within a value that another one replaces or removes is dropped, and so is the repetition
 * of an edit.  Texts are canonical, and borrowed until doc_edits_free.
 */
#pragma once

#include "document/document.h"

/* Begins zeroed, but for the document. */
struct doc_edits {
    struct doc *doc;
    /* May be NULL.  It saves cutting pages if the first edit in the document has its text.  The
     * ids of rows then depend on the graft, so a logged command has none. */
    const struct doc_graft *graft;
    struct buffer list;
    struct kept_text *kept;
    struct buffer text; /* of the page that is rewritten; a packed document borrows it afterwards */
    uint64_t added_bytes, copied_bytes, kept_bytes;
    uint32_t applied;    /* the edits that were not dropped */
    bool is_first_merge; /* all its edits together are one copy of the patch */
    bool has_merged;
};

void doc_edits_free(struct doc_edits *edits);
/* A copy that lives as long as the edits. */
struct slice doc_edits_keep(struct doc_edits *edits, struct slice text);

/* Pays for work that belongs to the next edit.  False: the document has failed. */
bool doc_edits_spend(struct doc_edits *edits, uint64_t steps);

/* `depth` is that of the new values (parse.h). */
void doc_replace(struct doc_edits *edits, const struct doc_value *value, struct slice text,
                 uint32_t depth);
/* Adds one or more children, with commas between them.  Names must be new to the object. */
void doc_append(struct doc_edits *edits, const struct doc_value *container, struct slice children,
                uint32_t depth);
void doc_add_member(struct doc_edits *edits, const struct doc_value *object, struct slice name,
                    struct slice value, uint32_t depth);
void doc_insert_before(struct doc_edits *edits, const struct doc_value *element,
                       struct slice elements, uint32_t depth);
/* Adds to a string the body of another. */
void doc_extend(struct doc_edits *edits, const struct doc_value *string, struct slice body);
/* Any value but the root. */
void doc_remove(struct doc_edits *edits, const struct doc_value *child);
/* The elements from `first` to before `end`, which exist. */
void doc_remove_range(struct doc_edits *edits, const struct doc_value *array, uint32_t first,
                      uint32_t end);
/* A merge patch (RFC 7396). */
void doc_merge(struct doc_edits *edits, const struct doc_value *target, struct slice patch,
               uint32_t depth);

/* Once.  False: the document has failed, and is unchanged unless it is damaged. */
MUST_USE bool doc_edits_apply(struct doc_edits *edits);
