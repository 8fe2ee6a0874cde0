/*
 * paged_json_format.h — the paged format of a large JSON document, which is the same in memory, in
 * snapshots and in the log.
 *
 * The long body of an array, object or string is replaced by a *reference*, and split into *pages*
 * of whole children.  The reference names the *head*, which is the top of a counted B-tree of
 * *branches* over those pages.  Pages and branches are both called *rows*.
 *
 *       root page     {"id":7,"items":[→2]}
 *       head 2        (3: 40 children) (4: 38 children)
 *       page 3        {"n":1},{"n":2,"notes":"→5"}, ...
 *
 * Each row knows its parent, and no row records the size of another.  So replacing a value rewrites
 * one page, and a changed row can be traced back to its path (diff.h).
 *
 *    order 0      u32 next id, u32 size of the whole text
 *    order id     u8 form, u8 height (plus 128 in a head), u32 parent, body
 *    body         of a page (height 0): text.  Of a branch: links, each u32 id and u32 count
 *    reference    byte 1, then the id in five bytes of 128 plus seven bits, the lowest first
 *
 * Only a container without children has an empty page.  Read next: member_name_index.h,
 * page_split.h.
 */
#pragma once

#include "base/endian.h"
#include "base/large_value_thresholds.h"
#include "document/document.h"

enum {
    DOC_ROOT_PAGE = 1,
    DOC_ROOT_FORM = '$',
    /* The byte that starts a reference to pages.  It is unambiguous because canonical text has no
     * control characters. */
    DOC_REFERENCE = 1,
    DOC_REFERENCE_BYTES = 6,
    /* The cost of looking up a page or branch, in units of the document's work budget (steps). */
    DOC_ROW_STEPS = 20,
    /* Verifying the checksum of a page or branch costs one unit of the work budget for this many
     * bytes. */
    DOC_ROW_STEP_BYTES = 32,
    DOC_HEIGHT_MAX = 32,
};

struct doc_header {
    uint32_t next_id, text_bytes;
};

struct doc_row {
    uint32_t id;
    /* The id of the branch above this page or branch.  For the root of a value's page tree it is
     * the page that refers to that tree, and for the document's root page it is 0. */
    uint32_t parent;
    /* The opening bracket or quote of the value that this page or branch belongs to, or
     * DOC_ROOT_FORM for the document's root page. */
    char form;
    uint8_t height;
    bool is_head;
    /* The text of a page or the links of a branch.  It is valid until the document changes. */
    struct slice body;
};

struct doc_link {
    uint32_t id;
    /* The number of elements or members below the linked page or branch, or of bytes if the value
     * is a string. */
    uint32_t count;
};

/* Returns the maximum number of links in a branch, which is also the target size of a bucket in the
 * name index. */
static inline size_t doc_fanout(void)
{
    return thresholds.document_bytes >= 128 ? thresholds.document_bytes / 32 : 4;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

struct doc_header doc_header_get(struct doc *doc);
/* Reads the page or branch with the given id.  Returns false if the document has failed; a missing
 * id makes it fail. */
[[nodiscard]] bool doc_row_get(struct doc *doc, uint32_t id, struct doc_row *out);
bool doc_row_exists(const struct doc *doc, uint32_t id);
/* Reads a row that `branch` links to, and checks its parent and height.  Returns false if the
 * document has failed. */
[[nodiscard]] bool doc_row_below(struct doc *doc, const struct doc_row *branch, uint32_t id,
                                 struct doc_row *out);
/* Finds the top branch of the page tree that holds `page`, which must not be the document's root
 * page.  Returns false if the document has failed. */
[[nodiscard]] bool doc_head_above(struct doc *doc, const struct doc_row *page, struct doc_row *out);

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

/* Advances `text` past its first page reference, and returns the referenced id.  If there is no
 * reference, returns 0 and leaves `text` unchanged. */
uint32_t doc_take_reference(struct slice *text);
void doc_append_reference(struct buffer *out, uint32_t head);

/* Returns the id of the root of the value's page tree if its contents are stored in pages, or else
 * 0. */
static inline uint32_t doc_head_of(struct slice value)
{
    bool is_paged = value.size == DOC_REFERENCE_BYTES + 2 && value.data[1] == DOC_REFERENCE;
    return is_paged ? doc_take_reference(&value) : 0;
}

struct doc_span {
    struct doc_row page;
    /* The index of the page's first child in the container, and the page's number of children. */
    uint32_t first, count;
    bool is_last;
    /* The links to the pages that follow this page in its branch. */
    struct slice links;
};
/* Finds the page that holds child number `index`, or the last page if the index is too large.
 * Returns false if the document has failed. */
[[nodiscard]] bool doc_page_at(struct doc *doc, uint32_t head, uint32_t index,
                               struct doc_span *out);

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

struct doc_writer {
    struct doc *doc;
    struct doc_header header, stored;
    /* A scratch buffer for encoding a page or branch. */
    struct buffer row;
    /* True if new text may refer to page trees whose roots have no parent set yet. */
    bool has_orphans;
};

struct doc_writer doc_writer_begin(struct doc *doc);
void doc_writer_end(struct doc_writer *writer);

/* Inserts or replaces a page or branch.  Its body may point into the document. */
void doc_row_put(struct doc_writer *writer, const struct doc_row *row);
void doc_row_delete(struct doc_writer *writer, uint32_t id);
void doc_row_adopt(struct doc_writer *writer, uint32_t id, uint32_t parent);
/* Stores a branch with any number of links, splitting or removing it if necessary, and updates the
 * branches above.  The linked rows must already name it as their parent.  Its body must not point
 * into the document. */
void doc_branch_put(struct doc_writer *writer, struct doc_row branch);
/* Replaces the link to the page or branch `row` in its parent branch with `links`, which may hold
 * any number of links. */
void doc_relink(struct doc_writer *writer, const struct doc_row *row, struct slice links);
