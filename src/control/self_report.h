/*
 * self_report.h — the reply to CLUSTER REPORT: whether this node counts as a voter, how far the
 * members of the groups that it leads have come, and its options.
 *
 * Read next: services/admin/stop_rule.h, which has the format.
 */
#pragma once

#include <stdint.h>

struct buffer;
struct cluster;

void self_report_write(const struct cluster *cluster, struct buffer *out);
/* The options that should be the same on all nodes; NULL after the last one. */
const char *self_report_option_name(uint32_t at);
