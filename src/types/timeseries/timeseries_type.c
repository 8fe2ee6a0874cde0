/*
 * timeseries_type.c — the type_ops of time series.
 *
 * No write needs an estimate of its growth, since a sample takes less memory than its arguments.
 */
#include "storage/series/series_rules.h"
#include "types/timeseries/series_emit.h"
#include "types/timeseries/series_rdb.h"
#include "types/timeseries/series_steps.h"

static enum links links_of(const struct kv_entry *entry, struct slice *out_name)
{
    struct series series = { .large = kv_entry_large(entry) };
    struct series_rule rule;
    if (series.large == NULL || tree_count(&series.large->members) == 1) {
        return LINKS_NONE;
    }
    if (series_rule_at(&series, 0, &rule)) {
        *out_name = rule.destination;
        return LINKS_FOLLOWED_BY_WRITES;
    }
    return series_source(&series, out_name) ? LINKS_PASSIVE : LINKS_NONE;
}

const struct type_ops timeseries_type_ops = {
    .rdb_read = series_rdb_read,
    .rdb_write = series_rdb_write,
    .rdb_bytes = series_rdb_bytes,
    .emit = series_emit,
    .is_emitted_whole = true,
    .links = links_of,
    .relink = series_relink,
};
