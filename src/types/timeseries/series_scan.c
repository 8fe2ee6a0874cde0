/*
 * series_scan.c — see series_scan.h.
 */
#include "types/timeseries/series_scan.h"

#include "base/compare.h"

#include <stdlib.h>

/* The work of finding a row of the series, and of one value of the result. */
enum { ROW_WORK = 16, VALUE_WORK = 8 };

/* A fold takes `first` and `last` by the order in which it gets its samples. */
static enum series_aggregator fold_for(const struct series_query *query, uint32_t column)
{
    enum series_aggregator aggregator = query->aggregators[column];
    bool is_swapped = query->is_reverse && !query->follows_8_8;
    return is_swapped && aggregator == SERIES_FIRST  ? SERIES_LAST
           : is_swapped && aggregator == SERIES_LAST ? SERIES_FIRST
                                                     : aggregator;
}

/* Begins a cursor over those times from `from` to `to` that FILTER_BY_TS may let pass. */
static void cursor_begin_filtered(struct series_cursor *cursor, const struct series_scan *scan,
                                  uint64_t from, uint64_t to, bool is_reverse)
{
    const struct series_query *query = scan->query;
    if (query->times_count > 0) {
        from = max_u64(from, query->times[0]);
        to = min_u64(to, query->times[query->times_count - 1]);
    }
    series_cursor_begin(cursor, scan->series, from, to, is_reverse);
}

void series_scan_begin(struct series_scan *scan, const struct series *series,
                       const struct series_query *query)
{
    scan->series = series;
    scan->query = query;
    cursor_begin_filtered(&scan->cursor, scan, query->from, query->to, query->is_reverse);
    uint64_t open = query->open_bucket.time;
    scan->owes_open_bucket = query->has_open_bucket && open >= query->from && open <= query->to &&
                             (open > series->newest || series_is_empty(series));
    scan->work = scan->rows = scan->empty_buckets = 0;
    scan->is_drained = scan->is_open = scan->has_opened = scan->is_searching = false;
    scan->sides_known = 0;
    scan->twa = NULL;
    for (uint32_t i = 0; i < query->aggregators_count; i++) {
        scan->folds[i] = series_fold_begin(fold_for(query, i));
        scan->twa = query->aggregators[i] == SERIES_TWA ? &scan->folds[i] : scan->twa;
    }
    scan->has_gap = query->shows_empty && query->from <= query->to &&
                    (scan->twa != NULL || !query->follows_8_8);
    scan->gap_time = query->is_reverse ? query->to : query->from;
}

/* ── samples ─────────────────────────────────────────────────────────────────────────────────── */

static bool passes(const struct series_query *query, uint64_t time, double value)
{
    return (!query->filters_values || (value >= query->least && value <= query->most)) &&
           (query->times_count == 0 ||
            bsearch(&time, query->times, query->times_count, sizeof(time), compare_u64) != NULL);
}

static bool batch_next(struct series_scan *scan)
{
    struct series_cursor *cursor = &scan->cursor;
    if (!(scan->owes_open_bucket && scan->query->is_reverse) && series_cursor_fill(cursor)) {
        return true;
    }
    cursor->at = 0;
    cursor->batch.count = scan->owes_open_bucket;
    cursor->batch.times[0] = scan->query->open_bucket.time;
    cursor->batch.values[0] = scan->query->open_bucket.value;
    scan->owes_open_bucket = false;
    return cursor->batch.count > 0;
}

static void refill(struct series_scan *scan)
{
    const struct series_query *query = scan->query;
    struct series_batch *batch = &scan->cursor.batch;
    scan->is_drained = !batch_next(scan);
    scan->work += ROW_WORK + (uint64_t)batch->count * series_query_columns(query);
    if (!query->filters_values && query->times_count == 0) {
        return;
    }
    uint32_t kept = 0;
    scan->work += (uint64_t)batch->count * (query->times_count > 0 ? VALUE_WORK : 1);
    for (uint32_t i = 0; i < batch->count; i++) {
        batch->times[kept] = batch->times[i];
        batch->values[kept] = batch->values[i];
        kept += passes(query, batch->times[i], batch->values[i]);
    }
    batch->count = kept;
}

