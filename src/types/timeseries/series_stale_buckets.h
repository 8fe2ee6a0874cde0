/*
 * series_stale_buckets.h — the buckets that have got late samples from the running TS.MADD, and are
 * still to be folded anew.
 *
 * A bucket is named by its source's key, its rule's position in that source, and its start.
 */
#pragma once

#include "storage/btree/tree.h"

/* A zeroed struct is empty.  It must not move once it has been used. */
struct series_stale {
    /* The keys of the sources.  Each has a u32 number as its value. */
    struct tree sources;
    /* A row's order holds a source's number and a position, and its key is a start. */
    struct tree buckets;
    /* The sum of the costs of all buckets that were added. */
    size_t cost;
    struct tree_heap heap;
    uint64_t heap_bytes;
};

/* Makes the set empty again. */
void series_stale_free(struct series_stale *stale);

static inline bool series_stale_is_unused(const struct series_stale *stale)
{
    return stale->sources.root == NULL;
}

/* The buckets of one source. */
struct series_stale_source {
    struct series_stale *all;
    uint32_t number;
};

/* Finds a source.  Returns false if it has never been entered. */
[[nodiscard]] bool series_stale_find(struct series_stale *stale, struct slice key,
                                     struct series_stale_source *out);
/* Finds a source, or adds it. */
struct series_stale_source series_stale_enter(struct series_stale *stale, struct slice key);
/* Gives the key of the source at `rank`, which is valid until another source is entered.  Returns
 * false if there is none. */
[[nodiscard]] bool series_stale_key_at(const struct series_stale *stale, uint64_t rank,
                                       struct slice *out_key);

/* Adds a bucket.  Its cost counts only if it is new. */
void series_stale_add(struct series_stale_source source, uint32_t position, uint64_t start,
                      size_t cost);
/* Finds the earliest bucket of a rule.  Returns false if it has none. */
[[nodiscard]] bool series_stale_first(struct series_stale_source source, uint32_t position,
                                      uint64_t *out_start);
void series_stale_remove(struct series_stale_source source, uint32_t position, uint64_t start);
