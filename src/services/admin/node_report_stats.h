/*
 * node_report_stats.h — the load, disk and backup figures in a node's reply to CLUSTER REPORT
 * (safe_to_stop.h).  The status page of any member shows them for all nodes.  They include the
 * node's metrics-port, so that the pages can link to each other.
 */
#pragma once

#include "base/slice.h"

struct buffer;
struct host;
struct reply;

void report_figures_write(struct host *host, struct buffer *out);
/* Replies with a map of the figures in a node's report, which need not be well formed.  A figure
 * that is missing or unknown is null. */
void report_figures_reply(struct slice report, struct reply *reply);
