/*
 * index.h — one search index on one node: its documents, of all partitions, and their changes.
 *
 * A document never changes.  A write ends the old one and begins a new one at the next
 * *generation*, and a query (run.h) sees the generation at which it began.  An ended document is
 * removed, and its id used again, as soon as no run can see it.
 *
 * Every call with a pace may pause.  Meanwhile anything else may be called, except that *writes*
 * go one at a time.  A write that is cancelled leaves the index fit only to be freed.
 *
 * Deterministic; no clock, no I/O.  Read next: run.h, and contents.h for the structures.
 */
#pragma once

#include "search/index/record.h"

struct mover;
struct search_index;

/* A set of partitions.  A NULL pointer to one means all. */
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

/* Borrows the schema until it is freed.  Clients must not know the seed. */
struct search_index *index_new(const struct search_schema *schema, uint32_t partition_count,
                               uint64_t seed);
/* Frees about a millisecond's worth.  True: all is freed.  No run is open and no call paused; only
 * index_bytes may be called between the steps. */
bool index_free_step(struct search_index *index);

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

/* The schema covers the key, whose bytes have to outlast pauses.  An unfit record is counted as a
 * failure, and matches no query.  An excluded one matches none either, but may go stale.  It is
 * cheap if no indexed value has changed. */
void index_put(struct search_index *index, struct slice key, uint32_t partition,
               struct search_record *record, struct pace *pace);
/* Whether index_put would make a document of it.  It changes nothing, so it may run at any time. */
bool index_accepts(struct search_index *index, struct search_record *record, struct pace *pace);
/* The key need not be there. */
void index_remove(struct search_index *index, struct slice key, struct pace *pace);
/* Removes one document of the partition.  False: it has none. */
bool index_remove_any(struct search_index *index, uint32_t partition, struct pace *pace);

/* Background work, for which no query needs to wait.  Writes and the end of a run leave some. */
bool index_has_work(const struct search_index *index);
/* Removes one ended document, or links one vector.  This is a write, too. */
void index_work(struct search_index *index, struct pace *pace);

/* A step of a pass that offers all blocks to the mover (base/mover.h), whose reach it sets.  It is
 * no write, and may be called during any pause.  True: the pass is over. */
bool index_defrag(struct search_index *index, struct mover *mover);

/* Finds a hash of which a field has expired since it was put.  It has to be put again or removed
 * before a query at now_ms.  The key is valid until the next write or index_defrag. */
MUST_USE bool index_find_stale(const struct search_index *index, uint64_t now_ms,
                               struct slice *out_key, uint32_t *out_partition);

/* ── figures ─────────────────────────────────────────────────────────────────────────────────── */

struct index_info {
    /* Of the given partitions. */
    uint64_t documents; /* with those that have expired and are not removed yet */
    uint64_t failures;  /* keys that are unfit now */
    /* Of the whole index. */
    uint64_t terms, postings;
    uint64_t bytes;
    uint64_t vector_bytes;   /* a part of `bytes` */
    uint64_t vector_backlog; /* vectors that the graphs lack yet */
    /* The last failure and its key; size 0: there was none.  Valid until the next write. */
    struct slice failure, failure_key;
};

struct index_info index_info(const struct search_index *index,
                             const struct index_partitions *partitions);
uint64_t index_bytes(const struct search_index *index);
/* The documents that have not expired, as of the call. */
uint64_t index_count(struct search_index *index, const struct index_partitions *partitions,
                     uint64_t now_ms, struct pace *pace);
