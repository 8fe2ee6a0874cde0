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

struct index_total {
    uint64_t count, bytes, walked_keys;
};

struct index_total index_stats_total(const struct indexes *indexes);
/* Appends a line of INFO for each index. */
void index_stats_info(const struct indexes *indexes, struct buffer *out);
void index_stats_metrics(const struct indexes *indexes, struct buffer *out);
/* An array for the status page. */
void index_stats_status(const struct indexes *indexes, struct reply *reply);
