/*
 * document.c — see document.h.
 */
#include "document/document.h"

#include "document/names.h"
#include "document/number.h"
#include "document/pages.h"
#include "document/print.h"
#include "document/scan.h"

const char doc_too_deep[] = "recursion limit exceeded: a document has at most 128 levels";
const char doc_too_large[] = "a document exceeds maximum allowed size (64 MiB)";
const char doc_too_costly[] = "the path takes too many steps: select fewer values at a time";
const char doc_damaged[] = "the document is damaged";

struct doc doc_of_text(struct slice canonical)
{
    return (struct doc){
        .packed = canonical,
        .pages.kind = TREE_SORTED,
        .names.kind = TREE_SORTED,
        .steps_left = DOCUMENT_STEPS_MAX,
    };
}

void doc_free(struct doc *doc)
{
    tree_free(doc->heap, &doc->pages);
    tree_free(doc->heap, &doc->names);
}

bool doc_fail(struct doc *doc, const char *error)
{
    doc->error = doc->error != NULL ? doc->error : error;
    doc->steps_left = -1;
    return false;
}

struct doc_value doc_root(struct doc *doc)
{
    struct doc_row row = { .body = doc->packed };
    if (doc->packed.size == 0 && (!doc_row_get(doc, DOC_ROOT_PAGE, &row) || row.body.size == 0)) {
        (void)doc_fail(doc, doc_damaged);
        row.body = slice_from("null");
    }
    return (struct doc_value){ .text = row.body, .page = DOC_ROOT_PAGE };
}

uint64_t doc_size(struct doc *doc)
{
    return doc->packed.size > 0 ? doc->packed.size : doc_header_get(doc).text_bytes;
}

/* ── children ────────────────────────────────────────────────────────────────────────────────── */

static struct doc_cursor cursor_of(struct doc *doc, const struct doc_value *container)
{
    uint32_t head = doc_head_of(container->text);
    struct doc_cursor cursor = { doc, *container, 0, head, container->text.data[0] == '{' };
    cursor.rest.text = head != 0 ? slice_from("") : doc_inside(container->text);
    cursor.rest.offset += 1;
    cursor.rest.depth++;
    if (head != 0 && ++cursor.rest.level > DOCUMENT_DEPTH_MAX) {
        (void)doc_fail(doc, doc_damaged);
    }
    return cursor;
}

static void cursor_enter(struct doc_cursor *cursor, const struct doc_row *page)
{
    cursor->rest.text = page->body;
    cursor->rest.page = page->id;
    cursor->rest.offset = 0;
}

static bool next_in_page(struct doc_cursor *cursor, struct doc_value *out)
{
    struct doc_value *rest = &cursor->rest;
    if (rest->text.size == 0) {
        return false;
    }
    const char *at = rest->text.data;
    struct doc_child child = doc_take_child(&rest->text, cursor->has_names);
    uint32_t taken = (uint32_t)(rest->text.data - at);
    *out = *rest;
    out->text = child.value;
    out->name_bytes = (uint32_t)(child.value.data - at);
    out->offset += out->name_bytes;
    rest->offset += taken;
    cursor->index++;
    return child.value.size > 0 ? doc_spend(cursor->doc, 1 + taken / DOC_STEP_BYTES)
                                : doc_fail(cursor->doc, doc_damaged);
}

static void cursor_seek(struct doc_cursor *cursor, uint32_t index)
{
    struct doc_span span;
    struct doc_value passed;
    if (cursor->head != 0 && doc_page_at(cursor->doc, cursor->head, index, &span)) {
        cursor_enter(cursor, &span.page);
        cursor->index = span.first;
        cursor->head = span.is_last ? 0 : cursor->head;
    }
    while (cursor->index < index && next_in_page(cursor, &passed)) {
    }
}

struct doc_cursor doc_children(struct doc *doc, const struct doc_value *container, uint32_t from)
{
    struct doc_cursor cursor = cursor_of(doc, container);
    cursor_seek(&cursor, from);
    return cursor;
}

bool doc_next(struct doc_cursor *cursor, struct doc_value *out)
{
    if (cursor->rest.text.size == 0 && cursor->head != 0) {
        cursor_seek(cursor, cursor->index);
    }
    return next_in_page(cursor, out);
}

