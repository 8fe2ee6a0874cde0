/*
 * indexes.h — this node's indexes, kept up with its keyspace.
 *
 * Applying a write only marks its key (storage/kv/changes.h).  indexes_step then indexes the marked
 * keys as they are by that time, and walks the partitions that are new to an index.  Without an
 * index nothing listens.  An index has its keys in their stored form (base/database.h).
 *
 * The set of indexes follows the catalog with a delay.  A query does not rely on it: it checks its
 * definition at partition 0, and brings it to the other nodes (indexes_adopt).
 *
 * FT.ALTER builds a second index.  The *former* one follows the keys until that has caught up with
 * it, or memory gets short.
 *
 * Read next: definitions.h, index/index.h, services/search/index_catalog.h.
 */
#pragma once

#include "search/definitions.h"
#include "search/query/schema.h"

struct indexes;
struct keyspace;
struct search_index;

/* Unless it is pinned, it is valid until the next indexes_step. */
struct local_index {
    uint64_t id;
    struct search_schema *schema;
    struct search_index *contents;
    bool is_outdated; /* the catalog has gone on without it */
    bool is_dropped;  /* it no longer follows the keys; runs that have begun may finish */
};

static inline struct index_definition local_index_definition(const struct local_index *index)
{
    return (struct index_definition){ index->id, index->schema->packed };
}

struct indexes *indexes_new(struct keyspace *keyspace);
/* Before the first step: no build ever begins, so no key is read or marked. */
void indexes_skip_builds(struct indexes *indexes);
/* Before the keyspace ends, when nothing is pinned.  NULL is allowed. */
void indexes_free(struct indexes *indexes);

/* ── definitions ─────────────────────────────────────────────────────────────────────────────── */

/* The catalog had these at this revision.  Other indexes are outdated, unless they may be newer. */
void indexes_define(struct indexes *indexes, const struct index_definition *definitions,
                    uint32_t count, uint64_t revision);
/* Their memory counts as garbage at once. */
void indexes_drop_formers(struct indexes *indexes);
/* The index with this definition, whose build begins now if it is new here.  NULL: that is
 * malformed or outdated, or there are too many. */
struct local_index *indexes_adopt(struct indexes *indexes, struct index_definition definition);
/* The newest that this node knows by that name or alias, or NULL. */
struct local_index *indexes_find(const struct indexes *indexes, struct slice name);
uint32_t indexes_count(const struct indexes *indexes);
struct local_index *indexes_at(const struct indexes *indexes, uint32_t at);
/* Grows with flushes, and when a query brings an unknown id: the catalog may have changed. */
uint64_t indexes_epoch(const struct indexes *indexes);

/* ── for a query ─────────────────────────────────────────────────────────────────────────────── */

/* The index as it was before FT.ALTER, or NULL.  Its fields are the first of this one. */
struct local_index *local_index_former(const struct local_index *index);
/* A pinned index is not freed. */
void local_index_pin(struct local_index *index);
void local_index_unpin(struct local_index *index);

/* Stands for all writes that this node has applied so far. */
uint64_t local_index_ticket(const struct local_index *index);

enum index_state {
    INDEX_READY,
    INDEX_BEHIND,     /* marked keys are still to be indexed */
    INDEX_BUILDING,   /* some partition is still to be walked */
    INDEX_NO_ROOM,    /* the same, and the build has stopped for lack of memory */
    INDEX_DAMAGED,    /* a key has failed its checksum */
    INDEX_NO_STEMMER, /* this node cannot build it, for its language */
    INDEX_DROPPED,
};
/* Whether a run that begins now sees the ticket's writes in `count` partitions from `first`.  A
 * partition that this node does not hold counts as empty. */
enum index_state local_index_state(struct local_index *index, uint64_t ticket, uint32_t first,
                                   uint32_t count, uint64_t now_ms);
/* Likewise, but only of the build: never INDEX_BEHIND. */
enum index_state local_index_build(const struct local_index *index, uint32_t first, uint32_t count);
/* The part of the backlog that is older than indexes_note_caught_up.  Later writes add nothing. */
uint64_t local_index_arrears(const struct local_index *index);
/* Grows when one of these partitions is replaced, vacated or flushed. */
uint64_t local_index_resets(const struct local_index *index, uint32_t first, uint32_t count);

struct index_progress {
    double built;     /* from 0 to 1; 1 only when no partition is left to walk */
    uint64_t backlog; /* marked keys */
    uint64_t bytes;   /* of the contents and the marks */
    bool lacks_room;
};
struct index_progress local_index_progress(const struct local_index *index);

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* About a millisecond of work, but not while an entry is applied.  Without room builds stop, and
 * marked keys are still indexed.  True: writers that indexes_delay has held back may try again. */
bool indexes_step(struct indexes *indexes, bool has_room);
bool indexes_have_work(const struct indexes *indexes);
/* Cold values were read: builds go on. */
void indexes_on_cold_reads(struct indexes *indexes);
/* Now and then: builds the partitions again in which a key was damaged. */
void indexes_retry(struct indexes *indexes);
/* The node has applied the writes that it had missed. */
void indexes_note_caught_up(struct indexes *indexes);
/* Of all indexes as of the last step. */
uint64_t indexes_bytes(const struct indexes *indexes);
/* About so much of that waits to be freed: dropped indexes, and documents of deleted keys. */
uint64_t indexes_garbage_bytes(const struct indexes *indexes);
/* The keys that builds have looked at. */
uint64_t indexes_walked_keys(const struct indexes *indexes);

/* Some index has such a backlog that the writers of its keys should wait. */
bool indexes_are_congested(const struct indexes *indexes);
/* Whether this is such a key (base/database.h). */
bool indexes_delay(struct indexes *indexes, struct slice key);
