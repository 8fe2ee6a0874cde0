/*
 * kv_tier.h — values that leave memory, because a file has them.
 *
 * A kv with a tier knows one file: the newest snapshot that was made of it.  A movable value
 * (kv_stub.h) that has not changed since that snapshot began is *saved*, and may be *unloaded*: a
 * stub takes its place, and the value is *cold*.  kv_find and kv_peek *load* it again, with a read
 * that blocks.  Neither is a change of the key: nobody is told, and views keep nothing for it.
 *
 * Invariants:
 *
 *   every stub in the table is in the kv's file    the next file is made of a view, so it has them
 *   every stub that a view shows is in its files   a view keeps the file that it began with, and
 *                                                  at most one later file; what those lack stays
 *                                                  in memory until it is shown
 *
 * Versions tell what is saved.  Repair writes a value under an old version, and then nothing counts
 * as saved until the next file.
 *
 * A value that cannot be read counts as a broken seal (base/seal.h).  Its stub stays as it is.
 *
 * Read next: storage/snapshot/cold_file.h (the file), partition/tier/tier.h (who decides).
 */
#pragma once

#include "storage/kv/kv_store.h"

struct kv_cursor; /* a file's: bytes that were read ahead */

struct kv_file {
    const struct kv_file_ops *ops;
    uint32_t refs;
};

struct kv_file_ops {
    /* The entry that the stub stands for, with its trees in `heap`; NULL: it cannot be read.  It
     * waits for the disk unless the cursor, which may be NULL, has the bytes. */
    struct kv_entry *(*read)(struct kv_file *file, const struct kv_cursor *cursor,
                             const struct kv_entry *stub, uint64_t hash, struct tree_heap *heap);
    /* The entry has gone back into the table. */
    void (*note_load)(struct kv_file *file, uint64_t hash, uint64_t bytes);
    /* For who reads in the order of hashes.  False: the disk is at work for this one. */
    bool (*read_ahead)(struct kv_file *file, struct kv_cursor **cursor, uint64_t hash);
    void (*cursor_free)(struct kv_cursor *cursor);
    void (*free)(struct kv_file *file);
};

void kv_file_unref(struct kv_file *file); /* NULL is allowed */

/* seals_broken, when this thread last could not read a value. */
extern _Thread_local uint64_t kv_unread_at;

/* In bytes of kv_entry_data_bytes. */
struct kv_tier_stats {
    uint64_t movable_bytes; /* in memory */
    uint64_t unsaved_bytes; /* of those: the file lacks them */
    uint64_t fresh_bytes;   /* of those: written since kv_save_begin */
    uint64_t cold_keys, cold_bytes;
    uint64_t stub_bytes; /* that their stubs take */
    bool is_counted;     /* else the numbers above are of a part of the keys */
    bool is_unreadable;  /* a read of the file has failed */
};

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

/* If the kv has keys, kv_tier_count has to go through them before anything is saved. */
void kv_tier_begin(struct kv *kv);
void kv_tier_count(struct kv *kv, uint32_t budget);
/* It has no stubs any more, or is about to be freed. */
void kv_tier_end(struct kv *kv);
/* NULL: it has no tier. */
const struct kv_tier_stats *kv_tier_stats(const struct kv *kv);
/* Returns the bytes of the saved values that are in memory; 0 without a tier. */
uint64_t kv_saved_bytes(const struct kv *kv);
/* About how many saved bytes stay in memory, because the file of a view lacks them. */
uint64_t kv_tier_held_bytes(const struct kv *kv);
/* Checks the counts against the entries; for tests. */
void kv_tier_verify(const struct kv *kv);

/* A file is going to have the keys as they are now.  Nothing has to follow if it fails. */
void kv_save_begin(struct kv *kv);
/* Takes over the caller's reference. */
void kv_save_end(struct kv *kv, struct kv_file *file);
/* After kv_save_end: views that hold values in memory keep the new file open instead. */
void kv_views_take_file(struct kv *kv);
/* NULL: it has none yet. */
struct kv_file *kv_tier_file(const struct kv *kv);

/* ── unloading ───────────────────────────────────────────────────────────────────────────────── */

/* Whoever unloads has to know that nobody points to the entry. */
struct kv_guard {
    bool (*is_held)(const struct kv_guard *guard, uint64_t hash);
};

/* Whether a saved value with this hash was used since the last call, or since the hand came by. */
bool kv_take_use(struct kv *kv, uint64_t hash);
/* The saved values with this hash.  These three return how many bytes have become cold. */
uint64_t kv_unload(struct kv *kv, uint64_t hash, const struct kv_guard *guard);
/* The hand of a clock passes some hundred entries from *position on, and moves it (0: all were
 * seen).  Saved values leave unless they were used since it last came by, or `spares_used` is
 * false.  Adds to *looked how many entries it has passed. */
uint64_t kv_unload_idle(struct kv *kv, uint64_t *position, bool spares_used,
                        const struct kv_guard *guard, uint32_t *looked);
/* All movable values with first <= hash <= last.  For a kv that nobody else knows yet, and that is
 * going to get a file with all that it has. */
uint64_t kv_unload_range(struct kv *kv, uint64_t first, uint64_t last);
/* Unloads all saved values, however long that takes.  The kv need not have a tier. */
void kv_unload_saved(struct kv *kv, const struct kv_guard *guard);

/* ── loading ─────────────────────────────────────────────────────────────────────────────────── */

bool kv_is_cold(const struct kv *kv, struct slice key, uint64_t hash);
/* The same, for a request that may first wait for other values.  If this one is in memory, it is
 * spared once, since the request would have to read it on the spot. */
bool kv_wants_load(struct kv *kv, struct slice key, uint64_t hash);
/* Returns what the cold values with this hash would take in memory; 0: there is none. */
uint64_t kv_cold_bytes(const struct kv *kv, uint64_t hash);
/* Loads the values with this hash from bytes of the kv's file. */
void kv_load(struct kv *kv, uint64_t hash, const struct kv_cursor *cursor);
/* The value of an entry that a walk has shown, without loading it; for kv_entry_free.  NULL: it
 * cannot be read. */
struct kv_entry *kv_read_copy(const struct kv *kv, const struct kv_entry *entry);
