/*
 * series_fold.c — see series_fold.h.
 */
#include "storage/series/series_fold.h"

#include "base/assert.h"

#include <float.h>

static const char *const names[SERIES_AGGREGATORS_END] = {
    "",      "min",   "max",   "sum",   "avg",   "count", "first",    "last",
    "range", "std.p", "std.s", "var.p", "var.s", "twa",   "countnan", "countall",
};

const char *series_aggregator_name(enum series_aggregator aggregator)
{
    return names[aggregator];
}

bool series_aggregator_find(struct slice name, enum series_aggregator *out)
{
    for (*out = SERIES_MIN; *out < SERIES_AGGREGATORS_END; *out += 1) {
        if (slice_equal_nocase(name, names[*out])) {
            return true;
        }
    }
    return false;
}

struct series_fold series_fold_begin(enum series_aggregator aggregator)
{
    struct series_fold fold = { .aggregator = aggregator };
    if (aggregator == SERIES_MIN || aggregator == SERIES_MAX || aggregator == SERIES_RANGE) {
        /* Redis expects these in a rule that has no samples yet. */
        fold.value = -DBL_MAX;
        fold.other = DBL_MAX;
    } else if (aggregator == SERIES_LAST) {
        fold.value = NAN;
    }
    return fold;
}

void series_fold_reset(struct series_fold *fold)
{
    double last = fold->value;
    *fold = series_fold_begin(fold->aggregator);
    fold->value = fold->aggregator == SERIES_LAST ? last : fold->value;
}

/* ── the time-weighted average ───────────────────────────────────────────────────────────────── */

static double distance(uint64_t one, uint64_t other)
{
    return (double)(one < other ? other - one : one - other);
}

double series_interpolate(struct series_sample one, struct series_sample other, uint64_t time)
{
    struct series_sample early = one.time < other.time ? one : other;
    struct series_sample late = one.time < other.time ? other : one;
    return early.value + distance(early.time, time) * (late.value - early.value) /
                             distance(early.time, late.time);
}

static double trapezium(struct series_sample one, struct series_sample other)
{
    return (one.value + other.value) * distance(one.time, other.time) / 2;
}

static void area_add(struct series_fold *fold, struct series_sample sample)
{
    struct series_sample previous = { fold->previous, fold->other };
    if (fold->count > 0) {
        fold->value += trapezium(previous, sample);
    } else if (fold->has_neighbour) {
        double at_edge = series_interpolate(previous, sample, fold->begun);
        fold->value += trapezium((struct series_sample){ fold->begun, at_edge }, sample);
    } else {
        fold->begun = sample.time;
    }
    fold->previous = sample.time;
    fold->other = sample.value;
}

void series_fold_enter(struct series_fold *fold, struct series_sample neighbour, uint64_t edge)
{
    if (fold->aggregator == SERIES_TWA) {
        fold->has_neighbour = true;
        fold->begun = edge;
        fold->previous = neighbour.time;
        fold->other = neighbour.value;
    }
}

void series_fold_leave(struct series_fold *fold, struct series_sample neighbour, uint64_t edge)
{
    if (fold->aggregator == SERIES_TWA && fold->count > 0) {
        struct series_sample last = { fold->previous, fold->other };
        double at_edge = series_interpolate(last, neighbour, edge);
        fold->value += trapezium(last, (struct series_sample){ edge, at_edge });
        fold->previous = edge;
    }
}

/* ── adding ──────────────────────────────────────────────────────────────────────────────────── */

static void mean_add(struct series_fold *fold, double value)
{
    double count = (double)(fold->count + 1);
    if (!fold->is_mean && isinf(fold->value + value) && isfinite(fold->value) && isfinite(value)) {
        fold->value /= fold->count > 0 ? count - 1 : 1;
        fold->is_mean = true;
    }
    bool is_weighted = fold->is_mean && isfinite(fold->value);
    fold->value += is_weighted ? value / count - fold->value / count : value;
}

/* Adds a sample that is not NaN.  With a constant `aggregator` only one case is compiled. */
static ALWAYS_INLINE void number_add(struct series_fold *fold, enum series_aggregator aggregator,
                                     struct series_sample sample)
{
    double value = sample.value;
    if (aggregator == SERIES_SUM) {
        fold->value += value;
    } else if (aggregator == SERIES_VAR_P) {
        fold->value += value;
        fold->other += value * value;
    } else if (aggregator == SERIES_RANGE) {
        fold->value = value > fold->value || fold->count == 0 ? value : fold->value;
        fold->other = value < fold->other || fold->count == 0 ? value : fold->other;
    } else if (aggregator == SERIES_LAST || (aggregator == SERIES_FIRST && fold->count == 0)) {
        fold->value = value;
    } else if (aggregator == SERIES_AVG) {
        mean_add(fold, value);
    } else if (aggregator == SERIES_TWA) {
        area_add(fold, sample);
    }
    fold->count += 1;
}

