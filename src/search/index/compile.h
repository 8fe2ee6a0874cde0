/*
 * compile.h — turns the syntax tree of a query into matchers over the terms of an index.
 */
#pragma once

#include "search/index/matcher.h"

/* The numbers of index_statistics.  From the last on, each QUERY_WORD in turn has the documents
 * with its stem. */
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
/* Must follow before anything but matcher_probe.  It orders intersections, and gathers the ranges
 * for which that is cheaper than to test so many candidates. */
void compile_plan(struct compiled *compiled, const struct index_view *view, struct matcher *root,
                  uint64_t candidates);
/* Matches the documents with any word of the stem. */
struct matcher *compile_stem(struct compiled *compiled, const struct index_view *view,
                             const struct stem *stem);
