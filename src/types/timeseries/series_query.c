/*
 * series_query.c — see series_query.h.  Errors are found in the same order as in Redis.
 */
#include "types/timeseries/series_query.h"

#include "base/compare.h"
#include "base/text.h"

#include <stdlib.h>

static bool is_either(struct slice word, const char *name, const char *sign)
{
    return slice_equal_nocase(word, name) || slice_equal(word, slice_from(sign));
}

/* The word COUNT is no option where it names an aggregator or a reducer. */
static const char *count_read(struct series_words words, struct series_query *query)
{
    struct series_words rest = words;
    int64_t count = 0;
    do {
        if (!series_option(rest, "count", &rest)) {
            return NULL;
        }
    } while (rest.argv - words.argv >= 2 && (slice_equal_nocase(rest.argv[-2], "aggregation") ||
                                             slice_equal_nocase(rest.argv[-2], "reduce")));
    if (rest.count == 0) {
        return "ERR TSDB: COUNT argument is missing";
    }
    if (!text_to_i64(rest.argv[0], &count)) {
        return "ERR TSDB: Couldn't parse COUNT";
    }
    query->rows_max = (uint64_t)count;
    return count < 1 ? "ERR TSDB: Invalid COUNT value" : NULL;
}

const char *series_aggregation_read(struct series_words words, struct series_query *query)
{
    static const char unknown[] = "ERR TSDB: Unknown aggregation type";
    int64_t duration = 0;
    if (words.count < 2 || !text_to_i64(words.argv[1], &duration)) {
        return "ERR TSDB: Couldn't parse AGGREGATION";
    }
    struct slice list = words.argv[0];
    query->aggregators_count = 0;
    for (size_t begin = 0, end = 0; begin <= list.size; begin = ++end) {
        while (end < list.size && list.data[end] != ',') {
            end += 1;
        }
        if (end == begin) {
            return list.size == 0 ? unknown : "ERR TSDB: Empty aggregation type in list";
        }
        if (query->aggregators_count == SERIES_QUERY_AGGREGATORS_MAX) {
            return "ERR TSDB: Too many aggregation types";
        }
        if (!series_aggregator_find(slice_make(list.data + begin, end - begin),
                                    &query->aggregators[query->aggregators_count++])) {
            return unknown;
        }
    }
    query->duration = (uint64_t)duration;
    return duration <= 0 ? "ERR TSDB: bucketDuration must be greater than zero" : NULL;
}

/* Reads AGGREGATION, and the two options that must follow it directly. */
static const char *buckets_read(struct series_words words, struct series_query *query)
{
    struct series_words first, rest;
    if (!series_option(words, "aggregation", &first)) {
        return NULL;
    }
    const char *error = series_aggregation_read(first, query);
    if (error != NULL) {
        return error;
    }
    query->shows_empty = series_option(words, "empty", &rest);
    if (query->shows_empty && rest.argv - first.argv != 3 && rest.argv - first.argv != 5) {
        return "ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag";
    }
    if (!series_option(words, "buckettimestamp", &rest)) {
        return NULL;
    }
    if (rest.argv - first.argv != 3 && rest.argv - first.argv != 4) {
        return "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION "
               "flag";
    }
    if (rest.count == 0) {
        return series_bad_arity;
    }
    if (is_either(rest.argv[0], "end", "+")) {
        query->shown_offset = query->duration;
    } else if (is_either(rest.argv[0], "mid", "~")) {
        query->shown_offset = query->duration / 2;
    } else if (!is_either(rest.argv[0], "start", "-")) {
        return "ERR TSDB: unknown BUCKETTIMESTAMP parameter";
    }
    return NULL;
}

static const char *alignment_read(struct series_words words, const struct slice bounds[2],
                                  struct series_query *query)
{
    if (!series_option(words, "align", &words)) {
        return NULL;
    }
    if (words.count == 0) {
        return series_bad_arity;
    }
    bool is_start = is_either(words.argv[0], "start", "-");
    bool is_end = is_either(words.argv[0], "end", "+");
    if (is_start || is_end) {
        query->alignment = is_start ? query->from : query->to;
    } else if (!series_time_read(words.argv[0], &query->alignment)) {
        return "ERR TSDB: unknown ALIGN parameter";
    }
    if (query->aggregators_count == 0) {
        return "ERR TSDB: ALIGN parameter can only be used with AGGREGATION";
    }
    if (is_start && slice_equal(bounds[0], slice_from("-"))) {
        return "ERR TSDB: start alignment can only be used with explicit start timestamp";
    }
    if (is_end && slice_equal(bounds[1], slice_from("+"))) {
        return "ERR TSDB: end alignment can only be used with explicit end timestamp";
    }
    return NULL;
}

static const char *values_read(struct series_words words, struct series_query *query)
{
    query->filters_values = series_option(words, "filter_by_value", &words);
    if (!query->filters_values) {
        return NULL;
    }
    if (words.count < 2) {
        return "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing";
    }
    if (!text_to_double(words.argv[0], &query->least)) {
        return "ERR TSDB: Couldn't parse MIN";
    }
    return text_to_double(words.argv[1], &query->most) ? NULL : "ERR TSDB: Couldn't parse MAX";
}

static const char *times_read(struct series_words words, struct series_query *query)
{
    if (!series_option(words, "filter_by_ts", &words)) {
        return NULL;
    }
    uint32_t count = 0;
    while (count < min_u64(words.count, SERIES_QUERY_TIMES_MAX) &&
           series_time_read(words.argv[count], &query->times[count])) {
        count += 1;
    }
    qsort(query->times, count, sizeof(query->times[0]), compare_u64);
    query->times_count = count;
    return count == 0 ? "ERR TSDB: FILTER_BY_TS one or more arguments are missing" : NULL;
}

const char *series_query_read(struct series_words words, bool is_reverse, struct series_query *out)
{
    struct series_words options = series_words_from(words, 2), rest;
    *out = (struct series_query){
        .is_reverse = is_reverse,
        .wants_open_bucket = series_option(options, "latest", &rest),
        .rows_max = UINT64_MAX,
    };
    const char *error = series_bounds_read(words.argv, &out->from, &out->to);
    error = error != NULL ? error : count_read(options, out);
    error = error != NULL ? error : buckets_read(options, out);
    error = error != NULL ? error : alignment_read(options, words.argv, out);
    error = error != NULL ? error : values_read(options, out);
    return error != NULL ? error : times_read(options, out);
}
