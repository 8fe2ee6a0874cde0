/*
 * indexer.h — builds one search index and keeps it consistent with the keyspace, one small job at a
 * time.
 *
 * To build a partition, the index first removes its old documents of that partition, and then
 * indexes the keys that a keyspace scan finds (index_build_key_scan.h).  Writes to the partition
 * are queued for indexing from the end of that removal.  Every job reads its key's current value,
 * so it does not matter whether the scan or a write reaches a key first.  Only for a pending
 * snapshot (index_snapshot.h) may a job read an earlier value, and it then queues the key again.
 *
 * Read next: local_indexes.c, which decides when jobs run.
 */
#pragma once

#include "base/list.h"
#include "base/yield_pacing.h"
#include "search/key_queue.h"
#include "search/local_indexes.h"
#include "storage/kv/kv_store.h"
#include "storage/snapshot/cold_value_reads.h"

enum build_phase {
    /* The build has not started, and the index may still have old documents of the partition. */
    BUILD_PENDING,
    /* The old documents are removed, and the partition waits to be scanned. */
    BUILD_CLEARED,
    BUILD_WALKING,
    /* The scan is complete, but some of the keys that it found have not been indexed yet. */
    BUILD_WALKED,
    BUILD_DONE,
    BUILD_DAMAGED,
    BUILD_PHASES,
};

struct index_snapshot;
struct indexer;

/* The state that all indexes of a node share, mainly the keyspace scan that feeds their builds. */
struct indexer_shared {
    struct keyspace *keyspace;
    bool has_room;
    /* Called when the keyspace scan or a snapshot has work for an index. */
    void (*wake)(struct indexer *indexer);

    /* The indexes that have partitions to build. */
    struct list builders;
    /* The number of scanned keys that wait to be indexed, summed over all indexes. */
    uint64_t found;
    bool is_walking;
    /* The partition that is being scanned, or where the search for the next one starts. */
    uint32_t partition;
    uint64_t position;
    /* The number of keys scanned so far. */
    uint64_t walked;
};

struct indexer {
    struct local_index index;
    struct indexer_shared *shared;
    struct pace pace;
    /* The number of checksum failures that other code added to the thread's count (seals_broken)
     * while this index's jobs were paused. */
    uint64_t foreign_checksum_failures;

    struct marks marks;
    /* The total number of written keys queued so far, and how many of them have been indexed. */
    uint64_t marked, indexed;
    /* The number of queued keys that were queued because the key was removed. */
    uint64_t removals;
    /* The time by which hash fields count as expired.  It comes from queries, not from this node's
     * clock. */
    uint64_t now_ms;
    /* The snapshots that are in these two states, or NULL.  The queries own them. */
    struct index_snapshot *queued, *pending;
    /* The number of snapshots that are pending or ready. */
    uint32_t open_snapshots;

    /* The enum build_phase of each partition. */
    uint8_t phases[PARTITIONS_MAX];
    /* The number of partitions in each build phase. */
    uint32_t in_phase[BUILD_PHASES];
    /* The partition whose old documents were removed most recently. */
    uint32_t clearing;
    struct list in_builders;
    /* The keys that the keyspace scan has found and that wait to be indexed. */
    struct marks found;
    /* For each partition, the number of its keys in `found`, plus the key being indexed.  The array
     * is owned by this struct. */
    uint32_t *unread;
    /* The next scanned keys (`found`) whose values are only on disk, and are read in one batch. */
    struct cold_page cold_page;
    /* The number of the disk read request for the values of `cold_page`, which tells when they have
     * been read. */
    uint32_t cold_ticket;
};

static inline enum kv_type indexer_type(const struct indexer *indexer)
{
    return indexer->index.schema->is_json ? KV_JSON : KV_HASH;
}

/* Returns the number of partitions whose build has not finished. */
static inline uint32_t indexer_unbuilt(const struct indexer *indexer)
{
    return indexer->in_phase[BUILD_PENDING] + indexer->in_phase[BUILD_CLEARED] +
           indexer->in_phase[BUILD_WALKING] + indexer->in_phase[BUILD_WALKED];
}

/* Returns true if the index's build is stalled for lack of memory.  Keys that any index cannot
 * process stop the shared scan for all indexes. */
static inline bool indexer_lacks_room(const struct indexer *indexer)
{
    return !indexer->shared->has_room && indexer->shared->found > 0 &&
           !list_is_empty(&indexer->in_builders);
}

/* Initialises the index, which takes ownership of the schema.  The caller must set pace.pause. */
void indexer_init(struct indexer *indexer, struct indexer_shared *shared, uint64_t id,
                  struct search_schema *schema);
/* Marks the index as dropped, so that it is no longer built or updated. */
void indexer_drop(struct indexer *indexer);
/* Frees as much of the index as takes about a millisecond.  Returns true when everything is
 * freed. */
bool indexer_free_step(struct indexer *indexer);
uint64_t indexer_bytes(const struct indexer *indexer);
/* Returns an estimate of the index's memory that only waits to be freed. */
uint64_t indexer_garbage_bytes(const struct indexer *indexer);

void indexer_mark(struct indexer *indexer, const struct key_change *change);
/* Restarts the build of a partition, because any of its keys may have changed. */
void indexer_rebuild(struct indexer *indexer, uint32_t partition);

/* The keyspace scan (index_build_key_scan.h) calls indexer_walk_begin when the index joins a
 * partition's scan, and indexer_feed for each key.  It calls indexer_walk_end for every building
 * index, even one that did not join. */
void indexer_walk_begin(struct indexer *indexer, uint32_t partition);
void indexer_feed(struct indexer *indexer, struct slice key, uint64_t hash, uint32_t partition);
void indexer_walk_end(struct indexer *indexer, uint32_t partition);

/* The kinds of jobs, most urgent first: indexing a written key, building a partition, and
 * background cleanup. */
enum indexer_job { JOB_MARK, JOB_BUILD, JOB_TIDY, JOB_KINDS };
bool indexer_has_job(const struct indexer *indexer, enum indexer_job job);
/* Runs one job of the given kind, for which indexer_has_job must be true.  The job may pause, and
 * no other job of this index may start meanwhile. */
void indexer_run_job(struct indexer *indexer, enum indexer_job job);

/* Returns true if the first `marked` written keys are indexed, and no hash is indexed with a field
 * that has expired by now_ms. */
bool indexer_has_reached(const struct indexer *indexer, uint64_t marked, uint64_t now_ms);
/* Returns the state of the build in `count` partitions from `first`.  This function and the next
 * two implement local_index_build, local_index_state and local_index_progress. */
enum index_state indexer_build(const struct indexer *indexer, uint32_t first, uint32_t count);
enum index_state indexer_state(struct indexer *indexer, uint32_t first, uint32_t count,
                               uint64_t now_ms);
struct index_progress indexer_progress(const struct indexer *indexer);
