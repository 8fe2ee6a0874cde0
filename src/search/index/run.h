/*
 * run.h — one evaluation of a query: a cursor over its hits.
 *
 * A run sees the documents that the index had when it began, however long it or its caller pauses.
 * So a caller that finds a hit's key changed can test the new value (index_run_test), and take a
 * further hit if that fails.
 */
#pragma once

#include "search/index/index.h"
#include "search/query/query.h"

/* Ties go by key, descending if a field does.  The hits of KNN always come by distance. */
enum index_order {
    INDEX_UNORDERED, /* holds no hits in memory */
    INDEX_BY_KEY,
    INDEX_BY_SCORE, /* the highest first */
    INDEX_BY_FIELD, /* by its first value; documents without one come last in both directions */
};

static inline bool index_can_sort_by(const struct search_field *field)
{
    return field->type == SEARCH_NUMERIC ||
           (field->is_sortable && (field->type == SEARCH_TAG || field->type == SEARCH_TEXT));
}

/* The run copies this, and borrows what it points to. */
struct index_search {
    const struct search_query *query;
    const struct index_partitions *partitions;
    uint64_t now_ms;
    enum index_order order;
    const struct search_field *sort_field; /* INDEX_BY_FIELD */
    bool is_descending;                    /* likewise */
    bool wants_scores;                     /* also in another order than theirs */
    /* The hits that the caller expects to take.  Taking more evaluates the query again, for twice
     * as many.  KNN expects its k, and goes on beyond it in the same way. */
    uint32_t expected;
    const uint64_t *statistics; /* sums of index_statistics; NULL: those of `partitions` */
    struct pace *pace;
};

/* Its slices are valid until the run ends. */
struct index_hit {
    struct slice key;
    uint32_t partition;
    uint64_t version; /* of a value of the key that matches */
    double score;     /* of the words; other clauses add nothing */
    /* By query_vector.number.  NaN: the document has no such vector, or is out of that range. */
    double distances[SEARCH_QUERY_VECTORS_MAX];
    bool has_sort_value; /* INDEX_BY_FIELD */
    double sort_number;
    struct slice sort_text; /* after words_fold, unless the field is UNF */
};

struct index_run;

/* NULL: it was cancelled, or exceeds a limit; see the error. */
MUST_USE struct index_run *index_run_begin(struct search_index *index,
                                           const struct index_search *search,
                                           struct search_error *error);
/* False: there are no more, or the pace is cancelled. */
MUST_USE bool index_run_next(struct index_run *run, struct index_hit *out);
/* All matches; of KNN at most k.  An unordered run counts those that it has returned. */
uint64_t index_run_total(const struct index_run *run);
uint64_t index_run_bytes(const struct index_run *run);
/* Whether another value of the hit's key matches; for KNN, whether it passes the filter and has a
 * vector.  If so the hit is updated, and its sort_text is valid until the next test. */
MUST_USE bool index_run_test(struct index_run *run, struct search_record *record,
                             struct index_hit *hit);
/* It may pause, too.  NULL is allowed. */
void index_run_end(struct index_run *run);

/* Returns whether more are wanted.  It may pause. */
typedef bool index_tag_fn(void *context, struct slice tag);
/* Reports the tags that the field has in the documents which a run would see, in ascending order.
 * Of `search` it reads the partitions, the time and the pace. */
void index_tags(struct search_index *index, const struct index_search *search,
                const struct search_field *field, index_tag_fn *report, void *context);

/* What scores need of the documents in some partitions, as numbers that add up across nodes.
 * Their count depends only on the query.  Any values are safe to pass to a run. */
uint32_t index_statistics_count(const struct search_query *query);
/* False: it was cancelled. */
bool index_statistics(struct search_index *index, const struct search_query *query,
                      const struct index_partitions *partitions, struct pace *pace, uint64_t *out);
