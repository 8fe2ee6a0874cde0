/*
 * index_build_key_scan.c — see index_build_key_scan.h.
 */
#include "search/index_build_key_scan.h"

#include "base/database_prefix.h"
#include "storage/kv/keyspace.h"

enum {
    STEP_KEYS = 128,
    /* An index with this many scanned keys still to be indexed does not join the scan of the next
     * partition. */
    JOIN_KEYS_MAX = 1024,
    /* The scan waits while all indexes together have this many unprocessed keys. */
    FOUND_KEYS_MAX = 65536,
};

/* The costs of scanning one key and of visiting one index, in the units of pace_spend. */
enum { KEY_COST = 32, INDEX_COST = 8 };

static bool may_join(const struct indexer *indexer)
{
    return indexer->in_phase[BUILD_CLEARED] > 0 && indexer->found.count < JOIN_KEYS_MAX;
}

/* Starts scanning the next partition that some index needs, and returns false if there is none.
 * Partitions are scanned round-robin, so an index that joins late catches up in the next round. */
static bool partition_begin(struct indexer_shared *shared)
{
    struct list *builders = &shared->builders;
    uint32_t count = shared->keyspace->count;
    uint32_t nearest = count;
    for (struct list *at = builders->next; at != builders && nearest > 0; at = at->next) {
        const struct indexer *indexer = OWNER_OF(at, struct indexer, in_builders);
        for (uint32_t i = 0; i < nearest && may_join(indexer); i++) {
            nearest =
                indexer->phases[(shared->partition + i) % count] == BUILD_CLEARED ? i : nearest;
        }
    }
    if (nearest == count) {
        return false;
    }
    shared->partition = (shared->partition + nearest) % count;
    shared->position = 0;
    for (struct list *at = builders->next; at != builders; at = at->next) {
        struct indexer *indexer = OWNER_OF(at, struct indexer, in_builders);
        if (may_join(indexer) && indexer->phases[shared->partition] == BUILD_CLEARED) {
            indexer_walk_begin(indexer, shared->partition);
        }
    }
    return true;
}

/* Finishes the scan of the current partition for all building indexes.  Returns the cost in the
 * units of pace_spend. */
static size_t partition_end(struct indexer_shared *shared)
{
    size_t cost = 0;
    for (struct list *at = shared->builders.next; at != &shared->builders; cost += INDEX_COST) {
        struct indexer *indexer = OWNER_OF(at, struct indexer, in_builders);
        /* Advance first, because indexer_walk_end removes the index from the list if its build is
         * complete. */
        at = at->next;
        indexer_walk_end(indexer, shared->partition);
    }
    shared->is_walking = false;
    shared->partition = (shared->partition + 1) % shared->keyspace->count;
    return cost;
}

/* When memory is short, the scan continues until it finds a key to index, since building an empty
 * index needs no memory. */
bool build_scan_can_proceed(struct indexer_shared *shared)
{
    if (shared->found >= (shared->has_room ? FOUND_KEYS_MAX : 1)) {
        return false;
    }
    shared->is_walking =
        !list_is_empty(&shared->builders) && (shared->is_walking || partition_begin(shared));
    return shared->is_walking;
}

size_t build_scan_step(struct indexer_shared *shared, struct prefixes *prefixes)
{
    const struct kv *kv = shared->keyspace->partitions[shared->partition];
    const struct kv_entry *entries[STEP_KEYS + KV_SCAN_SLACK];
    uint32_t count = kv_scan_database(kv, /* database= */ 0, &shared->position, STEP_KEYS, entries,
                                      ARRAY_COUNT(entries));
    size_t cost = (size_t)(count + 1) * KEY_COST;
    for (uint32_t i = 0; i < count; i++) {
        struct slice key = kv_entry_key(entries[i]);
        enum kv_type type = kv_entry_type(entries[i]);
        if ((type != KV_HASH && type != KV_JSON) || database_of(key) != 0) {
            continue;
        }
        for (const struct prefix *at = prefixes_match(prefixes, database_bare(key)); at != NULL;
             at = at->shorter, cost += INDEX_COST) {
            if (at->index->phases[shared->partition] == BUILD_WALKING &&
                indexer_type(at->index) == type) {
                indexer_feed(at->index, key, kv_hash(kv, key), shared->partition);
                cost += KEY_COST;
            }
        }
    }
    shared->walked += count;
    return cost + (shared->position == 0 ? partition_end(shared) : 0);
}
