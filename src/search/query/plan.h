/*
 * plan.h — what becomes of the matches of a request.  FT.SEARCH is a special case of FT.AGGREGATE.
 *
 * Each match is loaded into a row, which passes through *stages*.  A stage applies and filters row
 * by row, and then either sorts or groups all that are left.  The last stage sorts.  Every node
 * runs the first stage on its own matches; the node that merges finishes it, and runs the others.
 *
 * Columns are numbered through the whole plan.  A GROUPBY begins a new range of them.  The first
 * column of a range identifies the row and breaks ties: it holds the key, or the group's values.
 * Partials list cells by column, so a change of the numbering needs a new cluster version.
 */
#pragma once

#include "search/query/args.h"
#include "search/query/expression.h"
#include "search/query/request.h"

enum plan_source {
    PLAN_COMPUTED,
    PLAN_KEY, /* in its stored form (base/database.h), unless the column is shown */
    PLAN_SCORE,
    PLAN_DISTANCE,
    /* The following read the key's value. */
    PLAN_SORT_VALUE, /* of `field`, as the index would sort it */
    PLAN_HASH_FIELD,
    PLAN_HASH, /* a list of the names and values that no other column shows */
    PLAN_PATH, /* its first match */
    /* Dialect 3 shows the one of a path, and computes with the other. */
    PLAN_MATCHES,     /* all of them, as the text of a JSON array */
    PLAN_FIRST_VALUE, /* the first, or its first element if it is an array */
};

struct plan_column {
    struct slice name;
    enum plan_source source;
    bool is_shown;
    bool is_operand; /* a stage uses it; others are loaded only for rows that are kept */
    bool is_folded;
    uint32_t vector;                  /* PLAN_DISTANCE */
    const struct search_field *field; /* NULL: it is not in the schema */
    struct slice identifier;          /* PLAN_HASH_FIELD */
    struct doc_path *path;            /* of a document, without a field; owned unless `is_twin` */
    uint32_t twin;                    /* PLAN_MATCHES: its PLAN_FIRST_VALUE; 0: none is needed */
    bool is_twin;
};

/* APPLY or FILTER. */
struct plan_step {
    const struct expression *expression;
    bool is_filter;
    uint32_t column;
    struct plan_step *next;
};

struct plan_sort_key {
    uint32_t column;
    bool is_descending;
};

struct plan_sort {
    struct plan_sort_key keys[SEARCH_SORT_KEYS_MAX + 1]; /* the last breaks ties */
    uint32_t key_count;                                  /* 0: the rows keep their order */
    uint32_t offset, limit;
    bool is_unlimited; /* rows beyond `limit` are an error */
};

enum plan_reduction {
    REDUCE_COUNT,
    REDUCE_SUM,
    REDUCE_MIN,
    REDUCE_MAX,
    REDUCE_AVG,
    REDUCE_STDDEV,
    REDUCE_QUANTILE,
    REDUCE_COUNT_DISTINCT,
    REDUCE_TOLIST,
    REDUCE_RANDOM_SAMPLE,
    REDUCE_FIRST_VALUE,
};

struct plan_reducer {
    enum plan_reduction kind;
    uint32_t column;
    double quantile;
    uint32_t sample_size;
    struct plan_sort_key by; /* FIRST_VALUE; column 0: there is no BY */
};

/* The next range of columns begins with its identity, the keys and the reducers. */
struct plan_group {
    uint32_t keys[SEARCH_GROUP_KEYS_MAX];
    uint32_t key_count, reducer_count;
    bool is_input_sorted;
    struct plan_reducer reducers[];
};

struct plan_stage {
    uint32_t first, end; /* the columns of its rows */
    struct plan_step *steps;
    struct plan_group *group; /* NULL: it sorts */
    struct plan_sort sort;
    struct plan_stage *next;
};

struct search_plan {
    struct plan_column *columns; /* owned */
    uint32_t column_count;
    struct plan_stage *stages;
    bool uses_scores;
    bool shows_content;
    uint32_t score_column, sort_key_column; /* WITHSCORES, WITHSORTKEYS; 0: not asked for */
};

/* ── from request.c to plan.c ────────────────────────────────────────────────────────────────── */

enum plan_clause_kind {
    CLAUSE_LOAD,
    CLAUSE_LOAD_ALL,
    CLAUSE_APPLY,
    CLAUSE_FILTER,
    CLAUSE_GROUPBY,
    CLAUSE_REDUCE,
    CLAUSE_SORTBY,
    CLAUSE_LIMIT,
};

/* A clause of FT.AGGREGATE.  Its names are resolved later, since the query defines some. */
struct plan_clause {
    enum plan_clause_kind kind;
    struct slice text; /* an expression, or the name of a reducer */
    struct search_args list;
    struct slice alias;
    uint32_t offset, limit;
    struct plan_clause *next;
};

struct plan_options {
    struct query_options query;
    bool shows_scores;
    struct plan_clause *clauses;
    /* FT.SEARCH */
    bool hides_content, shows_sort_keys, is_descending;
    struct search_args returned; /* `at` is NULL without RETURN */
    struct slice sort_by;
    uint32_t offset, limit;
};

/* Sets the plan of a request that has its query.  It has to be freed, also after false. */
MUST_USE bool search_plan_build(struct search_request *request, const struct plan_options *options,
                                struct search_error *error);
void search_plan_free(struct search_plan *plan); /* NULL is allowed */
