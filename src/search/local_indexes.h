/*
 * local_indexes.h — this node's search indexes, and the background work that keeps them in step
 * with its keyspace.
 *
 * Applying a write only marks its key for indexing (storage/kv/change_listeners.h).  indexes_step
 * later indexes the marked keys with their values at that time, and scans the partitions that are
 * new to an index.  While there is no index, nothing listens for changes.  An index holds keys in
 * their stored form (base/database_prefix.h).
 *
 * The set of indexes follows the catalog with a delay.  A query does not rely on that set: it
 * checks its index's definition at partition 0, and sends the definition to the other nodes
 * (indexes_adopt).
 *
 * FT.ALTER builds a second index.  The *former* index is still updated until the new index has
 * caught up with it, or until memory runs low.
 *
 * Read next: index_definitions.h, index_snapshot.h, index/index.h,
 * services/search/index_catalog.h.
 */
#pragma once

#include "search/index_definitions.h"
#include "search/query/schema.h"

struct indexes;
struct keyspace;
struct search_index;

/* One search index on this node.  Unless it is pinned, a pointer to it is valid only until the next
 * indexes_step. */
struct local_index {
    uint64_t id;
    struct search_schema *schema;
    struct search_index *contents;
    /* True if a newer revision of the cluster's stored index definitions no longer has this one. */
    bool is_outdated;
    /* True if the index is no longer updated.  Queries that have already started may finish. */
    bool is_dropped;
};

static inline struct index_definition local_index_definition(const struct local_index *index)
{
    return (struct index_definition){ index->id, index->schema->packed };
}

struct indexes *indexes_new(struct keyspace *keyspace);
/* Disables index builds, so that no key is ever read or queued for indexing.  It must be called
 * before the first indexes_step. */
void indexes_skip_builds(struct indexes *indexes);
/* Frees all indexes.  Call it before the keyspace is freed, when no index is pinned.  NULL is
 * allowed. */
void indexes_free(struct indexes *indexes);

/* ── definitions ─────────────────────────────────────────────────────────────────────────────── */

/* Installs the index definitions that the cluster had stored at `revision`.  Any other index
 * becomes outdated, unless it may be newer than that revision. */
void indexes_define(struct indexes *indexes, const struct index_definition *definitions,
                    uint32_t count, uint64_t revision);
/* Drops the old versions of indexes that are kept while FT.ALTER rebuilds them.  Their memory
 * counts as garbage at once. */
void indexes_drop_formers(struct indexes *indexes);
/* Returns the index with this definition, and starts building it if it is new to this node.
 * Returns NULL if the definition is malformed or outdated, or if there are too many indexes. */
struct local_index *indexes_adopt(struct indexes *indexes, struct index_definition definition);
/* Returns the newest index that this node knows under the given name or alias, or NULL. */
struct local_index *indexes_find(const struct indexes *indexes, struct slice name);
uint32_t indexes_count(const struct indexes *indexes);
struct local_index *indexes_at(const struct indexes *indexes, uint32_t at);
/* Returns a counter that grows when the cluster's stored index definitions may have changed: on a
 * flush, and when a query brings an unknown definition. */
uint64_t indexes_epoch(const struct indexes *indexes);

/* ── for a query ─────────────────────────────────────────────────────────────────────────────── */

/* Returns the version of the index from before FT.ALTER, or NULL.  Its fields are a prefix of the
 * fields of `index`. */
struct local_index *local_index_former(const struct local_index *index);
/* Prevents the index from being freed until local_index_unpin is called. */
void local_index_pin(struct local_index *index);
void local_index_unpin(struct local_index *index);

enum index_state {
    INDEX_READY,
    /* Some written keys have not been indexed yet. */
    INDEX_BEHIND,
    /* The build still has to scan some partition. */
    INDEX_BUILDING,
    /* The build is incomplete, and has stopped for lack of memory. */
    INDEX_NO_ROOM,
    /* A key has failed its checksum, so it could not be indexed. */
    INDEX_DAMAGED,
    /* This node cannot build the index, because it has no stemmer for the index's language. */
    INDEX_NO_STEMMER,
    INDEX_DROPPED,
};
/* Returns INDEX_READY if the index is built in the `count` partitions from `first` and has all
 * writes that this node has applied, or else the reason why not.  A partition that this node does
 * not hold counts as empty. */
enum index_state local_index_state(struct local_index *index, uint32_t first, uint32_t count,
                                   uint64_t now_ms);
/* Returns the state of the index's build in the `count` partitions from `first`.  It ignores recent
 * writes, so it never returns INDEX_BEHIND. */
enum index_state local_index_build(const struct local_index *index, uint32_t first, uint32_t count);
/* Returns the number of unindexed keys that were queued before the node last caught up with the
 * writes that it had missed (indexes_note_caught_up).  Later writes do not add to it. */
uint64_t local_index_arrears(const struct local_index *index);
/* Returns a counter that grows whenever one of the `count` partitions from `first` is replaced,
 * vacated or flushed. */
uint64_t local_index_resets(const struct local_index *index, uint32_t first, uint32_t count);

struct index_progress {
    /* The build's progress from 0 to 1.  It is 1 only when no partition is left to scan. */
    double built;
    /* The number of written keys that wait to be indexed. */
    uint64_t backlog;
    /* The memory used by the index and by its queue of written keys. */
    uint64_t bytes;
    bool lacks_room;
};
struct index_progress local_index_progress(const struct local_index *index);

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

/* Does about a millisecond of indexing work.  It must not be called while a log entry is being
 * applied.  Without `has_room` builds pause, but written keys are still indexed.  Returns true if
 * writes that indexes_delay held back may be retried. */
bool indexes_step(struct indexes *indexes, bool has_room);
bool indexes_have_work(const struct indexes *indexes);
/* Resumes the index builds that were waiting for values to be read from disk. */
void indexes_on_cold_reads(struct indexes *indexes);
/* Restarts the build of partitions in which a key was corrupt.  It is called periodically. */
void indexes_retry(struct indexes *indexes);
/* Records that the node has applied the writes that it had missed, for local_index_arrears. */
void indexes_note_caught_up(struct indexes *indexes);
/* Returns the memory used by all indexes, as of the last indexes_step. */
uint64_t indexes_bytes(const struct indexes *indexes);
/* Returns an estimate of the index memory that waits to be freed: dropped indexes, and the
 * documents of deleted keys. */
uint64_t indexes_garbage_bytes(const struct indexes *indexes);
/* Returns the number of keys that index builds have examined. */
uint64_t indexes_walked_keys(const struct indexes *indexes);

/* Returns true if some index is so far behind that writes to its keys should wait. */
bool indexes_are_congested(const struct indexes *indexes);
/* Returns true if a write to `key` should wait because an index that covers it is too far behind.
 * The key is in its stored form (base/database_prefix.h). */
bool indexes_delay(struct indexes *indexes, struct slice key);
