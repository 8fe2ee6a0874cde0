/*
 * kv_disk_tier.h — tiered storage for one partition: values that are in its snapshot file can be
 * dropped from memory, and read back on demand.
 *
 * A kv with a tier knows one file: its newest snapshot.  A movable value (kv_cold_value_stub.h)
 * that has not changed since that snapshot began is *saved*, and may be *unloaded*: a stub replaces
 * its entry, and the value is *cold*.  kv_find and kv_peek *load* it again, with a blocking read.
 * Neither counts as a change of the key: no listener is told, and views keep nothing for it.
 *
 * Invariants:
 *
 *   every stub in the table is in the kv's file    the next file is made of a view, so it has them
 *   every stub that a view shows is in its files   a view keeps the file that it began with, and
 *                                                  at most one later file; values that those lack
 *                                                  stay in memory until the view has read them
 *
 * A value's version tells whether it is saved.  Repair writes values under old versions, and after
 * that nothing counts as saved until the next snapshot.
 *
 * A value that cannot be read counts as a checksum failure (base/memory_checksum.h).  Its stub
 * stays unchanged.
 *
 * Read next: storage/snapshot/cold_value_file.h (the file), partition/disk_tier/tier.h (the
 * policy).
 */
#pragma once

#include "storage/kv/kv_store.h"

/* Holds the bytes that were read ahead from a snapshot file.  cold_value_file.h defines it. */
struct kv_cursor;

struct kv_file {
    const struct kv_file_ops *ops;
    uint32_t refs;
};

struct kv_file_ops {
    /* Reads the full entry of a value that is only on disk, for which `stub` stands in, or returns
     * NULL on failure.  Its trees are allocated in `heap`.  It blocks on the disk unless `cursor`,
     * which may be NULL, already has the bytes. */
    struct kv_entry *(*read)(struct kv_file *file, const struct kv_cursor *cursor,
                             const struct kv_entry *stub, uint64_t hash, struct tree_heap *heap);
    /* Called after an entry of `bytes` bytes was loaded from the snapshot file and put back into
     * the partition's hash table. */
    void (*note_load)(struct kv_file *file, uint64_t hash, uint64_t bytes);
    /* Reads ahead for a caller that visits keys in hash order.  Returns false while the read for
     * this hash is still in progress. */
    bool (*read_ahead)(struct kv_file *file, struct kv_cursor **cursor, uint64_t hash);
    void (*cursor_free)(struct kv_cursor *cursor);
    void (*free)(struct kv_file *file);
};

/* Drops a reference to the file.  NULL is allowed. */
void kv_file_unref(struct kv_file *file);

/* The count of failed checksums (seals_broken) just after this thread last failed to read a value
 * from disk.  It tells such a failure from memory corruption. */
extern thread_local uint64_t kv_unread_at;

/* Statistics of a partition's values in memory and on disk.  Sizes are measured by
 * kv_entry_data_bytes. */
struct kv_tier_stats {
    /* The size of the values in memory that are eligible for moving to disk. */
    uint64_t movable_bytes;
    /* The size of the values in memory that are eligible for moving to disk, but are not in the
     * current snapshot file. */
    uint64_t unsaved_bytes;
    /* The size of the values in memory that are eligible for moving to disk, and were written since
     * the last snapshot began (kv_save_begin). */
    uint64_t fresh_bytes;
    uint64_t cold_keys, cold_bytes;
    /* The memory that is taken by the small entries (stubs) that stand in for values that are only
     * on disk. */
    uint64_t stub_bytes;
    /* True once all keys have been counted.  Until then the statistics cover only some of the
     * keys. */
    bool is_counted;
    /* True if a read from the current snapshot file has failed. */
    bool is_unreadable;
};

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

/* Enables tiered storage for the partition.  If it already has keys, kv_tier_count must count them
 * all before any value can be dropped from memory as being in the snapshot file. */
void kv_tier_begin(struct kv *kv);
void kv_tier_count(struct kv *kv, uint32_t budget);
/* Disables tiered storage for the partition, which must have no values that are only on disk, or be
 * about to be freed. */
