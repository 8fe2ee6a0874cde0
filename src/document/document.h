/*
 * document.h — a JSON document, and how to find the values in it.
 *
 * A document is kept as its *canonical text*: JSON without whitespace or duplicate names, with one
 * spelling for each string and number.  So it takes about the memory of its text, and writing it
 * out is copying.  A small document is that text, *packed*.  A large one is cut into pages
 * (pages.h), so that finding or changing a value touches a few kilobytes at any size.
 *
 * Work is counted in steps, which are the same on every replica.  After the first failure a
 * document looks empty, so callers test `error` once, at the end.  Damaged rows are such a failure.
 *
 * Deterministic; no clock, no I/O.  Read next: parse.h, path.h, edit.h, print.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/pace.h"
#include "storage/btree/tree.h"

struct doc {
    struct slice packed;      /* borrowed; size 0: it has pages */
    struct tree pages, names; /* pages.h, names.h */
    struct tree_heap *heap;   /* NULL: only for reading */
    struct pace *pace;        /* may be NULL */
    int64_t steps_left;
    int64_t steps_later; /* more, which come in portions, each after a pause of the pace */
    /* The most values that a path can match without repeating one.  Up to so many, matches and
     * edits cost no steps.  0: everything is counted, as in release 0.5. */
    uint32_t values_max;
    const char *error; /* the first failure; NULL: none */
};

enum doc_type { DOC_NULL, DOC_BOOLEAN, DOC_NUMBER, DOC_STRING, DOC_ARRAY, DOC_OBJECT };

/* A value and its position.  Valid until the document changes. */
struct doc_value {
    struct slice text;     /* canonical, and perhaps with references to pages */
    uint32_t page, offset; /* of the text */
    uint32_t name_bytes;   /* of the `"name":` before it; 0: it is no member */
    uint16_t depth;        /* containers around it */
    uint16_t level;        /* references between the root and its page */
};

extern const char doc_too_deep[], doc_too_large[], doc_too_costly[], doc_damaged[];

/* With the full budget of steps. */
struct doc doc_of_text(struct slice canonical);
/* Gives up its share of the trees. */
void doc_free(struct doc *doc);

/* Returns false. */
bool doc_fail(struct doc *doc, const char *error);

/* A step is about 10 ns of work, such as scanning DOC_STEP_BYTES of text.  What a logged command
 * costs decides whether it succeeds, so the prices are part of the log's format.
 * False: it failed. */
enum { DOC_STEP_BYTES = 12 };
bool doc_take_steps(struct doc *doc); /* from steps_later */
static inline bool doc_spend(struct doc *doc, uint64_t steps)
{
    doc->steps_left -= (int64_t)steps;
    return LIKELY(doc->steps_left >= 0) || doc_take_steps(doc);
}

/* For a match or an edit, of which there are `count` by now. */
static inline bool doc_spend_on_value(struct doc *doc, uint64_t count, uint64_t steps)
{
    return doc_spend(doc, count <= doc->values_max ? 0 : steps);
}

/* Adds steps for work that an argument pays for, unless everything is counted.  What that work
 * leaves of them is taken back by doc_allowance_end, which gets the result. */
int64_t doc_allowance_begin(struct doc *doc, uint64_t steps);
void doc_allowance_end(struct doc *doc, int64_t steps_before);

/* ── values ──────────────────────────────────────────────────────────────────────────────────── */

struct doc_value doc_root(struct doc *doc);
/* The size of the whole canonical text. */
uint64_t doc_size(struct doc *doc);

/* A value outside the document, such as an argument.  It can be read and compared. */
static inline struct doc_value doc_literal(struct slice canonical)
{
    return (struct doc_value){ .text = canonical };
}

static inline enum doc_type doc_type_of(const struct doc_value *value)
{
    switch (value->text.data[0]) {
    case '{':
        return DOC_OBJECT;
    case '[':
        return DOC_ARRAY;
    case '"':
        return DOC_STRING;
    case 't':
    case 'f':
        return DOC_BOOLEAN;
    case 'n':
        return DOC_NULL;
    default:
        return DOC_NUMBER;
    }
}

static inline bool doc_is_container(const struct doc_value *value)
{
    return value->text.data[0] == '{' || value->text.data[0] == '[';
}

/* The name of a member as a canonical string, with its quotes. */
static inline struct slice doc_name_of(const struct doc_value *member)
{
    return slice_make(member->text.data - member->name_bytes, member->name_bytes - 1);
}

/* The children of a container, or the bytes of a string. */
uint32_t doc_length(struct doc *doc, const struct doc_value *value);
/* The bytes of a string.  They may lie in `scratch`, which is overwritten. */
struct slice doc_string(struct doc *doc, const struct doc_value *string, struct buffer *scratch);
/* `name` is as doc_name_of returns it. */
MUST_USE bool doc_member(struct doc *doc, const struct doc_value *object, struct slice name,
                         struct doc_value *out);
MUST_USE bool doc_element(struct doc *doc, const struct doc_value *array, uint32_t index,
                          struct doc_value *out);
/* Members may stand in any order.  is_strict: 1 differs from 1.0. */
bool doc_equal(struct doc *doc, const struct doc_value *one, const struct doc_value *other,
               bool is_strict);

/* ── the children of a container ─────────────────────────────────────────────────────────────── */

struct doc_cursor {
    struct doc *doc;
    struct doc_value rest; /* the children that are left in this page */
    uint32_t index;        /* of the next child */
    uint32_t head;         /* pages.h; 0: all children are in one text */
    bool has_names;
    struct slice links; /* to the following pages of this branch */
};

struct doc_cursor doc_children(struct doc *doc, const struct doc_value *container, uint32_t from);
MUST_USE bool doc_next(struct doc_cursor *cursor, struct doc_value *out);
/* As doc_next, but it may pass over children that have no member of this name at any depth. */
MUST_USE bool doc_next_holding(struct doc_cursor *cursor, struct slice name, struct doc_value *out);
