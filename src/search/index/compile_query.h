/*
 * compile_query.h — compiles the syntax tree of a query into a tree of matchers (iterators) over
 * the terms of an index.
 */
#pragma once

#include "search/index/matcher.h"

/* Positions in the output of index_statistics.  STATISTIC_STEMS + n holds the number of documents
 * that contain the stem of the query's nth word. */
enum { STATISTIC_DOCUMENTS, STATISTIC_WORDS, STATISTIC_STEMS };

/* The memory arena for the matchers of one query.  Most queries fit in the inline buffer `room`. */
struct compiled {
    struct arena arena;
    uint64_t bytes;
    alignas(ARENA_ALIGNMENT) char room[2048];
};

void compiled_init(struct compiled *compiled);
void compiled_free(struct compiled *compiled);
void *compiled_alloc(struct compiled *compiled, size_t size);

/* Compiles a query into a tree of matchers.  If `statistics` is NULL, matches get no scores.
 * Returns NULL and sets the error if the query exceeds a limit. */
struct matcher *compile_query(struct compiled *compiled, const struct index_view *view,
                              const struct search_query *query, const uint64_t *statistics,
                              struct search_error *error);
/* Returns a matcher for the documents of the keys that the query lists (INKEYS). */
struct matcher *compile_keys(struct compiled *compiled, const struct index_view *view,
                             const struct search_query *query);
struct matcher *compile_both(struct compiled *compiled, const struct index_view *view,
                             struct matcher *one, struct matcher *other);
/* Optimises a matcher tree: orders intersections rarest first, and collects the ids in a range if
 * that is cheaper than testing `candidates` documents.  Only matcher_probe may be used without this
 * call. */
void compile_plan(struct compiled *compiled, const struct index_view *view, struct matcher *root,
                  uint64_t candidates);
/* Returns a matcher for the documents that contain any word with this stem.  At most
 * SEARCH_EXPANSIONS_MAX words are considered. */
struct matcher *compile_stem(struct compiled *compiled, const struct index_view *view,
                             const struct stem *stem);
