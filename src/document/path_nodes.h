/*
 * path_nodes.h — the syntax tree of a path, which path.c builds and select.c evaluates.
 *
 * Nodes are numbered from 1.  The operands of a node are a list: `child`, and then each `next`.
 */
#pragma once

#include "document/path.h"

enum path_kind {
    /* Segments, whose operands are selectors. */
    PATH_CHILDREN,
    PATH_DESCENDANTS,
    /* Selectors. */
    PATH_NAME,
    PATH_WILDCARD,
    PATH_INDEX,
    PATH_SLICE,
    PATH_FILTER,
    /* Values. */
    PATH_LITERAL,
    PATH_LENGTH,
    PATH_COUNT,
    PATH_VALUE,
    /* Queries, whose operands are segments.  They serve as values and as tests. */
    PATH_RELATIVE,
    PATH_ABSOLUTE,
    /* Tests of tests. */
    PATH_OR,
    PATH_AND,
    PATH_NOT,
    /* Tests of two values. */
    PATH_MATCH,
    PATH_SEARCH,
    PATH_IN,
    PATH_COMPARE,
};

/* How two values can relate.  PATH_ALIKE: they are equal, but of a type without order. */
enum { PATH_UNRELATED = 0, PATH_LESS = 1, PATH_EQUAL = 2, PATH_GREATER = 4, PATH_ALIKE = 8 };

#define PATH_OMITTED INT64_MIN /* a bound of a slice */

struct path_node {
    enum path_kind kind;
    uint32_t child, next;
    uint8_t relations;           /* for which a comparison holds */
    bool is_opposite;            /* of a test of two values */
    uint32_t text_at, text_size; /* in `texts`: a canonical name or literal */
    int64_t start, end, step;    /* of a slice; an index is `start` */
};

static inline struct path_node *path_node(const struct doc_path *path, uint32_t number)
{
    return (struct path_node *)path->nodes.data + (number - 1);
}

static inline struct slice path_text(const struct doc_path *path, const struct path_node *node)
{
    return slice_make(path->texts.data + node->text_at, node->text_size);
}
