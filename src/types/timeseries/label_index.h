/*
 * label_index.h — this node's index from labels to the time series that have them.
 *
 * Nothing of it is logged or saved.  A node makes it for the first query by labels, and from then
 * on a change listener keeps it exact as entries are applied.  The series that were there before
 * are found by a scan, which queries run for the partitions that they need.  A partition whose
 * contents are replaced is forgotten, and scanned again.
 *
 * Keys are in their stored form (base/database_prefix.h).  The index ignores expiry times.
 */
#pragma once

#include "types/timeseries/label_filter.h"

struct keyspace;
struct label_index;

struct label_index *label_index_new(struct keyspace *keyspace);
/* Frees the index, which has to happen before the keyspace is freed.  NULL is allowed. */
void label_index_free(struct label_index *index);
uint64_t label_index_bytes(const struct label_index *index);
/* Frees some of the memory of forgotten partitions.  Returns true if more is left. */
bool label_index_reclaim(struct label_index *index);

/* ── the scan ────────────────────────────────────────────────────────────────────────────────── */

/* One step of a partition's scan.  The caller may pause between its keys, or abandon it, and
 * several callers may work on the same step. */
struct label_scan {
    uint32_t partition;
    /* The keys of the step's series, each after its size.  The caller frees them. */
    struct buffer keys;
    uint64_t resets, from, to;
};

bool label_index_is_built(const struct label_index *index, uint32_t partition);
/* Lists the series of the next step.  Returns the work that this took, in units of pace_spend. */
size_t label_scan_begin(struct label_index *index, struct label_scan *scan);
/* Indexes one of them as it is now, which reads a cold value.  Returns the work likewise. */
size_t label_scan_add(struct label_index *index, const struct label_scan *scan, struct slice key);
/* Records that all keys of the step were added. */
void label_scan_end(struct label_index *index, const struct label_scan *scan);

/* ── queries ─────────────────────────────────────────────────────────────────────────────────── */

struct label_search {
    const struct label_filter *filter;
    struct pace *pace;
    /* The search stops once its keys exceed this size. */
    size_t bytes_max;
};

/* The labels of one database as of one moment, which later changes of the index leave alone. */
struct label_snapshot;

/* Takes a snapshot of all partitions that are built.  It has to be freed before the index. */
struct label_snapshot *label_snapshot_take(struct label_index *index, uint32_t database);
/* Frees the snapshot.  NULL is allowed. */
void label_snapshot_free(struct label_snapshot *snapshot);
/* Appends the keys of a partition's matching series, each after its size. */
void label_snapshot_find(const struct label_snapshot *snapshot, uint32_t partition,
                         const struct label_search *search, struct buffer *keys);
