/*
 * stop_rule.h — whether a node may stop now.  minidb-cli safe-to-stop and the status page collect
 * the reply of every member to CLUSTER REPORT, and judge them here.
 *
 * A voter counts if it has answered, and neither it nor its leader has an objection.  A node
 * may stop if every group has a leader that has answered, and a majority of voters that count
 * and reach each other without that node.  A joint configuration needs a majority of both halves.
 * For the sake of searches it also waits while another member of one of its groups builds an index
 * for that group.  A build that cannot go on is only noted.
 *
 * A report is lines of words; a line of an unknown kind is ignored:
 *
 *   partitions COUNT
 *   unfit OBJECTION           the node counts in no group
 *   cut NODE [RELAY]          it has no link to that node, or only one through the relay
 *   building FIRST COUNT ID OBJECTION
 *                             it builds search indexes for these partitions; ID is the oldest's
 *   lacks OBJECTION           replicas are missing because the node has no room for them
 *   note OBJECTION            something that holds nobody up
 *   group FIRST COUNT         it leads these partitions; COUNT 0: the meta group
 *   ROLE NODE [OBJECTION]     a member of that group: voter, incoming, outgoing or learner; or
 *                             unsure, of which an earlier release does not tell how it votes
 *   option NAME VALUE         an option that should be the same on all nodes
 *   figure NAME NUMBER        a figure for the status page, or -1 (report_figures.h)
 *
 * An objection continues a sentence that begins with the node's name.
 *
 * Read next: control/status/self_report.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

enum { REPORT_WAIT_MS = 2000 }; /* a member that takes longer to report does not count */

struct stop_facts;

struct stop_facts *stop_facts_new(void);
void stop_facts_free(struct stop_facts *facts);
/* Adds a member's report.  A member whose report is empty or malformed does not count. */
void stop_facts_add(struct stop_facts *facts, struct slice node, struct slice report);
/* False: it has appended lines to `why`: what would be lost, and then who is missing. */
bool stop_is_safe(const struct stop_facts *facts, struct slice node, struct buffer *why);
/* Likewise: false while other nodes build indexes. */
bool stop_spares_searches(const struct stop_facts *facts, struct slice node, struct buffer *why);
/* Appends a line for each note, and for each node that lacks room. */
void stop_notes_write(const struct stop_facts *facts, struct buffer *out);

/* Whether the node builds an index with at most this id for one of these partitions. */
bool report_is_building(struct slice report, uint32_t first, uint32_t width, uint64_t newest_id);
/* False: the report does not have this option. */
MUST_USE bool report_option(struct slice report, const char *name, struct slice *out_value);
/* Returns the digits of this figure, or nothing. */
struct slice report_figure(struct slice report, const char *name);
