/*
 * label_query.c — see label_query.h.  Errors are found in the same order as in Redis.
 */
#include "types/timeseries/label_query.h"

#include "base/text.h"
#include "storage/kv/kv_entry.h"
#include "storage/series/series_rules.h"

/* This is Redis's limit. */
enum { SELECTED_MAX = 50 };

static bool ends_selection(struct slice word)
{
    static const char *const options[] = {
        "aggregation", "count", "filter", "filter_by_ts", "filter_by_value",
        "groupby",     "limit", "reduce", "withlabels",
    };
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        if (slice_equal_nocase(word, options[i])) {
            return true;
        }
    }
    return false;
}

static const char *shown_labels_read(struct series_words words, struct label_query *query)
{
    struct series_words names;
    query->shows_all_labels = series_option(words, "withlabels", &names);
    if (!series_option(words, "selected_labels", &names)) {
        return NULL;
    }
    if (query->shows_all_labels) {
        return "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together";
    }
    uint32_t count = 0;
    while (count < names.count && !ends_selection(names.argv[count])) {
        count += 1;
    }
    query->selected = (struct series_words){ names.argv, count };
    return count > SELECTED_MAX ? "ERR TSDB: reached max size for SELECT_LABELS"
           : count == 0         ? "ERR TSDB: SELECT_LABELS should have at least 1 parameter"
                                : NULL;
}

/* Reads the words after GROUPBY. */
static const char *grouping_read(struct series_words words, struct label_query *query)
{
    if (words.count != 3 || !slice_equal_nocase(words.argv[1], "reduce")) {
        return series_bad_arity;
    }
    query->group_label = words.argv[0];
    if (!series_aggregator_find(words.argv[2], &query->reducer) || query->reducer == SERIES_FIRST ||
        query->reducer == SERIES_LAST || query->reducer == SERIES_TWA) {
        return "ERR TSDB: Invalid reducer type";
    }
    return query->range.aggregators_count > 1
               ? "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified"
               : NULL;
}

static const char *ranges_read(struct series_words words, bool is_reverse,
                               struct label_query *query)
{
    struct series_words filter = { 0 }, grouping = { 0 };
    bool has_filter = series_option(words, "filter", &filter);
    query->is_grouped = series_option(words, "groupby", &grouping);
    bool is_in_order = has_filter && query->is_grouped && grouping.count < filter.count;
    if (is_in_order) {
        filter.count -= grouping.count + 1;
        words.count -= grouping.count + 1;
    }
    const char *error =
        words.count < 2 ? series_bad_arity : series_query_read(words, is_reverse, &query->range);
    if (error != NULL || !has_filter) {
        return error != NULL ? error : "ERR TSDB: missing FILTER argument";
    }
    error = shown_labels_read(words, query);
    if (error != NULL) {
        return error;
    }
    if (query->is_grouped && !is_in_order) {
        return "ERR TSDB: GROUPBY should always come after filter";
    }
    error = filter.count == 0 ? "ERR TSDB: missing labels for filter argument"
                              : label_filter_read(filter, &query->filter);
    return error == NULL && query->is_grouped ? grouping_read(grouping, query) : error;
}

static const char *newest_read(struct series_words words, struct label_query *query)
{
    struct series_words rest;
    query->range = (struct series_query){
        .to = SERIES_TIME_MAX,
        .is_reverse = true,
        .wants_open_bucket = series_option(words, "latest", &rest),
        .rows_max = 1,
    };
    if (!series_option(words, "filter", &rest)) {
        return series_bad_arity;
    }
    const char *error = shown_labels_read(words, query);
    return error != NULL ? error : label_filter_read(rest, &query->filter);
}

const char *label_query_read(uint32_t argc, const struct slice *argv, struct label_query *out)
{
    struct series_words words = series_words_from((struct series_words){ argv, argc }, 1);
    *out = (struct label_query){ .kind = LABEL_QUERY_RANGES };
    if (slice_equal_nocase(argv[0], "ts.queryindex")) {
        out->kind = LABEL_QUERY_NAMES;
        return label_filter_read(words, &out->filter);
    }
    if (slice_equal_nocase(argv[0], "ts.mget")) {
        out->kind = LABEL_QUERY_NEWEST;
        return newest_read(words, out);
    }
    return ranges_read(words, slice_equal_nocase(argv[0], "ts.mrevrange"), out);
}

/* With LATEST any series with a rule may be the source of one that matches.  This runs within
 * a write, so it rather says yes than compare many labels. */
static bool may_read(const void *context, struct slice, const struct kv_entry *entry)
{
    enum { COMPARED_BYTES_MAX = 4096 };
    const struct label_query *query = context;
    if (kv_entry_is_stub(entry)) {
        return true;
    }
    struct series series = series_of(kv_entry_large(entry));
    struct slice labels = series_labels(&series);
    return (query->range.wants_open_bucket && series_rules_count(&series) > 0) ||
           query->filter.count * (labels.size + 1) > COMPARED_BYTES_MAX ||
           label_filter_matches(&query->filter, labels, /* pace= */ NULL);
}

struct read_view_scope label_query_scope(const struct label_query *query, uint32_t database)
{
    return (struct read_view_scope){ database, KV_TIMESERIES, may_read, query,
                                     .ignores_new_keys = true };
}
