/*
 * read_view.h — looks up keys as they were at one moment, while writes go on.
 *
 * A read view listens for changes, and keeps the *before-image* of each key that changes for the
 * first time.  All other keys are read from their partitions.  So opening a view costs almost
 * nothing, and no writer waits for it.  A large value shares its trees with its before-image, and a
 * value that is only on disk stays there.
 *
 * Unlike a kv_view, it spans all partitions, cannot list its keys, and covers only those that its
 * reader may ask for.  It must be opened and read between two commits.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct read_view;

/* The memory that a read view may take. */
struct read_view_budget {
    uint64_t bytes_max;
    /* The owner's counter, to which the view adds what it holds.  The sum has a bound too. */
    uint64_t *held_bytes;
};

/* The keys for which a read view is right. */
struct read_view_scope {
    uint32_t database;
    enum kv_type type;
    /* Returns true if the reader may ask for this key.  `entry` may be NULL, or a stub. */
    bool (*covers)(const void *context, struct slice key, const struct kv_entry *entry);
    const void *context;
    /* True if the reader asks only for keys that existed at the view's moment.  New keys then take
     * no memory, and `covers` always gets an entry of the type. */
    bool ignores_new_keys;
};

enum read_view_state {
    READ_VIEW_INTACT,
    /* The partition has been flushed or replaced, so its keys have no before-images. */
    READ_VIEW_LOST,
    /* The before-images have outgrown the budget, and the view has freed them all. */
    READ_VIEW_OVERFLOWED,
};

/* Opens a view, which has to be closed before the keyspace is freed. */
struct read_view *read_view_open(struct keyspace *keyspace, struct read_view_scope scope,
                                 struct read_view_budget budget);
/* Frees the view.  NULL is allowed. */
void read_view_close(struct read_view *view);
/* Sets the scope's ignores_new_keys. */
void read_view_ignore_new_keys(struct read_view *view);

enum read_view_state read_view_state(const struct read_view *view, uint32_t partition);
bool read_view_has_overflowed(const struct read_view *view);
/* Returns true if the view has a before-image of the key. */
bool read_view_has_changed(const struct read_view *view, struct slice key, uint64_t hash);
/* Works like kv_find at the view's moment, or at the present if the view is not intact.  The entry
 * is valid until the next lookup or change, and may have any type. */
const struct kv_entry *read_view_find(struct read_view *view, uint32_t partition, struct slice key,
                                      uint64_t hash, uint64_t now_ms);
/* Works like kv_find_head in the same way. */
const struct kv_entry *read_view_find_head(const struct read_view *view, uint32_t partition,
                                           struct slice key, uint64_t hash, uint64_t now_ms);
