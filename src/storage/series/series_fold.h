/*
 * series_fold.h — buckets of time, and the aggregators that fold a bucket's samples into one value.
 *
 * The code is pure, and gives the same bits on every machine.  Samples may come in either order of
 * time; "first" and "last" refer to that order.  The arithmetic is done in the same order as in
 * Redis, so that results agree to the last digit.
 */
#pragma once

#include "storage/series/series_chunk.h"

/* The numbers are those of RDB. */
enum series_aggregator {
    SERIES_MIN = 1,
    SERIES_MAX,
    SERIES_SUM,
    SERIES_AVG,
    SERIES_COUNT,
    SERIES_FIRST,
    SERIES_LAST,
    SERIES_RANGE,
    SERIES_STD_P,
    SERIES_STD_S,
    SERIES_VAR_P,
    SERIES_VAR_S,
    SERIES_TWA,
    SERIES_COUNT_NAN,
    SERIES_COUNT_ALL,
    SERIES_AGGREGATORS_END,
};

/* Returns the name in lower case. */
const char *series_aggregator_name(enum series_aggregator aggregator);
[[nodiscard]] bool series_aggregator_find(struct slice name, enum series_aggregator *out);

/* The times from `start` to just before `end`.  A bucket that would begin before 0 is shorter. */
struct series_bucket {
    uint64_t start, end;
};

/* Returns the bucket of `time`, among buckets of `duration` of which one begins at `alignment`.
 * No argument may exceed SERIES_TIME_MAX, and `duration` must not be 0. */
static inline struct series_bucket series_bucket_of(uint64_t time, uint64_t duration,
                                                    uint64_t alignment)
{
    uint64_t offset = (time + (duration - alignment % duration)) % duration;
    return (struct series_bucket){ time > offset ? time - offset : 0, time + (duration - offset) };
}

/* What an aggregator has seen of one bucket. */
struct series_fold {
    enum series_aggregator aggregator;
    /* The number of samples that the aggregator has taken.  Most leave out NaN. */
    uint64_t count;
    /*                    value             other
     *   sum, avg         the sum           -
     *   first, last      that value        -
     *   min, max, range  the greatest      the least
     *   std, var         the sum           the sum of squares
     *   twa              the area so far   the value of the previous sample */
    double value, other;
    /* For avg: true if the sum has overflowed, so that `value` is the mean instead. */
    bool is_mean;
    /* For twa: true if series_fold_enter has given a sample outside the bucket. */
    bool has_neighbour;
    /* For twa: the time at which the area begins, and the time of the previous sample. */
    uint64_t begun, previous;
};

struct series_fold series_fold_begin(enum series_aggregator aggregator);
/* Empties the fold for the next bucket.  Only `last` keeps its value, for empty buckets. */
void series_fold_reset(struct series_fold *fold);
void series_fold_add(struct series_fold *fold, const uint64_t *times, const double *values,
                     uint32_t count);
/* Returns the bucket's value.  Without samples that is 0 for sums and counts, and mostly NaN. */
double series_fold_result(const struct series_fold *fold);

/* These extend the area of twa to an `edge` of its bucket, along the line to a `neighbour` beyond
 * that edge, which is not NaN.  series_fold_enter precedes the bucket's samples, and
 * series_fold_leave follows them.  They do nothing for other aggregators. */
void series_fold_enter(struct series_fold *fold, struct series_sample neighbour, uint64_t edge);
void series_fold_leave(struct series_fold *fold, struct series_sample neighbour, uint64_t edge);
/* Returns the value at `time` on the line through two samples, between which it lies. */
double series_interpolate(struct series_sample one, struct series_sample other, uint64_t time);
