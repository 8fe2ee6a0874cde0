/*
 * index_snapshot.h — an index and the values of its keys as of one commit, for a query to run on.
 *
 * A snapshot has two halves: a read view of the keys (storage/kv/read_view.h), and a pinned
 * generation of the index.  If the index has caught up with the keys, both are taken at once.
 * Otherwise the snapshot passes through three states, and the queries that wait share it:
 *
 *   queued    It has no moment yet.
 *   pending   The read view is open.  The indexer works off the keys that were queued by then, with
 *             their values in that view.  It queues a key again if that has changed since.
 *   ready     The index has reached the view's moment, and that generation is pinned.
 *
 * So a snapshot becomes ready however fast keys are written, and neither writers nor the indexer
 * wait for a query.  It is not valid for partitions that are built or replaced meanwhile.
 */
#pragma once

#include "search/local_indexes.h"
#include "storage/kv/read_view.h"

struct index_view;
struct indexer;

struct index_snapshot {
    struct indexer *indexer;
    uint32_t refs;
    struct read_view_budget budget;
    /* The owned view of the keys, or NULL while the snapshot is queued. */
    struct read_view *keys;
    /* The number of written keys that had been queued for indexing when that view was opened. */
    uint64_t marked;
    /* The owned pin of the index's generation, or NULL until the snapshot is ready. */
    struct index_view *contents;
    /* True if `keys` overflowed before the snapshot was ready, so `contents` may be too new. */
    bool has_failed;
};

/* Returns a snapshot whose moment is now or later, for queries at now_ms.  The index must stay
 * pinned until the snapshot is released. */
struct index_snapshot *index_snapshot_take(struct local_index *index, uint64_t now_ms,
                                           struct read_view_budget budget);
/* Gives up a reference.  NULL is allowed. */
void index_snapshot_release(struct index_snapshot *snapshot);

/* Returns true once queries can run on the snapshot.  That may never be if its index is dropped. */
static inline bool index_snapshot_is_ready(const struct index_snapshot *snapshot)
{
    return snapshot->contents != NULL;
}

/* Returns true if a snapshot of the index can move to its next state.  The indexer then has to call
 * index_snapshots_advance before it indexes another written key. */
bool index_snapshots_are_due(const struct indexer *indexer);
void index_snapshots_advance(struct indexer *indexer);
