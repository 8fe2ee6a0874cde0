/*
 * cli_series_rules.c — see cli_series_rules.h.
 */
#include "cli/import/cli_series_rules.h"

#include "cli/import/cli_redis_import_state.h"
#include "types/generic/value_dispatch.h"
#include "types/timeseries/series_compaction.h"

bool record_is_series(const struct rdb_record *record)
{
    struct rdb_form form;
    return rdb_form_of(record->form, record->value, &form) == RDB_OK &&
           type_ops_of(form.type) == &timeseries_type_ops;
}

/* Returns the node with the value of a field of TS.INFO, or 0 if there is none. */
static uint32_t field_find(const struct cli_reply *reply, const char *name)
{
    for (uint32_t at = 1; at + 1 < reply->nodes[0].end; at = reply->nodes[at + 1].end) {
        if (!cli_is_aggregate(&reply->nodes[at]) &&
            slice_equal(cli_text(reply, at), slice_from(name))) {
            return at + 1;
        }
    }
    return 0;
}

/* Reads the rule at a node: destination, duration, aggregator, and in newer modules alignment. */
static bool rule_read(const struct cli_reply *reply, uint32_t at, struct series_rule *out)
{
    uint32_t words = reply->nodes[at].end - at - 1;
    enum series_aggregator aggregator;
    if (words < 3 || words != reply->nodes[at].count ||
        !series_aggregator_find(cli_text(reply, at + 3), &aggregator)) {
        return false;
    }
    *out = (struct series_rule){
        .destination = cli_text(reply, at + 1),
        .duration = (uint64_t)reply->nodes[at + 2].integer,
        .alignment = words > 3 ? (uint64_t)reply->nodes[at + 4].integer : 0,
        .open = SERIES_NO_BUCKET,
        .fold = series_fold_begin(aggregator),
    };
    return series_rule_is_valid(out);
}

void series_info_read(const struct cli_reply *reply, struct buffer *links, struct buffer *others)
{
    uint32_t source = field_find(reply, "sourceKey"), rules = field_find(reply, "rules");
    bool has_source = source != 0 && reply->nodes[source].kind == CLI_BULK;
    struct slice name = has_source ? cli_text(reply, source) : slice_from("");
    links->size = 0;
    series_links_begin(links, has_source ? &name : NULL);
    if (has_source) {
        rdb_texts_add(others, name);
    }
    struct series_rule rule;
    for (uint32_t at = rules + 1; rules != 0 && at < reply->nodes[rules].end;
         at = reply->nodes[at].end) {
        if (rule_read(reply, at, &rule)) {
            series_links_add(links, &rule);
            rdb_texts_add(others, rule.destination);
        }
    }
}

void record_add_links(struct rdb_record *record, struct slice links, struct buffer *room)
{
    struct series_links given = series_links_of(links);
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    struct rdb_form form;
    struct rdb_loaded loaded;
    struct slice source;
    if ((!given.has_source && given.rules.size == 0) || !series_links_are_valid(links) ||
        rdb_form_of(record->form, record->value, &form) != RDB_OK) {
        return;
    }
    if (rdb_load(&loaded, &reader, form) == RDB_OK) {
        struct series series = series_of(loaded.items.large);
        if (series_rules_count(&series) == 0 && !series_source(&series, &source)) {
            series_links_set(&series, links);
            series_compaction_reopen(&series);
            loaded.items.name = record->key;
            room->size = 0;
            rdb_put_items(room, &loaded.items);
            record->form = (unsigned char)room->data[0];
            record->value = slice_make(room->data + 1, room->size - 1);
        }
    }
    rdb_unload(&loaded);
}
