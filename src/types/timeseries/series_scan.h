/*
 * series_scan.h — produces the result of a query over one time series, row by row.
 *
 * The code is pure.  It returns after every chunk that it decodes, so that the caller can pause.
 * The series and the query must not change or move while the scan is in use.
 *
 * With EMPTY, the buckets between two that have samples are shown too.  With twa, an empty bucket
 * is shown if and only if the series has a number on both sides of it, even outside the range.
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

/* A sample that is not NaN, or none. */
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

    /* One of the folds that are for twa, or NULL.  The remaining fields are only for twa. */
    const struct series_fold *twa;
    bool has_opened;
    /* The last number of the previous bucket with samples. */
    struct series_neighbour previous;
    /* If `knows_sides`, these are the numbers around the last empty bucket. */
    bool knows_sides;
    struct series_neighbour before, after;
    /* If only one of those two is there, this is the next number on its side. */
    struct series_neighbour beyond;
};

void series_scan_begin(struct series_scan *scan, const struct series *series,
                       const struct series_query *query);
[[nodiscard]] enum series_step series_scan_next(struct series_scan *scan, struct series_row *out);
