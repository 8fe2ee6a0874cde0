/*
 * series.c — see series.h.  It also has the value_ops of time series.
 */
#include "storage/series/series.h"

#include "base/hash.h"
#include "storage/series/series_rules.h"
#include "storage/series/series_samples.h"
#include "storage/values/btree_backed_type_helpers.h"

enum { HEAD_WORDS = 7 };

static const struct slice no_key = { "", 0 };

/* Stores a row of `members` that has no key, or removes it if `value` is NULL. */
static void row_set(struct items_large *large, uint64_t order, const struct slice *value)
{
    if (value != NULL) {
        (void)tree_put(large->heap, &large->members, &(struct tree_item){ order, no_key, *value });
    } else {
        (void)tree_delete(large->heap, &large->members, order, no_key);
    }
}

/* ── the head ────────────────────────────────────────────────────────────────────────────────── */

bool series_settings_are_valid(const struct series_settings *settings)
{
    return settings->retention_ms <= SERIES_TIME_MAX && settings->ignored_ms <= SERIES_TIME_MAX &&
           settings->ignored_difference >= 0 && settings->policy >= SERIES_BLOCK &&
           settings->policy <= SERIES_KEEP_SUM && settings->chunk_size % 8 == 0 &&
           settings->chunk_size >= SERIES_CHUNK_SIZE_MIN &&
           settings->chunk_size <= SERIES_CHUNK_SIZE_MAX;
}

static bool head_read(struct slice head, struct series *out)
{
    uint64_t words[HEAD_WORDS];
    if (head.size != sizeof(words)) {
        return false;
    }
    memcpy(words, head.data, sizeof(words));
    out->settings = (struct series_settings){
        .retention_ms = words[0],
        .chunk_size = words[1],
        .is_uncompressed = words[2] % 2 == 1,
        .policy = words[2] / 2 <= SERIES_KEEP_SUM ? (enum series_policy)(words[2] / 2) : 0,
        .ignored_ms = words[3],
        .ignored_difference = series_value_of(words[4]),
    };
    out->surplus = words[5];
    out->labels_hash = words[6];
    return series_settings_are_valid(&out->settings);
}

void series_store_head(const struct series *series)
{
    const struct series_settings *settings = &series->settings;
    uint64_t words[HEAD_WORDS] = {
        settings->retention_ms,
        settings->chunk_size,
        2 * (uint64_t)settings->policy + settings->is_uncompressed,
        settings->ignored_ms,
        series_bits_of(settings->ignored_difference),
        series->surplus,
        series->labels_hash,
    };
    row_set(series->large, SERIES_ROW_HEAD, &(struct slice){ (char *)words, sizeof(words) });
}

struct series series_of(struct items_large *large)
{
    struct series series = { .large = large };
    struct tree_item row;
    if (!tree_at(&large->members, 0, &row) || row.order != SERIES_ROW_HEAD ||
        !head_read(row.value, &series)) {
        series.settings = SERIES_DEFAULTS;
    }
    series.newest = series_newest_time(large);
    return series;
}

struct series series_create(struct items *value, const struct series_settings *settings)
{
    value->large = items_large_new(value->type, value->heap);
    value->is_new = true;
    value->is_changed = true;
    struct series series = { .large = value->large, .settings = *settings };
    series_store_head(&series);
    return series;
}

void series_configure(struct series *series, const struct series_settings *settings)
{
    bool is_other_retention = settings->retention_ms != series->settings.retention_ms;
    if (is_other_retention) {
        series_drop_expired(series);
    }
    series->settings = *settings;
    if (is_other_retention) {
        series_drop_expired(series);
    }
    series_store_head(series);
}

/* ── labels and the source ───────────────────────────────────────────────────────────────────── */

struct slice series_labels(const struct series *series)
{
    struct tree_item row;
    return tree_find(&series->large->members, SERIES_ROW_LABELS, no_key, &row) ? row.value : no_key;
}

bool series_label_next(struct wire *labels, struct series_label *out)
{
    out->name = wire_text(labels);
    out->value = wire_text(labels);
    return !labels->has_failed;
}

uint32_t series_labels_count(struct slice labels)
{
    struct wire in = wire_of(labels);
    uint32_t count = 0;
    for (struct series_label label; series_label_next(&in, &label);) {
        count += 1;
    }
    return count;
}

/* Redis looks for the characters of a filter's list only up to a value's first zero byte. */
static bool label_is_valid(struct series_label label)
{
    for (size_t i = 0; i < label.value.size && label.value.data[i] != '\0'; i++) {
        if (strchr("(),", label.value.data[i]) != NULL) {
            return false;
        }
    }
    return label.name.size > 0 && label.value.size > 0;
}

bool series_label_append(struct buffer *labels, struct series_label label)
{
    buffer_append_sized(labels, label.name);
    buffer_append_sized(labels, label.value);
    return label_is_valid(label);
}

static bool labels_are_valid(struct slice labels)
{
    struct wire in = wire_of(labels);
    bool is_good = labels.size > 0 && labels.size <= SERIES_LABELS_BYTES_MAX;
    for (struct series_label label; is_good && in.left.size > 0;) {
        is_good = series_label_next(&in, &label) && label_is_valid(label);
    }
    return is_good;
}

void series_set_labels(struct series *series, struct slice labels)
{
    row_set(series->large, SERIES_ROW_LABELS, labels.size > 0 ? &labels : NULL);
    series->labels_hash = labels.size > 0 ? hash_key(labels, /* seed= */ 0) | 1 : 0;
    series_store_head(series);
}

bool series_source(const struct series *series, struct slice *out_name)
{
    struct tree_item row = { 0 };
    bool has_source = tree_find(&series->large->members, SERIES_ROW_SOURCE, no_key, &row);
    *out_name = row.value;
    return has_source;
}

void series_set_source(const struct series *series, const struct slice *name)
{
    row_set(series->large, SERIES_ROW_SOURCE, name);
}

/* ── value_ops ───────────────────────────────────────────────────────────────────────────────── */

static bool check_row(bool is_ranked, const struct tree_item *row)
{
    struct series series;
    if (is_ranked) {
        return series_row_is_valid(row);
    }
    switch (row->order) {
    case SERIES_ROW_HEAD:
        return row->key.size == 0 && head_read(row->value, &series);
    case SERIES_ROW_LABELS:
        return row->key.size == 0 && labels_are_valid(row->value);
    case SERIES_ROW_SOURCE:
        return row->key.size == 0 && row->value.size <= KEY_BYTES_MAX;
    default:
        return series_rule_row_is_valid(row);
    }
}

const struct value_ops timeseries_value_ops = { ROWS_VALUE_OPS(check_row) };
