/*
 * series_rules.c — see series_rules.h.
 */
#include "storage/series/series_rules.h"

#include "base/compare.h"

enum { RULE_WORDS = 9, IS_MEAN = 1, HAS_NEIGHBOUR = 2, AGGREGATOR_UNIT = 4 };

bool series_rule_open_bucket(const struct series_rule *rule, struct series_sample *out)
{
    if (rule->open == SERIES_NO_BUCKET || rule->fold.count == 0) {
        return false;
    }
    double value = series_fold_result(&rule->fold);
    *out = (struct series_sample){ rule->open, isnan(value) ? NAN : value };
    return true;
}

bool series_rule_is_valid(const struct series_rule *rule)
{
    return rule->destination.size <= KEY_BYTES_MAX && rule->duration > 0 &&
           rule->duration <= SERIES_TIME_MAX && rule->alignment <= SERIES_TIME_MAX &&
           (rule->open <= SERIES_TIME_MAX || rule->open == SERIES_NO_BUCKET) &&
           rule->fold.aggregator >= SERIES_MIN && rule->fold.aggregator < SERIES_AGGREGATORS_END;
}

static bool rule_read(const struct tree_item *row, struct series_rule *out)
{
    uint64_t words[RULE_WORDS];
    if (row->value.size != sizeof(words)) {
        return false;
    }
    memcpy(words, row->value.data, sizeof(words));
    uint64_t aggregator = min_u64(words[3] / AGGREGATOR_UNIT, SERIES_AGGREGATORS_END);
    *out = (struct series_rule){
        .place = row->order,
        .destination = row->key,
        .duration = words[0],
        .alignment = words[1],
        .open = words[2],
        .fold = {
            .aggregator = (enum series_aggregator)aggregator,
            .is_mean = (words[3] & IS_MEAN) != 0,
            .has_neighbour = (words[3] & HAS_NEIGHBOUR) != 0,
            .count = words[4],
            .value = series_value_of(words[5]),
            .other = series_value_of(words[6]),
            .begun = words[7],
            .previous = words[8],
        },
    };
    return series_rule_is_valid(out);
}

bool series_rule_row_is_valid(const struct tree_item *row)
{
    struct series_rule rule;
    return row->order <= INT64_MAX && rule_read(row, &rule);
}

static uint64_t first_rank(const struct series *series)
{
    return tree_rank(&series->large->members, SERIES_ROW_RULES, slice_from(""));
}

uint32_t series_rules_count(const struct series *series)
{
    return (uint32_t)(tree_count(&series->large->members) - first_rank(series));
}

bool series_rule_at(const struct series *series, uint32_t position, struct series_rule *out)
{
    struct tree_item row;
    return tree_at(&series->large->members, first_rank(series) + position, &row) &&
           rule_read(&row, out);
}

static void rule_write(const struct series_rule *rule, uint64_t out[RULE_WORDS])
{
    const struct series_fold *fold = &rule->fold;
    uint64_t words[RULE_WORDS] = {
        rule->duration,
        rule->alignment,
        rule->open,
        (uint64_t)fold->aggregator * AGGREGATOR_UNIT + (fold->is_mean ? IS_MEAN : 0) +
            (fold->has_neighbour ? HAS_NEIGHBOUR : 0),
        fold->count,
        series_bits_of(fold->value),
        series_bits_of(fold->other),
        fold->begun,
        fold->previous,
    };
    memcpy(out, words, sizeof(words));
}

void series_rule_put(const struct series *series, const struct series_rule *rule)
{
    struct tree *rows = &series->large->members;
    uint64_t words[RULE_WORDS];
    rule_write(rule, words);
    struct tree_item last,
        row = { rule->place, rule->destination, slice_make(words, sizeof(words)) };
    if (row.order == 0) {
        bool has_rows = tree_at(rows, tree_count(rows) - 1, &last);
        row.order = max_u64(has_rows ? last.order + 1 : 0, SERIES_ROW_RULES);
    }
    (void)tree_put(series->large->heap, rows, &row);
}

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

static bool links_read(struct slice encoded, struct series_links *out)
{
    struct wire in = wire_of(encoded);
    out->has_source = wire_below(&in, 2) == 1;
    out->source = out->has_source ? wire_text(&in) : slice_from("");
    out->rules = in.left;
    return !in.has_failed && out->source.size <= KEY_BYTES_MAX;
}

struct series_links series_links_of(struct slice encoded)
{
    struct series_links links;
    return links_read(encoded, &links) ? links : (struct series_links){ .rules = slice_from("") };
}

bool series_links_next(struct series_links *links, struct series_rule *out)
{
    struct wire in = wire_of(links->rules);
    struct tree_item row = { .key = wire_text(&in) };
    row.value = wire_text(&in);
    if (in.has_failed || !rule_read(&row, out)) {
        return false;
    }
    links->rules = in.left;
    return true;
}

bool series_links_are_valid(struct slice encoded)
{
    struct series_links links;
    struct series_rule rule;
    uint32_t count = 0;
    if (!links_read(encoded, &links)) {
        return false;
    }
    while (count < SERIES_RULES_MAX && series_links_next(&links, &rule)) {
        count += 1;
    }
    return links.rules.size == 0;
}

bool series_links_find(struct series_links links, struct slice destination, struct series_rule *out)
{
    while (series_links_next(&links, out)) {
        if (slice_equal(out->destination, destination)) {
            return true;
        }
    }
    return false;
}

void series_links_begin(struct buffer *out, const struct slice *source)
{
    buffer_append_varint(out, source != NULL);
    if (source != NULL) {
        buffer_append_sized(out, *source);
    }
}

void series_links_add(struct buffer *out, const struct series_rule *rule)
{
    uint64_t words[RULE_WORDS];
    rule_write(rule, words);
    buffer_append_sized(out, rule->destination);
    buffer_append_sized(out, slice_make(words, sizeof(words)));
}

void series_links_get(const struct series *series, struct buffer *out)
{
    struct slice source;
    struct series_rule rule;
    series_links_begin(out, series_source(series, &source) ? &source : NULL);
    for (uint32_t i = 0; series_rule_at(series, i, &rule); i++) {
        series_links_add(out, &rule);
    }
}

void series_links_set(const struct series *series, struct slice encoded)
{
    struct tree *rows = &series->large->members;
    struct series_links links = series_links_of(encoded);
    struct buffer name = { 0 };
    struct tree_item row;
    for (uint32_t left = series_rules_count(series);
         left > 0 && tree_at(rows, tree_count(rows) - 1, &row); left--) {
        name.size = 0;
        buffer_append_slice(&name, row.key);
        (void)tree_delete(series->large->heap, rows, row.order, buffer_slice(&name));
    }
    buffer_free(&name);
    series_set_source(series, links.has_source ? &links.source : NULL);
    for (struct series_rule rule; series_links_next(&links, &rule);) {
        series_rule_put(series, &rule);
    }
}
