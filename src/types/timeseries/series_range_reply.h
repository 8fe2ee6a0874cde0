/*
 * series_range_reply.h — replies with the result of a query over one time series.
 *
 * A query that takes much work or has many rows is streamed (streamed_value.h) from a frozen copy
 * of the series, if the reply allows that.  Otherwise, as in a script, it runs at once, and its
 * size is limited.
 */
#pragma once

#include "network/protocol/reply.h"
#include "types/timeseries/series_query.h"

/* Writes exactly one value: the array of rows, or an error if there are too many. */
void series_reply_range(struct reply *reply, const struct series *series,
                        const struct series_query *query);
