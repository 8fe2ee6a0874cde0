/*
 * metrics.h — the figures of figures.def for Prometheus.
 *
 * They tell no values, and no keys without metrics-name-keys.
 */
#pragma once

#include "base/buffer.h"

struct host;

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* Appends the text format 0.0.4 (metrics begin with "minidb_", times are seconds, sizes bytes). */
void metrics_write(struct host *host, struct buffer *out);
