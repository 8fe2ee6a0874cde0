/*
 * expression.h — parses the expressions of APPLY and FILTER into syntax trees.
 *
 * The operators, from lowest to highest precedence, are: ||, &&, !, comparisons, + and -, * / and
 * %, a sign, ^.  As in Redis, a minus in front of a number is part of the number, so -2^2 is 4.
 *
 * Read next: result/expression_eval.h.
 */
#pragma once

#include "search/query/query.h"

enum expression_kind {
    EXPRESSION_NULL,
    EXPRESSION_NUMBER,
    EXPRESSION_TEXT,
    EXPRESSION_COLUMN,
    /* The function exists(), which tests whether `column` has a value. */
    EXPRESSION_EXISTS,
    /* The next three kinds short-circuit: they evaluate only the operands that they need. */
    EXPRESSION_OR,
    EXPRESSION_AND,
    EXPRESSION_CASE,
    /* A call of `function`, which covers all other operators and functions. */
    EXPRESSION_CALL,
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
    /* The value of a string literal, or the name of a column. */
    struct slice text;
    /* The first operand.  The other operands follow it through `next`. */
    struct expression *operands;
    /* The next operand of the same parent. */
    struct expression *next;
};

/* The parser state and size counters that all expressions of one request share. */
struct expression_context {
    struct arena *arena;
    /* The request's options, which supply the values of $parameters. */
    const struct query_options *options;
    struct search_error *error;
    /* Resolves a column name to its number.  On failure it sets the error and returns false. */
    bool (*find_column)(void *owner, struct slice name, uint32_t *out);
    void *owner;
    uint32_t node_count;
    size_t text_bytes;
};

/* Parses an untrusted expression into a tree that borrows `text`.  Returns NULL and sets
 * context->error if the expression is invalid. */
[[nodiscard]] struct expression *expression_parse(struct expression_context *context,
                                                  struct slice text);
const char *search_function_name(enum search_function function);
