/*
 * overlay.h — the uncommitted writes of a command in effects mode, layered on top of the keyspace.
 *
 *   overlay.c               finding and changing keys
 *   overlay_scan_flush.c    counting, walking, emptying and swapping databases
 *   overlay_to_effects.c    encoding the changes as effects for the log
 *   large_value_staging.c   staging the large values among them
 *
 * Each changed key has a write-set entry (struct write_entry).  Its value is stored in the *layer*
 * of its partition, which is a kv table of its own (one table for all partitions is no faster, and
 * cannot be scanned by partition).  A key without a write-set entry is read from the keyspace,
 * unless its database was emptied.  Large values share their memory with the keyspace, which must
 * not change until they are released.  While log entries are logged but not applied, "the keyspace"
 * means the state after those entries (unapplied_writes.h).
 *
 * The overlay grows only while the node has enough memory (db/request_memory_limit.h), both for the
 * growth of the data and for building the values a second time when their effects are applied.
 *
 * No operation here takes time in proportion to the size of the keyspace or of a value, and all
 * tables are kept for the next use.
 *
 * Read next: db/effect.h.
 */
#pragma once

#include "base/arena.h"
#include "base/database_prefix.h"
#include "base/database_set.h"
#include "db/db.h"
#include "db/effect.h"

struct write_entry {
    /* The changed key.  Its bytes are stored in the overlay's arena. */
    struct slice key;
    uint64_t hash;
    /* The key's entry in the keyspace, even if it is expired or corrupt.  It is NULL if there is
     * none, or if the value is on disk only. */
    const struct kv_entry *stored;
    /* The stored entry, in the same partition, that the new value was derived from, so that only
     * the difference needs logging.  It may be NULL. */
    const struct kv_entry *origin;
    /* The entry with the key's new, uncommitted value, or NULL if the key is deleted.  It is set by
     * effects_finish. */
    const struct kv_entry *entry;
    /* The memory that the new value takes and does not share with the keyspace, not counting tree
     * nodes. */
    uint64_t bytes;
    /* Identifies the requests that made all changes of this key, so that CLIENT TRACKING NOLOOP can
     * spare their client the invalidation. */
    struct writer writer;
    uint32_t partition;
    /* The index plus one of the next write-set entry of the same partition, or 0 if this is the
     * last. */
    uint32_t next;
    /* True if WATCH sees the change.  It does not see a change of only a stream's consumer
     * groups. */
    bool is_touched;
};

struct layer {
    /* The hash table with the partition's uncommitted values, owned by this struct.  It is NULL
     * until it is needed. */
    struct kv *kv;
    /* The indexes in overlay->write_set, plus one, of the partition's first and last changed key.
     * 0 means that it has none. */
    uint32_t first, last;
    /* The size of the partition's uncommitted values in `kv` when it was last counted. */
    uint64_t data_bytes;
    /* The size of the partition's stored entries that the uncommitted writes replace or remove. */
    uint64_t gone_bytes;
    /* The databases that the command has emptied, in the overlay's arena, or NULL if none. */
    struct database_set *cleared;
    /* The number of the partition's stored keys that uncommitted writes replace or delete: in
     * database 0, and in each of the others.  The table is owned by this struct. */
    uint32_t hidden_in_first;
    struct database_counts hidden;
    bool is_used;
};

enum {
    /* If a command has changed more keys than this, the tables for its uncommitted writes are freed
     * after use, instead of being kept for the next command. */
    OVERLAY_WRITE_ENTRIES_KEPT = 4096,
};

