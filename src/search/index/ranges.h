/*
 * ranges.h — the clauses QUERY_NUMERIC, QUERY_GEO and QUERY_VECTOR_RANGE.
 *
 * Their structures are not ordered by id.  So a query either gathers all candidates of such a
 * clause first, or tests those of its other clauses one by one.
 */
#pragma once

#include "search/index/contents.h"
#include "search/index/id_set.h"
#include "search/query/query.h"

/* An upper bound of the candidates that the view sees. */
uint64_t ranges_count(const struct index_view *view, const struct query_node *clause);
/* Adds the candidates to a set that has room for ranges_count.  Only those of QUERY_GEO need a
 * test. */
void ranges_gather(const struct index_view *view, const struct query_node *clause,
                   struct id_set *out);
/* Whether a document matches.  It must be visible in the view. */
bool ranges_test(const struct index_view *view, const struct query_node *clause, uint32_t id);
/* The distance to a visible document.  NaN: it has no vector. */
double ranges_distance(const struct index_view *view, const struct query_vector *vector,
                       uint32_t id);
