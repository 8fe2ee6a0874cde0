/*
 * marks.h — a queue of keys that wait to be indexed, each at most once.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct mark {
    struct mark *next, *next_in_bucket;
    uint64_t hash;
    uint32_t size;
    uint16_t partition;
    bool is_removal; /* the caller's */
    char key[];
};

/* Zeroed it is empty. */
struct marks {
    struct mark *first, *last;
    struct mark **buckets;
    uint32_t bucket_count;
    uint64_t count, bytes;
};

/* False: the key is waiting already, and keeps its place. */
bool marks_add(struct marks *marks, struct slice key, uint64_t hash, uint32_t partition);
/* The oldest, for the caller to free with mem_free; NULL: there is none. */
struct mark *marks_take(struct marks *marks);
/* Frees up to `count` marks.  True: nothing is left to free. */
bool marks_free_some(struct marks *marks, uint32_t count);

static inline struct slice mark_key(const struct mark *mark)
{
    return slice_make(mark->key, mark->size);
}
