/*
 * path.h — JSONPath (RFC 9535), with what Redis accepts beyond it.
 *
 *   - A *legacy* path lacks the `$`: `.` is the root, and `a.b` or `.a.b` is `$.a.b`.
 *   - A dot may precede a bracket.  A name after a dot may begin with a digit, and hold -`~+#%$^/:
 *   - `a =~ b` is search(a, b).  `in` and `nin` look for a value in an array.
 *   - Arrays and objects are literals, too.
 *   - A string may hold control characters as they are.
 *   - Any query may be compared.  The test holds if it does for one of the matches, so never
 *     without one.  `!=` and `nin` are the opposites of `==` and `in`.
 *
 * In filters, against the RFC and as in Redis: false is less than true, `<=` holds for no arrays or
 * objects, an index before the start names the first element, and within a query `@...`, `$` is
 * that query's `@`.
 *
 * A compiled path does not depend on a document, and borrows nothing.
 */
#pragma once

#include "document/document.h"

struct doc_path {
    struct buffer nodes, texts; /* path_nodes.h */
    uint32_t first, last;       /* of its segments; 0: it is the root */
    bool is_legacy;
    bool is_singular;  /* each segment is one name or one index */
    bool multiplies;   /* it has `..` within `..`, or a filter walks from `$` for each value */
    bool has_controls; /* control characters, which release 0.5 refuses */
    /* Set by the caller: filters follow the RFC, and a query of several matches has no value. */
    bool is_0_5;
    const char *error; /* NULL: there is none */
    size_t error_at;
};

static inline bool doc_path_is_root(struct slice text)
{
    return text.size == 1 && (*text.data == '$' || *text.data == '.');
}

bool doc_path_is_legacy(struct slice text);
/* Whether it is short, singular, and valid in every release. */
bool doc_path_is_simple(struct slice text);
/* Of untrusted text.  doc_path_free must follow, also after false. */
MUST_USE bool doc_path_compile(struct slice text, struct doc_path *out);
void doc_path_free(struct doc_path *path);

/* Returns whether more matches are wanted. */
typedef bool doc_match_fn(void *context, const struct doc_value *match);
/* Reports the matches in order.  They are incomplete if the document fails. */
void doc_select(struct doc *doc, const struct doc_path *path, doc_match_fn *report, void *context);

/* For a singular path other than the root: the name that it ends with, or size 0 for an index. */
struct slice doc_path_last_name(const struct doc_path *path);
/* Likewise: its match without the last segment. */
MUST_USE bool doc_select_parent(struct doc *doc, const struct doc_path *path,
                                struct doc_value *out);
