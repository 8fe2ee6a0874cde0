/*
 * path.h — JSONPath (RFC 9535), with what Redis accepts beyond it.
 *
 *   - A *legacy* path lacks the `$`: `.` is the root, and `a.b` or `.a.b` is `$.a.b`.
 *   - A dot may precede a bracket.  A name after a dot may begin with a digit, and hold -`~+#%$^/:
 *   - `a =~ b` is search(a, b).  `in` and `nin` look for a value in an array.
 *   - Arrays and objects are literals, too.
 *   - Any query may be compared: it has a value if it has exactly one match.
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
    const char *error; /* NULL: there is none */
    size_t error_at;
};

static inline bool doc_path_is_root(struct slice text)
{
    return text.size == 1 && (*text.data == '$' || *text.data == '.');
}

bool doc_path_is_legacy(struct slice text);
/* Whether it is short, valid and singular. */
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
