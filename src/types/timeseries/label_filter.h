/*
 * label_filter.h — the conditions on labels by which a query chooses time series.
 *
 *   l=v   l=(a,b)    the series has the label, with one of these values
 *   l!=v  l!=(a,b)   the opposite, which also holds for a series without the label
 *   l!=              the series has the label
 *   l=               it does not
 */
#pragma once

#include "base/yield_pacing.h"
#include "types/timeseries/series_arguments.h"

struct label_condition {
    struct slice name;
    /* True if the condition holds for the series that do not have such a label. */
    bool is_negated;
    /* True if every value counts, so that none is listed. */
    bool takes_any_value;
    /* The values are sorted, and lie at this position of label_filter.values. */
    uint32_t first, count;
};

/* A filter borrows the words that it was read from.  A zeroed struct is empty. */
struct label_filter {
    struct label_condition *conditions;
    uint32_t count;
    struct slice *values;
    uint32_t values_count, values_capacity;
};

/* Returns true if only series with one of the condition's values can match.  Every filter has such
 * a condition. */
static inline bool label_condition_selects(const struct label_condition *condition)
{
    return !condition->is_negated && !condition->takes_any_value;
}

/* Reads one condition from each word.  Returns NULL, or the error.  The filter has to be freed in
 * both cases. */
const char *label_filter_read(struct series_words words, struct label_filter *filter);
void label_filter_free(struct label_filter *filter);
/* Returns true if encoded labels meet all conditions, and false if they do not or the pace is
 * cancelled. */
bool label_filter_matches(const struct label_filter *filter, struct slice labels,
                          struct pace *pace);