static struct series_sample next_sample(const struct series_scan *scan)
{
    const struct series_cursor *cursor = &scan->cursor;
    return (struct series_sample){ cursor->batch.times[cursor->at],
                                   cursor->batch.values[cursor->at] };
}

/* Looks for the last neighbour before `time` if `is_before`, and otherwise for the first from
 * `time` on.  It reads one chunk.  If it returns false, the next search has to be the same one. */
static bool neighbour_find(struct series_scan *scan, uint64_t time, bool is_before,
                           struct series_neighbour *out)
{
    const struct series_query *query = scan->query;
    const struct series_batch *batch = &scan->search.batch;
    *out = (struct series_neighbour){ 0 };
    if (is_before && time == 0) {
        return true;
    }
    uint64_t from = is_before ? 0 : time, to = is_before ? time - 1 : SERIES_TIME_MAX;
    if (!scan->is_searching && query->follows_8_8) {
        series_cursor_begin(&scan->search, scan->series, from, to, is_before);
    } else if (!scan->is_searching) {
        cursor_begin_filtered(&scan->search, scan, from, to, is_before);
    }
    bool has_samples = series_cursor_fill(&scan->search);
    scan->work += SERIES_CHUNK_SAMPLES;
    for (uint32_t i = 0; i < batch->count && !out->is_there; i++) {
        out->sample = (struct series_sample){ batch->times[i], batch->values[i] };
        out->is_there = !isnan(out->sample.value) &&
                        (query->follows_8_8 || passes(query, out->sample.time, out->sample.value));
        scan->work += query->times_count > 0 ? VALUE_WORK : 1;
    }
    scan->is_searching = has_samples && !out->is_there;
    return !scan->is_searching;
}

/* ── buckets ─────────────────────────────────────────────────────────────────────────────────── */

static bool bucket_has(struct series_bucket bucket, uint64_t time)
{
    return time - bucket.start < bucket.end - bucket.start;
}

/* Returns the part of the current bucket over which twa averages. */
static struct series_bucket clipped(const struct series_scan *scan)
{
    return (struct series_bucket){ max_u64(scan->bucket.start, scan->query->from),
                                   min_u64(scan->bucket.end, scan->query->to) };
}

/* Looks for the neighbours on both sides of the current bucket's start.  A run of empty buckets has
 * the same ones, so they are looked up once.  Returns false if it has to be called again. */
static bool sides_find(struct series_scan *scan)
{
    enum { NONE, BEFORE, BOTH, ALL };
    uint64_t start = clipped(scan).start;
    if (scan->sides_known == ALL && ((scan->before.is_there && scan->before.sample.time >= start) ||
                                     (scan->after.is_there && scan->after.sample.time < start))) {
        scan->sides_known = NONE;
    }
    if (scan->sides_known == NONE) {
        scan->sides_known += neighbour_find(scan, start, /* is_before= */ true, &scan->before);
    }
    if (scan->sides_known == BEFORE) {
        scan->sides_known += neighbour_find(scan, start, /* is_before= */ false, &scan->after);
    }
    if (scan->sides_known == BOTH) {
        bool is_before = scan->before.is_there;
        uint64_t time = is_before ? scan->before.sample.time : scan->after.sample.time + 1;
        scan->sides_known += scan->twa == NULL || is_before == scan->after.is_there ||
                             neighbour_find(scan, time, is_before, &scan->beyond);
    }
    return scan->sides_known == ALL;
}

/* Returns the twa of a bucket without numbers.  Beyond the series' first or last number, that
 * number holds for half of the distance to its own neighbour. */
