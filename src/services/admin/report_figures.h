/*
 * report_figures.h — the figures in a node's report (stop_rule.h), from which the status page of
 * any member shows the load, the disks and the backup of all.
 */
#pragma once

#include "base/slice.h"

struct buffer;
struct host;
struct reply;

void report_figures_write(struct host *host, struct buffer *out);
/* Replies a map of the figures in an untrusted report.  One that is unknown there is null. */
void report_figures_reply(struct slice report, struct reply *reply);
