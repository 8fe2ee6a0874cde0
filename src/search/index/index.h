/*
 * index.h — one search index on one node: the documents (indexed keys) of all its partitions, and
 * the functions that update them.
 *
 * A document is immutable.  A write *ends* the key's old document and creates a new one in the next
 * *generation*.  A query run (run_query.h) sees one generation: the current or a pinned one.  An
 * ended document is freed, and its id is reused, as soon as no run can see it.
 *
 * Every function that takes a `pace` may pause, that is, yield to the event loop.  Any other
 * function may be called meanwhile, but only one *write* may be in progress at a time.  After a
 * cancelled write the index can only be freed.
 *
 * The module is deterministic, and uses no clock and no I/O.  Read next: run_query.h, and
 * internal_layout_and_views.h for the data structures.
 */
#pragma once

#include "search/index/document_field_reader.h"

struct index_view;
struct mover;
struct search_index;

/* A set of partitions.  Where a function takes a pointer to such a set, NULL means all
 * partitions. */
struct index_partitions {
    uint64_t bits[PARTITIONS_MAX / 64];
};

static inline void index_partitions_add(struct index_partitions *set, uint32_t partition)
{
    set->bits[partition / 64] |= UINT64_C(1) << partition % 64;
}

static inline bool index_partitions_has(const struct index_partitions *set, uint32_t partition)
{
    return set == NULL || (set->bits[partition / 64] >> partition % 64 & 1) != 0;
}

/* Creates an empty index, which borrows the schema until it is freed.  The hash seed must be secret
 * from clients. */
struct search_index *index_new(const struct search_schema *schema, uint32_t partition_count,
                               uint64_t seed);
/* Frees as much of the index as takes about a millisecond, and returns true when all is freed.  No
 * query may be open and no call paused.  Between the steps only index_bytes may be called. */
bool index_free_step(struct search_index *index);

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

/* Indexes a key's value, which is cheap if no indexed field has changed.  The schema must cover the
 * key, and the key's bytes must stay valid while the call yields to the event loop.
 *
 * A value that does not fit the schema counts as a failure and matches no query.  A value that the
 * FILTER excludes matches none either, but index_find_stale may still report it. */
void index_put(struct search_index *index, struct slice key, uint32_t partition,
               struct search_record *record, struct pace *pace);
/* Returns true if index_put would make the record searchable.  It changes nothing, so it may be
 * called at any time. */
bool index_accepts(struct search_index *index, struct search_record *record, struct pace *pace);
/* Removes the key's document from the index, if there is one. */
void index_remove(struct search_index *index, struct slice key, struct pace *pace);
/* Removes one arbitrary document of the partition.  Returns false if the partition has none. */
bool index_remove_any(struct search_index *index, uint32_t partition, struct pace *pace);

/* Returns true if the index has background work, which no query needs to wait for.  Writes and
 * finished queries create such work. */
bool index_has_work(const struct search_index *index);
/* Does one piece of background work: frees an obsolete document, or links one vector into its
 * graph.  This counts as a write to the index. */
void index_work(struct search_index *index, struct pace *pace);

/* Runs one step of a defragmentation pass over the index, and sets the mover's reach
 * (base/defrag_step_interface.h).  Returns true when the pass is complete.  It is not a write, and
 * may be called while any other call is paused. */
bool index_defrag(struct search_index *index, struct mover *mover);

/* Finds a hash with a field that has expired since the hash was indexed, and returns false if there
 * is none.  The hash must be reindexed or removed before a query at now_ms.  *out_key is valid
 * until the next write or index_defrag. */
[[nodiscard]] bool index_find_stale(const struct search_index *index, uint64_t now_ms,
                                    struct slice *out_key, uint32_t *out_partition);

/* ── earlier generations ─────────────────────────────────────────────────────────────────────── */

/* Keeps the current generation for queries at now_ms or an earlier time.  Functions that take such
 * a pin as `as_of` use the current generation if that is NULL. */
struct index_view *index_pin(struct search_index *index, uint64_t now_ms);
/* Frees a pin.  NULL is allowed. */
void index_unpin(struct index_view *pin);

/* ── figures ─────────────────────────────────────────────────────────────────────────────────── */

struct index_info {
    /* The next two fields cover only the requested partitions. */
    /* The number of documents, including those that have expired but are not removed yet. */
    uint64_t documents;
    /* The number of keys whose current value could not be indexed. */
    uint64_t failures;
    /* The remaining fields cover the whole index, whatever partitions were requested. */
    uint64_t terms, postings;
    uint64_t bytes;
    /* The part of `bytes` that is used by vector fields. */
    uint64_t vector_bytes;
    /* The number of vectors that have not been linked into their HNSW graph yet. */
    uint64_t vector_backlog;
    /* The message and key of the latest indexing failure, or empty if there was none.  They are
     * valid until the next write. */
    struct slice failure, failure_key;
};

struct index_info index_info(const struct search_index *index,
                             const struct index_partitions *partitions);
uint64_t index_bytes(const struct search_index *index);
/* Returns the number of documents in the given partitions that have not expired by now_ms. */
uint64_t index_count(struct search_index *index, const struct index_view *as_of,
                     const struct index_partitions *partitions, uint64_t now_ms, struct pace *pace);