static double twa_of_empty(const struct series_scan *scan)
{
    struct series_bucket span = clipped(scan);
    struct series_sample before = scan->before.sample, after = scan->after.sample;
    if (scan->before.is_there && scan->after.is_there) {
        return (series_interpolate(before, after, span.start) +
                series_interpolate(before, after, span.end)) /
               2;
    }
    if (scan->before.is_there && scan->beyond.is_there &&
        before.time + (before.time - scan->beyond.sample.time) / 2 > span.start) {
        return before.value;
    }
    if (scan->after.is_there && scan->beyond.is_there &&
        span.end + (scan->beyond.sample.time - after.time) / 2 > after.time) {
        return after.value;
    }
    return NAN;
}

/* Returns true if a column of the current bucket gets its value from the neighbours. */
static bool is_guessed(const struct series_scan *scan, uint32_t column)
{
    enum series_aggregator aggregator = scan->query->aggregators[column];
    return scan->folds[column].count == 0 &&
           (aggregator == SERIES_TWA || (aggregator == SERIES_LAST && !scan->query->follows_8_8));
}

/* Looks for the neighbours that the current bucket's values need.  Returns false if it has to be
 * called again. */
static bool guesses_prepare(struct series_scan *scan)
{
    for (uint32_t i = 0; i < scan->query->aggregators_count; i++) {
        if (is_guessed(scan, i)) {
            return sides_find(scan);
        }
    }
    return true;
}

static double column_value(const struct series_scan *scan, uint32_t column)
{
    enum series_aggregator aggregator = scan->query->aggregators[column];
    if (is_guessed(scan, column)) {
        return aggregator == SERIES_TWA ? twa_of_empty(scan)
               : scan->before.is_there  ? scan->before.sample.value
                                        : NAN;
    }
    /* The fold of a reversed `first` would still have the previous bucket's value. */
    bool is_missing = aggregator == SERIES_FIRST && scan->folds[column].count == 0;
    return is_missing ? NAN : series_fold_result(&scan->folds[column]);
}

/* Opens the bucket of the next sample.  Returns false if it has to be called again. */
static bool bucket_open(struct series_scan *scan)
{
    const struct series_query *query = scan->query;
    scan->bucket = series_bucket_of(next_sample(scan).time, query->duration, query->alignment);
    if (scan->twa != NULL) {
        struct series_bucket span = clipped(scan);
        uint64_t edge = query->is_reverse ? span.end : span.start;
        /* A sample at the very end of the range is inside the bucket. */
        uint64_t outside = query->is_reverse ? min_u64(scan->bucket.end, query->to + 1) : edge;
        if (!scan->has_opened &&
            !neighbour_find(scan, outside, !query->is_reverse, &scan->previous)) {
            return false;
        }
        for (uint32_t i = 0; scan->previous.is_there && i < query->aggregators_count; i++) {
            series_fold_enter(&scan->folds[i], scan->previous.sample, edge);
        }
    }
    scan->is_open = scan->has_opened = true;
    return true;
}

/* Adds the batch's next samples that belong to the open bucket.  Returns true if that is all of
 * them, so that the next batch may have more. */
static bool bucket_fill(struct series_scan *scan)
{
    struct series_cursor *cursor = &scan->cursor;
    const struct series_batch *batch = &cursor->batch;
    uint32_t begin = cursor->at, end = begin;
    if (bucket_has(scan->bucket, batch->times[batch->count - 1])) {
        end = batch->count;
    }
    while (end < batch->count && bucket_has(scan->bucket, batch->times[end])) {
        end += 1;
    }
    for (uint32_t i = 0; i < scan->query->aggregators_count; i++) {
        series_fold_add(&scan->folds[i], &batch->times[begin], &batch->values[begin], end - begin);
    }
    cursor->at = end;
    return end == batch->count;
}

/* Extends the area of twa to the far edge of the open bucket.  Returns false if it has to be called
 * again. */
