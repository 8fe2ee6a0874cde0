/*
 * key_queue.h — a FIFO queue of keys that wait to be indexed, in which each key appears at most
 * once.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

struct mark {
    struct mark *next, *next_in_bucket;
    uint64_t hash;
    uint32_t size;
    uint16_t partition;
    /* A flag for the caller's use.  The queue ignores it. */
    bool is_removal;
    char key[] COUNTED_BY(size);
};

/* A queue of keys with a hash table for finding duplicates.  A zeroed struct is an empty queue. */
struct marks {
    struct mark *first, *last;
    struct mark **buckets;
    uint32_t bucket_count;
    uint64_t count, bytes;
};

/* Appends a key to the queue.  Returns false if the key is already queued, in which case it keeps
 * its position. */
bool key_queue_add(struct marks *marks, struct slice key, uint64_t hash, uint32_t partition);
/* Removes and returns the oldest queued key, or NULL if the queue is empty.  The caller frees it
 * with mem_free. */
struct mark *key_queue_take(struct marks *marks);
/* Frees up to `count` queued keys.  Returns true if nothing is left to free. */
bool key_queue_free_some(struct marks *marks, uint32_t count);

/* Returns a copy of a key that is in no queue.  The caller frees it. */
struct mark *queued_key_new(struct slice key, uint64_t hash, uint32_t partition);

static inline struct slice queued_key_name(const struct mark *mark)
{
    return slice_make(mark->key, mark->size);
}
