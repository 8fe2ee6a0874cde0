/*
 * series_rules.c — see series_rules.h.
 */
#include "storage/series/series_rules.h"

#include "base/compare.h"

enum { RULE_WORDS = 9, IS_MEAN = 1, HAS_NEIGHBOUR = 2, AGGREGATOR_UNIT = 4 };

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
    *out = (struct series_rule){
        .place = row->order,
        .destination = row->key,
        .duration = words[0],
        .alignment = words[1],
        .open = words[2],
        .fold = {
            .aggregator = min_u64(words[3] / AGGREGATOR_UNIT, SERIES_AGGREGATORS_END),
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

void series_rule_put(const struct series *series, const struct series_rule *rule)
{
    struct tree *rows = &series->large->members;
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
    struct tree_item last,
        row = { rule->place, rule->destination, slice_make(words, sizeof(words)) };
    if (row.order == 0) {
        bool has_rows = tree_at(rows, tree_count(rows) - 1, &last);
        row.order = max_u64(has_rows ? last.order + 1 : 0, SERIES_ROW_RULES);
    }
    (void)tree_put(series->large->heap, rows, &row);
}
