/*
 * plan.h — the execution plan that turns the matches of a search request into result rows.
 * FT.SEARCH is a special case of FT.AGGREGATE.
 *
 * Each match is loaded into a row, which passes through *stages*.  A stage runs APPLY and FILTER
 * steps row by row, and then either sorts or groups the remaining rows.  The last stage always
 * sorts.  Every node runs the first stage on its own matches.  The node that merges the results
 * finishes that stage, and runs the later stages.
 *
 * Columns are numbered across the whole plan, and each GROUPBY starts a new range of columns.  The
 * first column of a range identifies the row and breaks ties: it holds the key, or the group's
 * values.  The partial results that nodes exchange list cells by column, so a change to the
 * numbering needs a new cluster version.
 */
#pragma once

#include "search/query/args.h"
#include "search/query/expression.h"
#include "search/query/request.h"

enum plan_source {
    PLAN_COMPUTED,
    /* The key's name.  It is in its stored form (base/database_prefix.h), unless the column is
     * shown to the client. */
    PLAN_KEY,
    PLAN_SCORE,
    PLAN_DISTANCE,
    /* The remaining column sources have to read the key's value, and not only the index. */
    /* The value of `field` in the form by which the index would sort it. */
    PLAN_SORT_VALUE,
    PLAN_HASH_FIELD,
    /* The whole hash, as a list of the field names and values that no other column shows. */
    PLAN_HASH,
    /* The first match of a JSON path. */
    PLAN_PATH,
    /* In dialect 3, a JSON path is shown as PLAN_MATCHES, but expressions compute with
     * PLAN_FIRST_VALUE. */
    /* All matches of a JSON path, as the text of a JSON array. */
    PLAN_MATCHES,
    /* The first match of a JSON path, or that match's first element if it is an array. */
    PLAN_FIRST_VALUE,
};

struct plan_column {
    struct slice name;
    enum plan_source source;
    bool is_shown;
    /* True if the plan computes with this column, rather than only showing it.  Other columns are
     * loaded only for the rows that are kept. */
    bool is_operand;
    bool is_folded;
    /* For PLAN_DISTANCE, the number of the query vector. */
    uint32_t vector;
    /* The schema field that the column reads, or NULL if it is not in the schema. */
    const struct search_field *field;
    /* For PLAN_HASH_FIELD, the name of the field in the hash. */
    struct slice identifier;
    /* The compiled JSON path of a column that has no schema field.  The column owns it unless
     * `is_twin` is set. */
    struct doc_path *path;
    /* For PLAN_MATCHES, the number of the PLAN_FIRST_VALUE column for the same path, or 0 if none
     * is needed. */
    uint32_t twin;
    bool is_twin;
};

/* One APPLY or FILTER step, which runs on each row before the rows are sorted or grouped. */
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
    /* The columns to sort by.  The last is the row's identity (its key, or its group's values),
     * which breaks ties. */
    struct plan_sort_key keys[SEARCH_SORT_KEYS_MAX + 1];
    /* The number of sort keys.  If it is 0, the rows keep their order. */
    uint32_t key_count;
    uint32_t offset, limit;
    /* True if the request set no limit of its own, so that more than `limit` rows cause an error
     * instead of being cut off. */
    bool is_unlimited;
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
    /* For FIRST_VALUE, the sort key given with BY.  Its column is 0 if there is no BY. */
    struct plan_sort_key by;
};

/* A GROUPBY with its reducers.  Its output rows start with a column that identifies the group, then
 * its keys, then the reducers' results. */
struct plan_group {
    uint32_t keys[SEARCH_GROUP_KEYS_MAX];
    uint32_t key_count, reducer_count;
    bool is_input_sorted;
    struct plan_reducer reducers[];
};

struct plan_stage {
    /* The range [first, end) of the plan's columns that the rows have in this stage: a run of APPLY
     * and FILTER steps that ends in a sort or GROUPBY. */
    uint32_t first, end;
    struct plan_step *steps;
    /* The GROUPBY that follows this stage's APPLY and FILTER steps, or NULL if a sort follows
     * them. */
    struct plan_group *group;
    struct plan_sort sort;
    struct plan_stage *next;
};

struct search_plan {
    /* The array of all columns, owned by the plan. */
    struct plan_column *columns;
    uint32_t column_count;
    struct plan_stage *stages;
    bool uses_scores;
    bool shows_content;
    /* The columns for WITHSCORES and WITHSORTKEYS, or 0 if the option was not given. */
    uint32_t score_column, sort_key_column;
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

/* One parsed clause of FT.AGGREGATE.  The names in it are resolved later, since the query may
 * define some of them. */
struct plan_clause {
    enum plan_clause_kind kind;
    /* The text of an APPLY or FILTER expression, or the name of a reducer. */
    struct slice text;
    struct search_args list;
    struct slice alias;
    uint32_t offset, limit;
    struct plan_clause *next;
};

struct plan_options {
    struct query_options query;
    bool shows_scores;
    struct plan_clause *clauses;
    /* The remaining fields are options of FT.SEARCH only. */
    bool hides_content, shows_sort_keys, is_descending;
    /* The arguments of RETURN.  returned.at is NULL if there is no RETURN. */
    struct search_args returned;
    struct slice sort_by;
    uint32_t offset, limit;
};

/* Builds request->plan for a request whose query has been parsed.  Returns false and sets the error
 * on failure.  The plan must be freed in either case. */
[[nodiscard]] bool search_plan_build(struct search_request *request,
                                     const struct plan_options *options,
                                     struct search_error *error);
/* Frees what the plan owns.  NULL is allowed. */
void search_plan_free(struct search_plan *plan);
