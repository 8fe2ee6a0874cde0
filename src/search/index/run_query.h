/*
 * run_query.h — one evaluation (a *run*) of a query on an index, as a cursor over its hits.
 *
 * A run sees one generation of the index, however long the run or its caller yields.  Only the
 * statistics behind its scores are those of the present.
 */
#pragma once

#include "search/index/index.h"
#include "search/query/query.h"

/* The order of a query's hits.  Ties are broken by key, in descending order if the sort field is
 * descending.  The hits of a KNN query always come by distance. */
enum index_order {
    /* Hits are returned as they are found, so none are buffered in memory. */
    INDEX_UNORDERED,
    INDEX_BY_KEY,
    /* Hits are sorted by score, highest first. */
    INDEX_BY_SCORE,
    /* Hits are sorted by the first value of a field.  Documents without a value come last in both
     * directions. */
    INDEX_BY_FIELD,
};

static inline bool index_can_sort_by(const struct search_field *field)
{
    return field->type == SEARCH_NUMERIC ||
           (field->is_sortable && (field->type == SEARCH_TAG || field->type == SEARCH_TEXT));
}

/* The parameters of a query run.  The run copies this struct, and borrows everything that it points
 * to. */
struct index_search {
    const struct search_query *query;
    const struct index_partitions *partitions;
    uint64_t now_ms;
    enum index_order order;
    /* The field to sort by, for INDEX_BY_FIELD. */
    const struct search_field *sort_field;
    /* True if INDEX_BY_FIELD sorts in descending order. */
    bool is_descending;
    /* True if hits need scores even when they are not sorted by score. */
    bool wants_scores;
    /* The number of hits that the caller expects to fetch.  Fetching more evaluates the query
     * again, for twice as many.  A KNN query starts with its k instead, and continues in the same
     * way. */
    uint32_t expected;
    /* The results of index_statistics summed over all nodes, or NULL to compute them from
     * `partitions` alone. */
    const uint64_t *statistics;
    struct pace *pace;
    /* The pinned generation to search, or NULL for the current one. */
    const struct index_view *as_of;
};

/* One result of a query.  Its slices are valid until the run ends. */
struct index_hit {
    struct slice key;
    uint32_t partition;
    /* The version of the key's value that matched. */
    uint64_t version;
    /* The relevance score.  Only the query's words contribute to it. */
    double score;
    /* The distance to each query vector, indexed by query_vector.number.  It is NaN if the document
     * has no such vector or is outside that vector's range. */
    double distances[SEARCH_QUERY_VECTORS_MAX];
    /* For INDEX_BY_FIELD, true if the document has a value in the sort field. */
    bool has_sort_value;
    double sort_number;
    /* The value of a text or tag sort field.  It is case-folded unless the field has the option
     * UNF. */
    struct slice sort_text;
};

struct index_run;

/* Starts evaluating a query.  Returns NULL and sets the error if the query was cancelled or exceeds
 * a limit. */
[[nodiscard]] struct index_run *index_run_begin(struct search_index *index,
                                                const struct index_search *search,
                                                struct search_error *error);
/* Fetches the next hit.  Returns false if there are no more hits, or if the query was cancelled. */
[[nodiscard]] bool index_run_next(struct index_run *run, struct index_hit *out);
/* Returns the total number of matches, which for KNN is at most k.  An unordered run counts only
 * the hits that it has returned so far. */
uint64_t index_run_total(const struct index_run *run);
uint64_t index_run_bytes(const struct index_run *run);
/* Ends a query run and frees it.  NULL is allowed. */
void index_run_end(struct index_run *run);

/* A callback for each tag, which returns false to stop.  It may yield to the event loop. */
typedef bool index_tag_fn(void *context, struct slice tag);
/* Calls `report` in ascending order for each tag that the field has in a document visible to a
 * query.  Only the generation, partitions, time and pace of `search` are used. */
void index_tags(struct search_index *index, const struct index_search *search,
                const struct search_field *field, index_tag_fn *report, void *context);

/* Returns how many numbers index_statistics produces, which depends only on the query.  They are
 * the document counts that scoring needs, and can be summed across nodes.  A run is safe with any
 * values. */
uint32_t index_statistics_count(const struct search_query *query);
/* Computes the statistics for scoring the query over the given partitions into `out`.  Returns
 * false if it was cancelled. */
bool index_statistics(struct search_index *index, const struct search_query *query,
                      const struct index_partitions *partitions, struct pace *pace, uint64_t *out);
