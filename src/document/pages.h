/*
 * pages.h — the rows of a large document, as they stand in memory, in snapshots and in the log.
 *
 * A long body of an array, object or string is replaced by a *reference*, and cut into *pages* of
 * whole children.  The reference names the *head* of a counted B-tree of *branches* over them:
 *
 *      root page     {"id":7,"items":[→2]}
 *      head 2        (3: 40 children) (4: 38 children)
 *      page 3        {"n":1},{"n":2,"notes":"→5"}, ...
 *
 * Each row knows its parent, and no row records the size of another.  So replacing a value
 * rewrites one page, and a changed row can be traced back to its path (diff.h).
 *
 *   order 0      u32 next id, u32 size of the whole text
 *   order id     u8 form, u8 height (plus 128 in a head), u32 parent, body
 *   body         of a page (height 0): text.  Of a branch: links, each u32 id and u32 count
 *   reference    byte 1, then the id in five bytes of 128 plus seven bits, the lowest first
 *
 * Only a container without children has an empty page.  Read next: names.h, cut.h.
 */
#pragma once

#include "base/endian.h"
#include "base/thresholds.h"
#include "document/document.h"

enum {
    DOC_ROOT_PAGE = 1,
    DOC_ROOT_FORM = '$',
    DOC_REFERENCE = 1, /* canonical text has no control characters */
    DOC_REFERENCE_BYTES = 6,
    DOC_ROW_STEPS = 20,      /* to find a row ... */
    DOC_ROW_STEP_BYTES = 32, /* ... and one more to check so many of its bytes */
    DOC_HEIGHT_MAX = 32,
};

struct doc_header {
    uint32_t next_id, text_bytes;
};

struct doc_row {
    uint32_t id;
    uint32_t parent; /* a branch; of a head, the page with its reference; of the root page, 0 */
    char form;       /* the opening bracket or quote, or DOC_ROOT_FORM */
    uint8_t height;
    bool is_head;
    struct slice body; /* valid until the document changes */
};

struct doc_link {
    uint32_t id;
    uint32_t count; /* of the children below it, or of a string's bytes */
};

/* The links of a branch, and the names in a bucket. */
static inline size_t doc_fanout(void)
{
    return thresholds.document_bytes >= 128 ? thresholds.document_bytes / 32 : 4;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

struct doc_header doc_header_get(struct doc *doc);
/* False: the document has failed, perhaps because this row is missing. */
MUST_USE bool doc_row_get(struct doc *doc, uint32_t id, struct doc_row *out);
bool doc_row_exists(const struct doc *doc, uint32_t id);
/* The same for a row that `branch` links to. */
MUST_USE bool doc_row_below(struct doc *doc, const struct doc_row *branch, uint32_t id,
                            struct doc_row *out);
/* The head above a page that is not the root. */
MUST_USE bool doc_head_above(struct doc *doc, const struct doc_row *page, struct doc_row *out);

static inline bool doc_take_link(struct slice *links, struct doc_link *out)
{
    if (links->size < sizeof(*out)) {
        return false;
    }
    *out = (struct doc_link){ load_u32(links->data), load_u32(links->data + 4) };
    *links = slice_make(links->data + sizeof(*out), links->size - sizeof(*out));
    return true;
}

uint32_t doc_links_count(struct slice links);

/* Takes the text up to the end of its first reference, and returns the id.  0: it has none, and
 * stays as it is. */
uint32_t doc_take_reference(struct slice *text);
void doc_append_reference(struct buffer *out, uint32_t head);

/* The head of a value whose body is a reference; else 0. */
static inline uint32_t doc_head_of(struct slice value)
{
    bool is_paged = value.size == DOC_REFERENCE_BYTES + 2 && value.data[1] == DOC_REFERENCE;
    return is_paged ? doc_take_reference(&value) : 0;
}

struct doc_span {
    struct doc_row page;
    uint32_t first, count; /* of its children */
    bool is_last;
    struct slice links; /* to the following pages of its branch */
};
/* The page with the child of this index, or else the last page. */
MUST_USE bool doc_page_at(struct doc *doc, uint32_t head, uint32_t index, struct doc_span *out);

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

struct doc_writer {
    struct doc *doc;
    struct doc_header header, stored;
    struct buffer row; /* scratch */
    bool has_orphans;  /* new text may refer to heads that lack their parent */
};

struct doc_writer doc_writer_begin(struct doc *doc);
void doc_writer_end(struct doc_writer *writer);

/* The body may lie in the document. */
void doc_row_put(struct doc_writer *writer, const struct doc_row *row);
void doc_row_delete(struct doc_writer *writer, uint32_t id);
void doc_row_adopt(struct doc_writer *writer, uint32_t id, uint32_t parent);
/* Puts a branch with any number of links, whose rows name it as their parent.  Splits it or removes
 * it if need be, and updates the branches above.  The body does not lie in the document. */
void doc_branch_put(struct doc_writer *writer, struct doc_row branch);
/* Replaces the link to `row` in its parent by any number of others. */
void doc_relink(struct doc_writer *writer, const struct doc_row *row, struct slice links);
