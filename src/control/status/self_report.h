/*
 * self_report.h — the reply to CLUSTER REPORT: whether this node counts as a voter, how far the
 * members of the groups that it leads have come, and its options.
 *
 * Read next: services/admin/stop_rule.h, which has the format.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct buffer;
struct answer_taker;
struct cluster;

void self_report_write(const struct cluster *cluster, struct buffer *out);
/* The options that should be the same on all nodes; NULL after the last one. */
const char *self_report_option_name(uint32_t at);

/* Asks a member, which may be this node, for its report.  The taker gets the reply, or an error. */
void self_report_ask(struct cluster *cluster, uint64_t node, struct answer_taker *taker);
/* The report in such a reply; empty: there is none. */
struct slice self_report_of_reply(struct slice resp);
