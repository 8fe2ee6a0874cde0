/*
 * document.h — the in-memory form of a JSON document, and functions that find and read its values.
 *
 * A document is stored as its *canonical text*: JSON without whitespace or duplicate names, with
 * one spelling for each string and number.  So it needs about as much memory as its text, and
 * serialising it is a copy.  A small document is *packed*: it is just that text.  A large document
 * is split into pages (paged_json_format.h), so that finding or changing a value touches a few
 * kilobytes at any size.
 *
 * Work is counted in steps, which are the same on every replica.  After the first failure a
 * document looks empty, so callers test `error` once, at the end.  A corrupt row is such a failure.
 *
 * The module is deterministic, and uses no clock and no I/O.  Read next: parse.h, jsonpath.h,
 * edit.h, print.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/yield_pacing.h"
#include "storage/btree/tree.h"

struct doc {
    /* The whole JSON text of a small document, which is not owned.  It is empty if the document is
     * large, and so split into pages. */
    struct slice packed;
    /* A large document's pages of text with the branches above them (paged_json_format.h), and the
     * index of its member names (member_name_index.h). */
    struct tree pages, names;
    /* The allocator for the trees, or NULL if the document is read-only. */
    struct tree_heap *heap;
    /* Lets long operations yield to the event loop.  It may be NULL. */
    struct pace *pace;
    int64_t steps_left;
    /* A reserve of the operation's work budget.  It refills steps_left in portions, and the
     * operation yields before each portion. */
    int64_t steps_later;
    /* The largest number of distinct values that a path can match.  Up to this number, matches and
     * edits are not charged to the work budget.  If it is 0, all work is charged, as in release
     * 0.5. */
    uint32_t values_max;
    /* The message of the first failure, or NULL if there was none. */
    const char *error;
};

enum doc_type { DOC_NULL, DOC_BOOLEAN, DOC_NUMBER, DOC_STRING, DOC_ARRAY, DOC_OBJECT };

/* A JSON value and its position in the document.  It is valid until the document changes. */
struct doc_value {
    /* The value's canonical text, which may contain references to pages. */
    struct slice text;
    /* The id of the page that holds the text, and the text's offset in that page. */
    uint32_t page, offset;
    /* The size of the `"name":` in front of the text, or 0 if the value is not an object member. */
    uint32_t name_bytes;
    /* The number of containers that enclose the value. */
    uint16_t depth;
    /* The number of page references on the way from the root to the value's page. */
    uint16_t level;
};

extern const char doc_too_deep[], doc_too_large[], doc_too_costly[], doc_damaged[];

/* Returns a document that borrows the given text and has a full work budget (steps_left). */
struct doc doc_of_text(struct slice canonical);
/* Releases the document's references to its copy-on-write trees. */
void doc_free(struct doc *doc);

/* Marks the document as failed, keeping an earlier error if there is one.  Always returns false. */
bool doc_fail(struct doc *doc, const char *error);

/* Work on a document is counted in steps.  A step is about 10 ns of work, such as scanning
 * DOC_STEP_BYTES of text.  The cost of a logged command decides whether it succeeds, so the step
 * costs are part of the log's format. */
enum { DOC_STEP_BYTES = 12 };
/* Refills the work budget, steps_left, from its reserve, steps_later.  Returns false if the
 * document has failed, for example because the reserve is used up. */
bool doc_take_steps(struct doc *doc);
static inline bool doc_spend(struct doc *doc, uint64_t steps)
{
    doc->steps_left -= (int64_t)steps;
    return LIKELY(doc->steps_left >= 0) || doc_take_steps(doc);
}

/* Charges `steps` to the work budget for a match or an edit, unless their number so far, `count`,
 * is within doc->values_max.  Returns false if the document has failed. */
static inline bool doc_spend_on_value(struct doc *doc, uint64_t count, uint64_t steps)
{
    return doc_spend(doc, count <= doc->values_max ? 0 : steps);
}

/* Adds `steps` to the work budget, for work that is proportional to a command's argument, unless
 * doc->values_max is 0.  Pass the result to doc_allowance_end, which takes back what is unused. */
int64_t doc_allowance_begin(struct doc *doc, uint64_t steps);
void doc_allowance_end(struct doc *doc, int64_t steps_before);

/* ── values ──────────────────────────────────────────────────────────────────────────────────── */

struct doc_value doc_root(struct doc *doc);
/* Returns the size of the document's whole canonical text. */
uint64_t doc_size(struct doc *doc);

/* Wraps text from outside the document, such as a command's argument, as a value that can be read
 * and compared. */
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

/* Returns the name of an object member as a canonical string, including its quotes. */
static inline struct slice doc_name_of(const struct doc_value *member)
{
    return slice_make(member->text.data - member->name_bytes, member->name_bytes - 1);
}

/* Returns the number of children of a container, or the number of bytes of a string. */
uint32_t doc_length(struct doc *doc, const struct doc_value *value);
/* Returns the unescaped bytes of a string value.  They may be stored in `scratch`, which is
 * overwritten. */
struct slice doc_string(struct doc *doc, const struct doc_value *string, struct buffer *scratch);
/* Looks up an object's member, and returns false if there is none.  `name` is a canonical string
 * with its quotes. */
[[nodiscard]] bool doc_member(struct doc *doc, const struct doc_value *object, struct slice name,
                              struct doc_value *out);
[[nodiscard]] bool doc_element(struct doc *doc, const struct doc_value *array, uint32_t index,
                               struct doc_value *out);
/* Returns true if two values are equal, ignoring the order of object members.  With is_strict, 1
 * differs from 1.0. */
bool doc_equal(struct doc *doc, const struct doc_value *one, const struct doc_value *other,
               bool is_strict);

/* ── the children of a container ─────────────────────────────────────────────────────────────── */

struct doc_cursor {
    struct doc *doc;
    /* The children in the current page that have not been returned yet. */
    struct doc_value rest;
    /* The index of the next child in the container. */
    uint32_t index;
    /* The id of the top of the container's page tree (paged_json_format.h), or 0 if there is no
     * further page to load. */
    uint32_t head;
    bool has_names;
    /* The links to the remaining pages of the current branch. */
    struct slice links;
};

struct doc_cursor doc_children(struct doc *doc, const struct doc_value *container, uint32_t from);
[[nodiscard]] bool doc_next(struct doc_cursor *cursor, struct doc_value *out);
/* Returns the next child like doc_next, but may skip children that contain no member called `name`
 * at any depth. */
[[nodiscard]] bool doc_next_holding(struct doc_cursor *cursor, struct slice name,
                                    struct doc_value *out);