static bool twa_leave(struct series_scan *scan)
{
    const struct series_query *query = scan->query;
    struct series_bucket span = clipped(scan);
    struct series_neighbour next;
    scan->previous = (struct series_neighbour){ scan->twa->count > 0,
                                                { scan->twa->previous, scan->twa->other } };
    if (scan->is_drained) {
        uint64_t outside =
            query->is_reverse ? span.start : min_u64(scan->bucket.end, query->to + 1);
        if (!neighbour_find(scan, outside, query->is_reverse, &next)) {
            return false;
        }
    } else {
        next = (struct series_neighbour){ !isnan(next_sample(scan).value), next_sample(scan) };
    }
    for (uint32_t i = 0; next.is_there && i < query->aggregators_count; i++) {
        series_fold_leave(&scan->folds[i], next.sample, query->is_reverse ? span.start : span.end);
    }
    return true;
}

/* Makes the current bucket a row, and moves on to the next.  Returns false if it is not shown. */
static bool bucket_close(struct series_scan *scan, struct series_row *out)
{
    const struct series_query *query = scan->query;
    bool is_shown = query->shows_empty;
    for (uint32_t i = 0; i < query->aggregators_count; i++) {
        is_shown |= scan->folds[i].count > 0;
    }
    for (uint32_t i = 0; i < query->aggregators_count; i++) {
        out->values[i] = column_value(scan, i);
        series_fold_reset(&scan->folds[i]);
    }
    out->time = min_u64(scan->bucket.start + query->shown_offset, SERIES_TIME_MAX);
    scan->work += (uint64_t)query->aggregators_count * VALUE_WORK;
    scan->is_open = false;
    scan->has_gap = query->shows_empty && (query->is_reverse ? scan->bucket.start > query->from
                                                             : scan->bucket.end <= query->to);
    scan->gap_time = query->is_reverse ? scan->bucket.start - 1 : scan->bucket.end;
    return is_shown;
}

/* Returns true if an empty bucket comes next, and makes it the current one. */
static bool gap_continues(struct series_scan *scan)
{
    const struct series_query *query = scan->query;
    if (!scan->has_gap) {
        return false;
    }
    scan->bucket = series_bucket_of(scan->gap_time, query->duration, query->alignment);
    return scan->is_drained ? scan->twa != NULL || !query->follows_8_8
                            : !bucket_has(scan->bucket, next_sample(scan).time);
}

static enum series_step next_bucket(struct series_scan *scan, struct series_row *out)
{
    if (!scan->is_open && gap_continues(scan)) {
        bool needs_sides =
            scan->query->follows_8_8 ? scan->twa != NULL : !scan->has_opened || scan->is_drained;
        if (!(needs_sides ? sides_find(scan) : guesses_prepare(scan))) {
            return SERIES_BUSY;
        }
        if (!needs_sides || (scan->before.is_there && scan->after.is_there)) {
            (void)bucket_close(scan, out);
            return ++scan->empty_buckets > SERIES_EMPTY_BUCKETS_MAX ? SERIES_TOO_SPARSE
                                                                    : SERIES_ROW;
        }
    }
    if (!scan->is_open && scan->is_drained) {
        return SERIES_END;
    }
    if ((!scan->is_open && !bucket_open(scan)) || (!scan->is_drained && bucket_fill(scan)) ||
        !guesses_prepare(scan) || (scan->twa != NULL && !twa_leave(scan))) {
        return SERIES_BUSY;
    }
    return bucket_close(scan, out) ? SERIES_ROW : SERIES_BUSY;
}

enum series_step series_scan_next(struct series_scan *scan, struct series_row *out)
{
    struct series_cursor *cursor = &scan->cursor;
    enum series_step step = SERIES_END;
    if (scan->rows == scan->query->rows_max) {
        return step;
    }
    if (cursor->at == cursor->batch.count && !scan->is_drained) {
        refill(scan);
        return SERIES_BUSY;
    }
    if (scan->query->aggregators_count > 0) {
        step = next_bucket(scan, out);
    } else if (!scan->is_drained) {
        out->time = cursor->batch.times[cursor->at];
        out->values[0] = cursor->batch.values[cursor->at++];
        scan->work += 1;
        step = SERIES_ROW;
    }
    scan->rows += step == SERIES_ROW;
    return step;
}
