/*
 * series_scan.h — produces the result of a query over one time series, row by row.
 *
 * The code is pure.  It returns after every chunk that it decodes, so that the caller can pause.
 * The series and the query must not change or move while the scan is in use.
 *
 * A *neighbour* is a sample that is not NaN and passes the filters.  It may lie outside the range.
 *
 * With EMPTY, the buckets between two that have samples are shown too.  The other empty buckets of
 * the range are shown if they have a neighbour on both sides.  In an empty bucket, `last` is the
 * earlier neighbour.  A reversed range has the same buckets.
 *
 * A query that follows Redis 8.8 differs.  Neighbours ignore the filters.  With twa every empty
 * bucket needs both of them, and without it the range's edges have no empty buckets.  `first` and
 * `last` go by the order of the result.
 */
#pragma once

#include "storage/series/series_samples.h"
#include "types/timeseries/series_query.h"

struct series_row {
    uint64_t time;
    /* There are series_query_columns of them. */
    double values[SERIES_QUERY_AGGREGATORS_MAX];
};

enum series_step {
    SERIES_ROW,
    /* There is no row yet, and the scan is to be called again. */
    SERIES_BUSY,
    SERIES_END,
    /* The result has more than SERIES_EMPTY_BUCKETS_MAX empty buckets. */
    SERIES_TOO_SPARSE,
};
#define SERIES_TOO_SPARSE_ERROR "ERR TSDB: too many empty buckets; use COUNT, or longer buckets"

struct series_neighbour {
    bool is_there;
    struct series_sample sample;
};

struct series_scan {
    const struct series *series;
    const struct series_query *query;
    /* The work so far, in units of about what one sample takes to decode. */
    uint64_t work;
    uint64_t rows, empty_buckets;
    /* The cursor's batch holds only samples that have passed the filters. */
    struct series_cursor cursor;
    bool is_drained;
    /* True if the query's open bucket is still to come. */
    bool owes_open_bucket;

    /* True while samples are being added to `bucket`. */
    bool is_open;
    struct series_bucket bucket;
    struct series_fold folds[SERIES_QUERY_AGGREGATORS_MAX];
    /* True if the bucket of `gap_time` is next, unless it turns out to have samples. */
    bool has_gap;
    uint64_t gap_time;
    /* True once a bucket has had samples. */
    bool has_opened;

    /* One of the folds that are for twa, or NULL. */
    const struct series_fold *twa;
    /* For twa: the last number of the previous bucket with samples. */
    struct series_neighbour previous;
    /* The neighbours of the last empty bucket. */
    struct series_neighbour before, after;
    /* For twa: if only one of those two is there, this is the next neighbour on its side. */
    struct series_neighbour beyond;
    /* How many of those three have been looked up. */
    uint32_t sides_known;
    /* If `is_searching`, the search for a neighbour goes on at this cursor. */
    bool is_searching;
    struct series_cursor search;
};

void series_scan_begin(struct series_scan *scan, const struct series *series,
                       const struct series_query *query);
[[nodiscard]] enum series_step series_scan_next(struct series_scan *scan, struct series_row *out);
