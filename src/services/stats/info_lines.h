/*
 * info_lines.h — formats the parts of INFO that need more code than fits in a row of figures.def,
 * which says what each means.
 */
#pragma once

#include "services/stats/metric_snapshot.h"

/* Each of these functions returns the text of one figure, which is valid until the next such
 * call. */
const char *text_of_seconds(struct reading *now, uint64_t us);
const char *text_of_cluster_version(struct reading *now);
const char *text_of_upgrade(struct reading *now);
const char *text_of_node_versions(struct reading *now);
const char *text_of_full_nodes(struct reading *now);
const char *text_of_stuck_replicas(struct reading *now);
const char *text_of_faults(struct reading *now);
const char *text_of_standby_position(struct reading *now);
const char *text_of_uncovered_lists(struct reading *now);

/* Each of these functions appends one line of INFO for every item, such as a command or a
 * database. */
void lines_of_followers(struct reading *now, struct buffer *out);
void lines_of_psync_replicas(struct reading *now, struct buffer *out);
void lines_of_modules(struct reading *now, struct buffer *out);
void lines_of_commands(struct reading *now, struct buffer *out);
void lines_of_errors(struct reading *now, struct buffer *out);
void lines_of_latencies(struct reading *now, struct buffer *out);
void lines_of_contended_keys(struct reading *now, struct buffer *out);
void lines_of_indexes(struct reading *now, struct buffer *out);
void lines_of_certificates(struct reading *now, struct buffer *out);
void lines_of_sentinel(struct reading *now, struct buffer *out);
void lines_of_databases(struct reading *now, struct buffer *out);
