/*
 * metrics.h — the node in figures, for Prometheus.
 *
 * All of it is read from what INFO and STATS read.  Nothing is counted for it, so nothing costs
 * anything between two questions.  Of keys and values there is nothing in it.
 */
#pragma once

#include "base/buffer.h"

struct host;

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* Appends the text format 0.0.4 (metrics begin with "minidb_", times are seconds, sizes bytes). */
void metrics_write(struct host *host, struct buffer *out);
