/*
 * expression.h — the syntax tree of an expression of APPLY or FILTER.
 *
 * From the loosest operator to the tightest: ||, &&, !, comparisons, + and -, * / and %, a sign, ^.
 * As in Redis, the minus of a number belongs to it: -2^2 is 4.
 *
 * Read next: result/evaluate.h.
 */
#pragma once

#include "search/query/query.h"

enum expression_kind {
    EXPRESSION_NULL,
    EXPRESSION_NUMBER,
    EXPRESSION_TEXT,
    EXPRESSION_COLUMN,
    EXPRESSION_EXISTS, /* of `column` */
    /* These evaluate only the operands that they need. */
    EXPRESSION_OR,
    EXPRESSION_AND,
    EXPRESSION_CASE,
    EXPRESSION_CALL, /* any other operator or function */
};

enum search_function {
#define FUNCTION(id, name, min, max, family) FUNCTION_##id,
#include "search/query/functions.def"
#undef FUNCTION
};

struct expression {
    enum expression_kind kind;
    enum search_function function;
    uint32_t column;
    double number;
    struct slice text;           /* of a column: its name */
    struct expression *operands; /* the first */
    struct expression *next;     /* sibling */
};

/* Shared by the expressions of a request. */
struct expression_context {
    struct arena *arena;
    const struct query_options *options; /* for its parameters */
    struct search_error *error;
    /* False: it has set the error. */
    bool (*find_column)(void *owner, struct slice name, uint32_t *out);
    void *owner;
    uint32_t node_count;
    size_t text_bytes;
};

/* Of untrusted text, which the tree borrows.  NULL: see the error. */
MUST_USE struct expression *expression_parse(struct expression_context *context, struct slice text);
const char *search_function_name(enum search_function function);
