/*
 * index_snapshot.c — see index_snapshot.h.
 */
#include "search/index_snapshot.h"

#include "base/compare.h"
#include "base/database_prefix.h"
#include "base/mem.h"
#include "search/index/index.h"
#include "search/indexer.h"

/* Every open read view costs each write a lookup, so a queued snapshot waits while its index has
 * this many.  The paused queries alone never have so many. */
enum { OPEN_SNAPSHOTS_MAX = 2 * SEARCH_PAUSED_MAX };

static bool covers(const void *schema, struct slice key, const struct kv_entry *)
{
    return search_schema_covers(schema, database_bare(key));
}

static struct index_snapshot *snapshot_new(struct indexer *indexer, struct read_view_budget budget)
{
    struct index_snapshot *snapshot = mem_alloc(sizeof(*snapshot));
    *snapshot = (struct index_snapshot){ .indexer = indexer, .budget = budget };
    return snapshot;
}

static void open_keys(struct index_snapshot *snapshot)
{
    struct indexer *indexer = snapshot->indexer;
    struct read_view_scope scope = { .type = indexer_type(indexer),
                                     .covers = covers,
                                     .context = indexer->index.schema };
    snapshot->keys = read_view_open(indexer->shared->keyspace, scope, snapshot->budget);
    snapshot->marked = indexer->marked;
    indexer->open_snapshots++;
}

static void pin_contents(struct index_snapshot *snapshot, uint64_t now_ms)
{
    snapshot->contents = index_pin(snapshot->indexer->index.contents, now_ms);
    snapshot->has_failed = read_view_has_overflowed(snapshot->keys);
    read_view_ignore_new_keys(snapshot->keys);
}

struct index_snapshot *index_snapshot_take(struct local_index *index, uint64_t now_ms,
                                           struct read_view_budget budget)
{
    struct indexer *indexer = OWNER_OF(index, struct indexer, index);
    struct index_snapshot *snapshot = NULL;
    if (indexer_has_reached(indexer, indexer->marked, now_ms)) {
        snapshot = snapshot_new(indexer, budget);
        open_keys(snapshot);
        pin_contents(snapshot, now_ms);
    } else {
        snapshot = indexer->queued != NULL ? indexer->queued : snapshot_new(indexer, budget);
        indexer->queued = snapshot;
        indexer->now_ms = max_u64(indexer->now_ms, now_ms);
        indexer->shared->wake(indexer);
    }
    snapshot->refs++;
    return snapshot;
}

void index_snapshot_release(struct index_snapshot *snapshot)
{
    if (snapshot == NULL || --snapshot->refs > 0) {
        return;
    }
    struct indexer *indexer = snapshot->indexer;
    indexer->queued = indexer->queued != snapshot ? indexer->queued : NULL;
    indexer->pending = indexer->pending != snapshot ? indexer->pending : NULL;
    indexer->open_snapshots -= snapshot->keys != NULL;
    read_view_close(snapshot->keys);
    index_unpin(snapshot->contents);
    mem_free(snapshot);
    if (indexer->queued != NULL) {
        indexer->shared->wake(indexer);
    }
}

bool index_snapshots_are_due(const struct indexer *indexer)
{
    return indexer->pending != NULL
               ? indexer_has_reached(indexer, indexer->pending->marked, indexer->now_ms)
               : indexer->queued != NULL && indexer->open_snapshots < OPEN_SNAPSHOTS_MAX;
}

void index_snapshots_advance(struct indexer *indexer)
{
    if (indexer->pending != NULL) {
        pin_contents(indexer->pending, indexer->now_ms);
        indexer->pending = NULL;
    } else {
        indexer->pending = indexer->queued;
        indexer->queued = NULL;
        open_keys(indexer->pending);
    }
}
