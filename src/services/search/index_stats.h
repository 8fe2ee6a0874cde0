/*
 * index_stats.h — this node's share of each search index, as operators see it.
 */
#pragma once

#include "base/buffer.h"

struct indexes;
struct local_index;
struct reply;

/* Percent-encoded, so that it is one printable word. */
void index_name_write(const struct local_index *index, struct buffer *out);

/* The lines of INFO search. */
void index_stats_info(const struct indexes *indexes, struct buffer *out);
void index_stats_metrics(const struct indexes *indexes, struct buffer *out);
/* An array for the status page. */
void index_stats_status(const struct indexes *indexes, struct reply *reply);
