/*
 * timeseries_type.c — the type_ops of time series.
 *
 * No write needs an estimate of its growth, since a sample takes less memory than its arguments.
 */
#include "types/timeseries/series_emit.h"
#include "types/timeseries/series_rdb.h"

const struct type_ops timeseries_type_ops = {
    .rdb_read = series_rdb_read,
    .rdb_write = series_rdb_write,
    .rdb_bytes = series_rdb_bytes,
    .emit = series_emit,
    .is_emitted_whole = true,
};
