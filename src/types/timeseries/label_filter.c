/*
 * label_filter.c — see label_filter.h.
 */
#include "types/timeseries/label_filter.h"

#include "base/array.h"
#include "base/compare.h"

#include <stdlib.h>

static const char malformed[] = "ERR TSDB: failed parsing labels";
static const char too_long[] = "ERR TSDB: the filter has too many conditions or values";

static int compare_values(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static const char *value_add(struct label_filter *filter, struct slice value)
{
    if (value.size == 0) {
        return malformed;
    }
    if (filter->values_count == SERIES_FILTER_VALUES_MAX) {
        return too_long;
    }
    ARRAY_RESERVE(filter->values, filter->values_count, filter->values_capacity, 8);
    filter->values[filter->values_count++] = value;
    return NULL;
}

/* Reads one value, or a list in parentheses, which may be empty. */
static const char *values_read(struct label_filter *filter, struct slice text)
{
    if (text.data[0] != '(') {
        return value_add(filter, text);
    }
    size_t last = text.size - 1;
    const char *error = text.data[last] != ')' ? malformed : NULL;
    for (size_t begin = 1, end = 1; error == NULL && last > 1 && begin <= last; begin = ++end) {
        while (end < last && text.data[end] != ',') {
            end += 1;
        }
        error = value_add(filter, slice_make(text.data + begin, end - begin));
    }
    return error;
}

static const char *condition_read(struct label_filter *filter, struct slice word,
                                  struct label_condition *out)
{
    const char *sign = word.size > 0 ? memchr(word.data, '=', word.size) : NULL;
    size_t at = sign != NULL ? (size_t)(sign - word.data) : 0;
    bool is_unequal = at > 0 && word.data[at - 1] == '!';
    if (at == (size_t)is_unequal) {
        return malformed;
    }
    struct slice text = slice_make(sign + 1, word.size - at - 1);
    *out = (struct label_condition){
        .name = slice_make(word.data, at - is_unequal),
        .is_negated = is_unequal == (text.size > 0),
        .takes_any_value = text.size == 0,
        .first = filter->values_count,
    };
    const char *error = text.size > 0 ? values_read(filter, text) : NULL;
    out->count = filter->values_count - out->first;
    if (error == NULL && out->count > 1) {
        qsort(filter->values + out->first, out->count, sizeof(struct slice), compare_values);
    }
    return error;
}

const char *label_filter_read(struct series_words words, struct label_filter *filter)
{
    bool selects = false;
    if (words.count > SERIES_FILTER_VALUES_MAX) {
        return too_long;
    }
    filter->conditions = mem_alloc((words.count + 1) * sizeof(*filter->conditions));
    for (; filter->count < words.count; filter->count++) {
        struct label_condition *condition = &filter->conditions[filter->count];
        const char *error = condition_read(filter, words.argv[filter->count], condition);
        if (error != NULL) {
            return error;
        }
        selects |= label_condition_selects(condition);
    }
    return selects ? NULL : "ERR TSDB: please provide at least one matcher";
}

void label_filter_free(struct label_filter *filter)
{
    mem_free(filter->conditions);
    mem_free(filter->values);
    *filter = (struct label_filter){ 0 };
}

static bool has_label(const struct label_filter *filter, const struct label_condition *condition,
                      struct slice labels)
{
    struct wire in = wire_of(labels);
    for (struct series_label label; series_label_next(&in, &label);) {
        if (slice_equal(label.name, condition->name) &&
            (condition->takes_any_value ||
             (condition->count > 0 &&
              bsearch(&label.value, filter->values + condition->first, condition->count,
                      sizeof(struct slice), compare_values) != NULL))) {
            return true;
        }
    }
    return false;
}

bool label_filter_matches(const struct label_filter *filter, struct slice labels, struct pace *pace)
{
    for (uint32_t i = 0; i < filter->count; i++) {
        const struct label_condition *condition = &filter->conditions[i];
        if (!pace_spend(pace, sizeof(*condition) + labels.size) ||
            has_label(filter, condition, labels) == condition->is_negated) {
            return false;
        }
    }
    return true;
}