struct overlay {
    /* An owned table whose heap holds the tree nodes of all uncommitted collections.  All
     * partitions share this heap because a value can move between them. */
    struct kv *trees;
    /* Owned references that keep alive the tree nodes of the sorted sets that the command has seen.
     * The lazy cleanup after range removals could release those nodes even while the keys are
     * locked. */
    struct stale_pin *pins;
    /* The write set: an owned array with one entry for each changed key. */
    struct write_entry *write_set;
    uint32_t count, capacity;
    /* An owned hash table with 2 * capacity slots.  Each slot holds an index into `write_set` plus
     * one, or 0 if it is empty. */
    uint32_t *index;
    struct arena arena;
    /* The memory of all write-set entries and their values, not counting tree nodes. */
    uint64_t bytes;
    /* The sums over all partitions: the size of the uncommitted data, and the size of the stored
     * data that it replaces or removes. */
    uint64_t data_bytes, gone_bytes;
    /* An owned array of the partitions that have uncommitted writes in `layers`. */
    uint16_t *used;
    uint32_t used_count;
    /* A cache of the script that EVALSHA has last found in the keyspace (catalog/script_catalog.c).
     * It is empty if body.size is 0. */
    struct {
        struct slice body;
        char sha[CATALOG_SHA_DIGITS];
    } script;
    uint32_t partitions;
    struct layer layers[];
};

/* Returns the partition's uncommitted writes, or NULL if the command has not changed the
 * partition. */
static inline const struct layer *layer_look(const struct effects *effects, uint32_t partition)
{
    const struct overlay *overlay = effects->overlay;
    bool is_used = overlay != NULL && overlay->layers[partition].is_used;
    return is_used ? &overlay->layers[partition] : NULL;
}

static inline bool layer_is_cleared(const struct layer *layer, uint32_t database)
{
    return UNLIKELY(layer->cleared != NULL) && database_set_has(layer->cleared, database);
}

/* Returns the write-set entry at index `place` - 1, or NULL if `place` is 0.  The pointer is valid
 * until the next entry is added. */
static inline struct write_entry *write_entry_at(const struct overlay *overlay, uint32_t place)
{
    return place == 0 ? NULL : &overlay->write_set[place - 1];
}

/* Prefetches the memory that is needed to read and change up to KV_PREFETCH_MAX keys, in both the
 * keyspace and the uncommitted writes (overlay). */
void layers_prefetch(const struct effects *effects, const struct slice *keys, uint32_t count);
/* Returns the uncommitted writes of a partition that is about to be changed, and marks the
 * partition as used. */
struct layer *layer_use(struct effects *effects, uint32_t partition);
/* Returns the record of the key's uncommitted change, or NULL if the key has not been changed. */
struct write_entry *write_entry_find(const struct overlay *overlay, struct slice key,
                                     uint64_t hash);
/* Records that uncommitted writes replace or remove `bytes` more of the partition's stored data. */
void layer_count_gone(struct effects *effects, uint32_t partition, uint64_t bytes);
/* Marks the key of a write-set entry as deleted, and frees its value in the overlay. */
void write_entry_delete(struct overlay *overlay, struct write_entry *write_entry);
/* Returns the stored entry of the partition that the value of `entry` was derived from, or NULL.
 * `entry` may be a stored entry or an uncommitted one. */
const struct kv_entry *overlay_origin(const struct effects *effects, uint32_t partition,
                                      const struct kv_entry *entry);
/* Stores a copy of `from` as the key's uncommitted value, as effects_put_copy does.  `origin` is
 * the stored entry that the value was derived from, or NULL. */
void overlay_put_copy(struct effects *effects, struct effects_key key, const struct kv_entry *from,
                      const struct kv_entry *origin, uint64_t expire_ms);
/* Returns the memory that the keys and values of the uncommitted writes take. */
uint64_t overlay_held_bytes(const struct overlay *overlay);
/* Refuses the request for lack of memory: it gets the error of room_refusal, and none of its writes
 * are logged. */
void overlay_refuse_for_room(struct effects *effects);
/* Drops all uncommitted writes, and releases the memory that they share with the keyspace. */
void overlay_release(struct effects *effects);
/* Frees the uncommitted writes (overlay), except for the table whose heap held their collections'
 * tree nodes.  Returns that table, which the caller then owns. */
struct kv *overlay_give_trees(struct effects *effects);
