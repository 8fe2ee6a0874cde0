/*
 * query.h — the syntax tree of a query, with its fields resolved and its parameters bound.
 *
 * Words and tags are unescaped and otherwise raw: the index folds, stems and expands them, and
 * drops stop words.  A node's field has the type that its kind needs, and is indexed.  A tree has
 * at most SEARCH_QUERY_NODES_MAX nodes, and a few levels for each of SEARCH_QUERY_DEPTH_MAX.
 */
#pragma once

#include "base/arena.h"
#include "search/query/schema.h"

enum query_kind {
    QUERY_ALL,
    QUERY_NONE,
    QUERY_AND,          /* of two or more children */
    QUERY_OR,           /* likewise; also @tag:{a|b} */
    QUERY_NOT,          /* of one child */
    QUERY_OPTIONAL,     /* ~child: matches everything, and adds the child's score */
    QUERY_WORD,         /* `term`, in `scope` */
    QUERY_PHRASE,       /* two or more verbatim QUERY_WORD in a row, in one field of `scope` */
    QUERY_TAG,          /* `term`, in `field` */
    QUERY_NUMERIC,      /* `range`, in `field` */
    QUERY_GEO,          /* `circle`, in `field` */
    QUERY_MISSING,      /* ismissing(field) */
    QUERY_VECTOR_RANGE, /* `vector` */
};

enum query_match {
    QUERY_WHOLE,
    QUERY_PREFIX, /* text* */
    QUERY_SUFFIX, /* *text */
    QUERY_INFIX,  /* *text* */
    QUERY_FUZZY,  /* %text%; words only */
};

struct query_term {
    struct slice text; /* empty only with QUERY_WHOLE: the empty value, for INDEXEMPTY */
    enum query_match match;
    uint8_t edits;    /* QUERY_FUZZY: the greatest Levenshtein distance, 1 to 3 */
    bool is_verbatim; /* not to be stemmed */
};

/* The TEXT fields that a word is sought in. */
struct query_scope {
    const uint16_t *fields; /* their numbers */
    uint32_t count;         /* 0: all */
};

struct query_range {
    double min, max; /* may be infinite, or in the wrong order; never NaN */
    bool excludes_min, excludes_max;
};

struct query_circle {
    double longitude, latitude, radius_m;
};

/* KNN or VECTOR_RANGE. */
struct query_vector {
    const struct search_field *field;
    struct slice blob;   /* aligned, of the field's type and size, and finite */
    struct slice name;   /* of the distance in results; size 0: it is not shown */
    uint32_t number;     /* its place in search_query.vectors */
    uint32_t k;          /* KNN; may be 0 */
    uint32_t ef_runtime; /* KNN; by default the field's */
    bool is_exact;       /* KNN with HYBRID_POLICY ADHOC_BF: the graph is not to be used */
    double radius;       /* VECTOR_RANGE, inclusive */
    double epsilon;      /* VECTOR_RANGE; by default the field's */
};

struct query_node {
    enum query_kind kind;
    uint32_t child_count;
    struct query_node *children; /* the first */
    struct query_node *next;     /* sibling */
    double weight;               /* multiplies its score; 1 without =>{$weight: w} */
    const struct search_field *field;
    struct query_scope scope;
    union {
        struct query_term term;
        struct query_range range;
        struct query_circle circle;
        struct query_vector *vector;
    };
};

struct search_query {
    struct query_node *root;                                /* with `knn`, its filter */
    struct query_vector *knn;                               /* NULL: there is none */
    struct query_vector *vectors[SEARCH_QUERY_VECTORS_MAX]; /* the ranges, then `knn` */
    uint32_t vector_count;
    const struct slice *keys; /* INKEYS, in their stored form; NULL: any key may match */
    uint32_t key_count;
    uint32_t node_count;  /* an upper bound */
    uint32_t depth;       /* of its innermost operand */
    bool has_words;       /* there is a QUERY_WORD */
    bool is_tfidf;        /* how they score; else BM25 */
    const char *language; /* for stemming its words; by default the schema's */
};

struct query_param {
    struct slice name, value;
};

struct query_options {
    uint32_t dialect;                 /* 1 to 3; the last two have the same syntax */
    const struct query_param *params; /* sorted by name */
    uint32_t param_count;
    bool unescapes_params; /* as a word or tag, one also stands for its text without escapes */
    bool is_verbatim;
    struct query_scope scope; /* INFIELDS */
    const char *language;     /* NULL: the schema's */
};

/* Of untrusted text.  The tree lives in the arena, and borrows the text, schema and parameters. */
MUST_USE bool search_query_parse(const struct search_schema *schema, struct slice text,
                                 const struct query_options *options, struct arena *arena,
                                 struct search_query *out, struct search_error *error);
