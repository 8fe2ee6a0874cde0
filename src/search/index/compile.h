/*
 * compile.h — turns the syntax tree of a query into matchers over the terms of an index.
 */
#pragma once

#include "search/index/matcher.h"

/* Positions in the output of index_statistics.  STATISTIC_STEMS + n counts the documents that have
 * the stem of the nth QUERY_WORD. */
enum { STATISTIC_DOCUMENTS, STATISTIC_WORDS, STATISTIC_STEMS };

/* Where the matchers of one query live.  Most need no more than `room`. */
struct compiled {
    struct arena arena;
    uint64_t bytes;
    _Alignas(ARENA_ALIGNMENT) char room[2048];
};

void compiled_init(struct compiled *compiled);
void compiled_free(struct compiled *compiled);
void *compiled_alloc(struct compiled *compiled, size_t size);

/* Without statistics nothing has a score.  NULL: the query exceeds a limit. */
struct matcher *compile_query(struct compiled *compiled, const struct index_view *view,
                              const struct search_query *query, const uint64_t *statistics,
                              struct search_error *error);
/* Matches the documents of the query's keys.  Only current documents are found by key, so there
 * must have been no pause since the view was opened. */
struct matcher *compile_keys(struct compiled *compiled, const struct index_view *view,
                             const struct search_query *query);
struct matcher *compile_both(struct compiled *compiled, const struct index_view *view,
                             struct matcher *one, struct matcher *other);
/* Orders intersections, and gathers the ids of a range if that is cheaper than testing `candidates`
 * documents.  Only matcher_probe works without this call. */
void compile_plan(struct compiled *compiled, const struct index_view *view, struct matcher *root,
                  uint64_t candidates);
/* Matches the documents with any word of the stem, of at most SEARCH_EXPANSIONS_MAX words. */
struct matcher *compile_stem(struct compiled *compiled, const struct index_view *view,
                             const struct stem *stem);
