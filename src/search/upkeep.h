/*
 * upkeep.h — the work that keeps one index equal to the keys, a job at a time.
 *
 * A partition is built by removing the documents that the index has of it, and reading the keys
 * that a walk finds (walk.h).  Its changes are marked from the end of that removal.  Every job
 * reads its key anew, so it does not matter whether the walk or a mark comes first.
 *
 * Read next: indexes.c, which decides when jobs run.
 */
#pragma once

#include "base/list.h"
#include "base/pace.h"
#include "search/indexes.h"
#include "search/marks.h"
#include "storage/kv/kv_store.h"
#include "storage/snapshot/cold_reads.h"

enum build_phase {
    BUILD_PENDING, /* the index may have old documents of the partition */
    BUILD_CLEARED, /* it waits for a walk */
    BUILD_WALKING,
    BUILD_WALKED, /* some of the keys found are still to be read */
    BUILD_DONE,
    BUILD_DAMAGED,
    BUILD_PHASES,
};

struct upkeep;

/* What the indexes of a node share. */
struct upkeep_shared {
    struct keyspace *keyspace;
    bool has_room;
    void (*wake)(struct upkeep *upkeep); /* the walk has given it work */

    struct list builders; /* the indexes that have partitions to build */
    uint64_t found;       /* the keys that they have yet to read */
    bool is_walking;
    uint32_t partition; /* of the walk, or where the next may begin */
    uint64_t position;
    uint64_t walked; /* keys, so far */
};

struct upkeep {
    struct local_index index;
    struct upkeep_shared *shared;
    struct pace pace;
    uint64_t foreign_seals; /* what others have added to seals_broken during its pauses */

    struct marks marks;
    uint64_t marked, indexed; /* marks so far, and those of them that are done */
    uint64_t removals;        /* waiting marks that were made for a key that has gone */
    uint64_t now_ms;          /* fields expire by the time of queries, not by this node's clock */

    uint8_t phases[PARTITIONS_MAX];  /* enum build_phase */
    uint32_t in_phase[BUILD_PHASES]; /* partitions */
    uint32_t clearing;               /* the partition that was cleared last */
    struct list in_builders;
    struct marks found; /* by the walk */
    uint32_t *unread;   /* owned: how many of those each partition has, with the one being read */
    struct cold_page cold_page; /* the next of those, which are read together ... */
    uint32_t cold_ticket;       /* ... with this */
};

static inline enum kv_type upkeep_type(const struct upkeep *upkeep)
{
    return upkeep->index.schema->is_json ? KV_JSON : KV_HASH;
}

/* In partitions. */
static inline uint32_t upkeep_unbuilt(const struct upkeep *upkeep)
{
    return upkeep->in_phase[BUILD_PENDING] + upkeep->in_phase[BUILD_CLEARED] +
           upkeep->in_phase[BUILD_WALKING] + upkeep->in_phase[BUILD_WALKED];
}

/* The keys that any index cannot read stop the walk for all. */
static inline bool upkeep_lacks_room(const struct upkeep *upkeep)
{
    return !upkeep->shared->has_room && upkeep->shared->found > 0 &&
           !list_is_empty(&upkeep->in_builders);
}

/* Takes over the schema.  The caller sets pace.pause. */
void upkeep_init(struct upkeep *upkeep, struct upkeep_shared *shared, uint64_t id,
                 struct search_schema *schema);
/* It ceases to follow the keys. */
void upkeep_drop(struct upkeep *upkeep);
/* Frees about a millisecond's worth.  True: all is freed. */
bool upkeep_free_step(struct upkeep *upkeep);
uint64_t upkeep_bytes(const struct upkeep *upkeep);
/* An estimate of the part that only waits to be freed. */
uint64_t upkeep_garbage_bytes(const struct upkeep *upkeep);

void upkeep_mark(struct upkeep *upkeep, const struct key_change *change);
/* Any key of the partition may have changed. */
void upkeep_rebuild(struct upkeep *upkeep, uint32_t partition);

/* For the walk.  It ends a partition for all builders, also those that have not joined. */
void upkeep_walk_begin(struct upkeep *upkeep, uint32_t partition);
void upkeep_feed(struct upkeep *upkeep, struct slice key, uint64_t hash, uint32_t partition);
void upkeep_walk_end(struct upkeep *upkeep, uint32_t partition);

/* In the order of their urgency. */
enum upkeep_job { JOB_MARK, JOB_BUILD, JOB_TIDY, JOB_KINDS };
bool upkeep_has_job(const struct upkeep *upkeep, enum upkeep_job job);
/* There is such a job.  It may pause, and no other may begin meanwhile. */
void upkeep_run_job(struct upkeep *upkeep, enum upkeep_job job);

/* As local_index_build, local_index_state and local_index_progress. */
enum index_state upkeep_build(const struct upkeep *upkeep, uint32_t first, uint32_t count);
enum index_state upkeep_state(struct upkeep *upkeep, uint64_t ticket, uint32_t first,
                              uint32_t count, uint64_t now_ms);
struct index_progress upkeep_progress(const struct upkeep *upkeep);