bool doc_element(struct doc *doc, const struct doc_value *array, uint32_t index,
                 struct doc_value *out)
{
    struct doc_cursor cursor = doc_children(doc, array, index);
    return next_in_page(&cursor, out);
}

static bool find_in_page(struct doc_cursor *cursor, struct slice name, struct doc_value *out)
{
    while (next_in_page(cursor, out)) {
        if (slice_equal(doc_name_of(out), name)) {
            return true;
        }
    }
    return false;
}

bool doc_member(struct doc *doc, const struct doc_value *object, struct slice name,
                struct doc_value *out)
{
    struct doc_cursor cursor = cursor_of(doc, object);
    if (cursor.head == 0) {
        return find_in_page(&cursor, name, out);
    }
    struct slice candidates = doc_names_find(doc, cursor.head, name);
    struct doc_row page;
    while (candidates.size > 0 && doc_row_get(doc, doc_names_take_page(&candidates), &page)) {
        cursor_enter(&cursor, &page);
        if (find_in_page(&cursor, name, out)) {
            return true;
        }
    }
    return false;
}

/* ── whole values ────────────────────────────────────────────────────────────────────────────── */

uint32_t doc_length(struct doc *doc, const struct doc_value *value)
{
    uint32_t head = doc_head_of(value->text);
    struct doc_row row;
    if (head != 0) {
        return doc_row_get(doc, head, &row) ? doc_links_count(row.body) : 0;
    }
    return doc_spend(doc, 1 + 4 * value->text.size / DOC_STEP_BYTES)
               ? doc_count(value->text.data[0], doc_inside(value->text))
               : 0;
}

struct slice doc_string(struct doc *doc, const struct doc_value *string, struct buffer *scratch)
{
    struct slice body = doc_inside(string->text);
    if (!doc_spend(doc, 1 + body.size / DOC_STEP_BYTES)) {
        return slice_from("");
    }
    if (doc_head_of(string->text) == 0 && memchr(body.data, '\\', body.size) == NULL) {
        return body;
    }
    scratch->size = 0;
    (void)buffer_reserve(scratch, 1);
    doc_print(doc, body, scratch);
    (void)doc_spend(doc, scratch->size / DOC_STEP_BYTES);
    return slice_make(scratch->data, doc_unescape(buffer_slice(scratch), scratch->data));
}

static bool strings_equal(struct doc *doc, const struct doc_value *one,
                          const struct doc_value *other)
{
    if (doc_head_of(one->text) == 0 && doc_head_of(other->text) == 0) {
        return slice_equal(one->text, other->text);
    }
    uint32_t length = doc_length(doc, one);
    if (length != doc_length(doc, other)) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer first = { 0 };
    CLEANUP(buffer_free) struct buffer second = { 0 };
    struct slice bytes = doc_string(doc, one, &first);
    return slice_equal(bytes, doc_string(doc, other, &second));
}

static bool children_equal(struct doc *doc, const struct doc_value *one,
                           const struct doc_value *other, bool is_strict)
{
    struct doc_cursor ones = doc_children(doc, one, 0);
    struct doc_cursor others = doc_children(doc, other, 0);
    struct doc_value child;
    struct doc_value peer;
    while (doc_next(&ones, &child)) {
        if (!doc_next(&others, &peer)) {
            return false;
        }
        bool is_in_order = !ones.has_names || slice_equal(doc_name_of(&child), doc_name_of(&peer));
        if ((!is_in_order && !doc_member(doc, other, doc_name_of(&child), &peer)) ||
            !doc_equal(doc, &child, &peer, is_strict)) {
            return false;
        }
    }
    return !doc_next(&others, &peer);
}

bool doc_equal(struct doc *doc, const struct doc_value *one, const struct doc_value *other,
               bool is_strict)
{
    enum doc_type type = doc_type_of(one);
    if (type != doc_type_of(other) || !doc_spend(doc, 1 + one->text.size / DOC_STEP_BYTES)) {
        return false;
    }
    if (type == DOC_NUMBER) {
        return doc_number_compare(one->text, other->text) == 0 &&
               (!is_strict || doc_is_integer(one->text) == doc_is_integer(other->text));
    }
    return doc_is_container(one) ? children_equal(doc, one, other, is_strict)
                                 : strings_equal(doc, one, other);
}