void kv_tier_end(struct kv *kv);
/* Returns the partition's tiered storage statistics, or NULL if tiered storage is off. */
const struct kv_tier_stats *kv_tier_stats(const struct kv *kv);
/* Returns the size of the values that are both in memory and in the snapshot file, or 0 if tiered
 * storage is off. */
uint64_t kv_saved_bytes(const struct kv *kv);
/* Estimates how many bytes of values must stay in memory although the newest snapshot file has
 * them, because an open point-in-time view uses an older file that lacks them. */
uint64_t kv_tier_held_bytes(const struct kv *kv);
/* Asserts that the partition's tiered storage statistics match its entries.  Only tests use it. */
void kv_tier_verify(const struct kv *kv);

/* Notes that a snapshot of the keys in their current state is starting.  If the snapshot fails, no
 * further call is needed. */
void kv_save_begin(struct kv *kv);
/* Makes the finished snapshot the file from which values that are not in memory are read.  It takes
 * over the caller's reference to `file`. */
void kv_save_end(struct kv *kv, struct kv_file *file);
/* Lets the partition's open point-in-time views read from the new snapshot file, so that they no
 * longer keep its values in memory.  Call it after kv_save_end. */
void kv_views_take_file(struct kv *kv);
/* Returns the snapshot file from which the partition reads values that are not in memory, or NULL
 * if it has none yet. */
struct kv_file *kv_tier_file(const struct kv *kv);

/* ── unloading ───────────────────────────────────────────────────────────────────────────────── */

/* A callback that tells whether other code still points to the entry with this hash.  Such an entry
 * is not unloaded from memory. */
struct kv_guard {
    bool (*is_held)(const struct kv_guard *guard, uint64_t hash);
};

/* Tests and clears the "recently used" bit of the values with this hash that are both in memory and
 * in the snapshot file.  The clock sweep of kv_unload_idle clears that bit too. */
bool kv_take_use(struct kv *kv, uint64_t hash);
/* Drops the values with this hash from memory, if they are eligible and the snapshot file has them.
 * Returns the number of bytes unloaded, as kv_unload_idle and kv_unload_range do. */
uint64_t kv_unload(struct kv *kv, uint64_t hash, const struct kv_guard *guard);
/* Runs one step of a clock sweep over a few hundred entries, and drops from memory the eligible
 * values that the snapshot file has.  With `spares_used` it spares those used since the last sweep.
 * It advances *position (0 after the last entry), and adds the number of entries examined to
 * *looked. */
uint64_t kv_unload_idle(struct kv *kv, uint64_t *position, bool spares_used,
                        const struct kv_guard *guard, uint32_t *looked);
/* Drops from memory all eligible values with first <= hash <= last, even those that the current
 * snapshot file lacks.  It is only for a partition that is still being loaded from a snapshot,
 * which will become its file. */
uint64_t kv_unload_range(struct kv *kv, uint64_t first, uint64_t last);
/* Drops from memory all eligible values that the snapshot file has, however long that takes.  It
 * does nothing if tiered storage is off. */
void kv_unload_saved(struct kv *kv, const struct kv_guard *guard);

/* ── loading ─────────────────────────────────────────────────────────────────────────────────── */

bool kv_is_cold(const struct kv *kv, struct slice key, uint64_t hash);
/* Returns whether the key's value is only on disk, for a request that may first wait for other
 * values.  A value in memory is marked as used, so that it is not unloaded meanwhile and then needs
 * a blocking read. */
bool kv_wants_load(struct kv *kv, struct slice key, uint64_t hash);
/* Returns the memory that the on-disk values with this hash would take if loaded, or 0 if there are
 * none. */
uint64_t kv_cold_bytes(const struct kv *kv, uint64_t hash);
/* Loads the on-disk values with this hash, using the bytes that `cursor` has read from the
 * partition's snapshot file. */
void kv_load(struct kv *kv, uint64_t hash, const struct kv_cursor *cursor);
/* Returns a private copy of an entry with its value, which is read from disk if necessary but not
 * put back into the partition's hash table.  Free it with kv_entry_free.  Returns NULL if the read
 * fails. */
struct kv_entry *kv_read_copy(const struct kv *kv, const struct kv_entry *entry);
