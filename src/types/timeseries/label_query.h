/*
 * label_query.h — the arguments of TS.QUERYINDEX, TS.MGET, TS.MRANGE and TS.MREVRANGE.
 *
 * Read next: label_index.h, label_result.h, request/exec/query/series_subquery.c.
 */
#pragma once

#include "storage/kv/read_view.h"
#include "types/timeseries/label_filter.h"
#include "types/timeseries/series_query.h"

enum label_query_kind { LABEL_QUERY_NAMES, LABEL_QUERY_NEWEST, LABEL_QUERY_RANGES };

/* A query borrows the command that it was read from. */
struct label_query {
    enum label_query_kind kind;
    struct label_filter filter;
    /* What is asked of each series.  TS.MGET asks for the first row of all in reverse. */
    struct series_query range;
    /* True if WITHLABELS was given. */
    bool shows_all_labels;
    /* The names after SELECTED_LABELS. */
    struct series_words selected;
    bool is_grouped;
    struct slice group_label;
    enum series_aggregator reducer;
};

/* Reads a whole command.  Returns NULL, or the error, which may be series_bad_arity.  The query has
 * to be freed in both cases. */
const char *label_query_read(uint32_t argc, const struct slice *argv, struct label_query *out);

/* Returns the keys that the query may read, for a read view that borrows it. */
struct read_view_scope label_query_scope(const struct label_query *query, uint32_t database);

static inline void label_query_free(struct label_query *query)
{
    label_filter_free(&query->filter);
}
