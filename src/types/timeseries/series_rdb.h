/*
 * series_rdb.h — time series in the RDB encoding of Redis's module, for type_ops.
 *
 * Versions 6 to 9 are read, and 9 is written.  Fields are integers unless they are marked:
 *
 *   series   own name (string), retention, chunk size, encoding (1: plain, 2: compressed), last
 *            time, last value (double), samples, duplicate policy, has a source, [its name
 *            (string)], IGNORE's time and value (double; from version 8 on); then labels (two
 *            strings each), rules and chunks, each after their number
 *   rule     destination (string), duration, alignment, aggregator, open bucket, has samples (only
 *            in version 9), and the aggregator's state (series_rdb.c)
 *   plain chunk        first time, samples, size, pairs of u64 and f64 (string)
 *   compressed chunk   size, samples, bits, the first value's bits, first time, last time, last
 *                      distance, the last value's bits, leading, trailing, data (string,
 *                      series_gorilla.h)
 *
 * Chunks are cut anew in both directions, so the bytes depend on the contents alone.
 */
#pragma once

#include "command/type_ops.h"

[[nodiscard]] bool series_rdb_read(struct rdb_reader *reader, struct rdb_form form,
                                   struct items *value);
uint64_t series_rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect);
uint64_t series_rdb_bytes(const struct items *value);
