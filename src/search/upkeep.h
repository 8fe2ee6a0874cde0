/*
 * upkeep.h — the work that keeps one index equal to the keys, a job at a time.
 *
 * A partition is built by removing the documents that the index has of it, and walking its keys.
 * Its changes are marked from the beginning of that walk.  Every job reads its key anew, so it does
 * not matter whether the walk or a mark comes first.
 *
 * Read next: indexes.c, which decides when jobs run.
 */
#pragma once

#include "base/pace.h"
#include "search/indexes.h"
#include "search/marks.h"
#include "storage/kv/kv_store.h"

enum build_phase { BUILD_PENDING, BUILD_WALKING, BUILD_DONE, BUILD_DAMAGED };

/* What the indexes of a node share. */
struct upkeep_shared {
    struct keyspace *keyspace;
    bool has_room;
};

struct upkeep {
    struct local_index index;
    const struct upkeep_shared *shared;
    struct pace pace;
    uint64_t foreign_seals; /* what others have added to seals_broken during its pauses */

    struct marks marks;
    uint64_t marked, indexed; /* marks so far, and those of them that are done */
    uint64_t removals;        /* waiting marks that were made for a key that has gone */
    uint64_t now_ms;          /* fields expire by the time of queries, not by this node's clock */

    uint8_t phases[PARTITIONS_MAX]; /* enum build_phase */
    uint32_t unbuilt, damaged;      /* partitions */
    uint32_t partition;             /* that is being built */
    uint64_t position;              /* of its walk */
    bool is_walked;                 /* only `found` is left of it */
    struct marks found;             /* by the walk */
};

static inline enum kv_type upkeep_type(const struct upkeep *upkeep)
{
    return upkeep->index.schema->is_json ? KV_JSON : KV_HASH;
}

/* Takes over the schema.  The caller sets pace.pause. */
void upkeep_init(struct upkeep *upkeep, const struct upkeep_shared *shared, uint64_t id,
                 struct search_schema *schema);
/* Frees about a millisecond's worth.  True: all is freed. */
bool upkeep_free_step(struct upkeep *upkeep);
uint64_t upkeep_bytes(const struct upkeep *upkeep);
/* An estimate of the part that only waits to be freed. */
uint64_t upkeep_garbage_bytes(const struct upkeep *upkeep);

void upkeep_mark(struct upkeep *upkeep, const struct key_change *change);
/* Any key of the partition may have changed. */
void upkeep_rebuild(struct upkeep *upkeep, uint32_t partition);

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