static ALWAYS_INLINE struct series_fold numbers_add(struct series_fold fold,
                                                    enum series_aggregator aggregator,
                                                    const uint64_t *times, const double *values,
                                                    uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (LIKELY(!isnan(values[i]))) {
            number_add(&fold, aggregator, (struct series_sample){ times[i], values[i] });
        }
    }
    return fold;
}

void series_fold_add(struct series_fold *fold, const uint64_t *times, const double *values,
                     uint32_t count)
{
    switch (fold->aggregator) {
    case SERIES_SUM:
        *fold = numbers_add(*fold, SERIES_SUM, times, values, count);
        return;
    case SERIES_AVG: {
        struct series_fold sum = numbers_add(*fold, SERIES_SUM, times, values, count);
        bool is_plain = isfinite(sum.value) && !fold->is_mean;
        *fold = is_plain ? sum : numbers_add(*fold, SERIES_AVG, times, values, count);
        return;
    }
    case SERIES_MIN:
    case SERIES_MAX:
    case SERIES_RANGE:
        *fold = numbers_add(*fold, SERIES_RANGE, times, values, count);
        return;
    case SERIES_STD_P:
    case SERIES_STD_S:
    case SERIES_VAR_P:
    case SERIES_VAR_S:
        *fold = numbers_add(*fold, SERIES_VAR_P, times, values, count);
        return;
    case SERIES_FIRST:
        *fold = numbers_add(*fold, SERIES_FIRST, times, values, count);
        return;
    case SERIES_LAST:
        *fold = numbers_add(*fold, SERIES_LAST, times, values, count);
        return;
    case SERIES_TWA:
        *fold = numbers_add(*fold, SERIES_TWA, times, values, count);
        return;
    case SERIES_COUNT:
        *fold = numbers_add(*fold, SERIES_COUNT, times, values, count);
        return;
    case SERIES_COUNT_NAN:
        fold->count +=
            count + fold->count - numbers_add(*fold, SERIES_COUNT, times, values, count).count;
        return;
    case SERIES_COUNT_ALL:
        fold->count += count;
        return;
    case SERIES_AGGREGATORS_END:
        break;
    }
    UNREACHABLE();
}

/* ── results ─────────────────────────────────────────────────────────────────────────────────── */

/* Rounding can make the variance of nearly equal values negative, which then counts as 0. */
static double variance_of(const struct series_fold *fold, bool is_of_sample)
{
    double count = (double)fold->count, sum = fold->value, mean = sum / count;
    double variance = (fold->other - 2 * sum * sum / count + mean * mean * count) / count;
    variance = variance < 0 ? 0 : variance;
    return !is_of_sample ? variance : fold->count == 1 ? 0 : variance * count / (count - 1);
}

double series_fold_result(const struct series_fold *fold)
{
    bool is_empty = fold->count == 0;
    switch (fold->aggregator) {
    case SERIES_COUNT:
    case SERIES_COUNT_NAN:
    case SERIES_COUNT_ALL:
        return (double)fold->count;
    case SERIES_SUM:
    case SERIES_LAST:
        return fold->value;
    case SERIES_FIRST:
    case SERIES_MAX:
        return is_empty ? NAN : fold->value;
    case SERIES_MIN:
        return is_empty ? NAN : fold->other;
    case SERIES_RANGE:
        return is_empty ? NAN : fold->value - fold->other;
    case SERIES_AVG:
        return is_empty ? NAN : fold->value / (fold->is_mean ? 1 : (double)fold->count);
    case SERIES_STD_P:
    case SERIES_STD_S:
        return is_empty ? NAN : sqrt(variance_of(fold, fold->aggregator == SERIES_STD_S));
    case SERIES_VAR_P:
    case SERIES_VAR_S:
        return is_empty ? NAN : variance_of(fold, fold->aggregator == SERIES_VAR_S);
    case SERIES_TWA:
        return is_empty ? NAN
               : fold->begun == fold->previous
                   ? fold->other
                   : fold->value / distance(fold->begun, fold->previous);
    case SERIES_AGGREGATORS_END:
        break;
    }
    UNREACHABLE();
}
