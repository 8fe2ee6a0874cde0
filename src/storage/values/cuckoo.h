/*
 * cuckoo.h — a cuckoo filter (Fan, Andersen, Kaminsky and Mitzenmacher, 2014) that grows by layers.
 *
 * A layer is an array of buckets.  Each cell of a bucket is a byte, which holds an item's
 * fingerprint or 0.  An item has two buckets in each layer, and either follows from the other and
 * the fingerprint, so a fingerprint can move although its item is unknown.
 *
 * Every choice of a cell is the one that Redis makes, so a Redis replica that runs the same
 * commands has the same cells.  The only exception is a compaction that meets its bound.
 *
 * Read next: sketch.h.
 */
#pragma once

#include "storage/values/sketch.h"

/* The header of a cuckoo filter. */
struct cuckoo {
    /* The number of buckets in the first layer, which is a power of two. */
    uint64_t buckets;
    uint64_t bucket_cells;
    /* The most fingerprints that an item may evict before a layer counts as full. */
    uint64_t evictions_max;
    /* Each layer is this many times as large as the one before.  It is a power of two, or 0 if the
     * filter never grows. */
    uint64_t expansion;
    uint64_t layers;
    /* Additions less deletions, modulo 2^64.  After chunks it need not agree with the cells. */
    uint64_t items;
    /* The number of deletions since the last compaction. */
    uint64_t deletions;
};

enum {
    /* The record's text is the item. */
    CUCKOO_ADD = SKETCH_FIRST_CHANGE,
    /* The same for a filter that is closed, which only the command that closed it can add to. */
    CUCKOO_ADD_TO_CLOSED,
    /* The record's text is the item. */
    CUCKOO_DELETE,
    CUCKOO_COMPACT,
    /* The record's text is cells, and its number their offset (cuckoo_write). */
    CUCKOO_CHUNK,
};

static inline struct cuckoo *cuckoo_of(const struct sketch *sketch)
{
    return sketch_header(sketch);
}

/* Returns true if the filter has so many layers that commands refuse to add to it. */
static inline bool cuckoo_is_closed(const struct sketch *sketch)
{
    return sketch->count >= CUCKOO_LAYERS_CLOSING;
}

/* Returns the steps that it takes to look at both buckets of an item in each layer. */
uint64_t cuckoo_search_steps(const struct cuckoo *cuckoo);

bool cuckoo_has(const struct sketch *sketch, struct slice item);
uint64_t cuckoo_count(const struct sketch *sketch, struct slice item);

enum cuckoo_outcome {
    CUCKOO_ADDED,
    CUCKOO_PRESENT,
    /* The filter has no room for the item, and is not meant to grow. */
    CUCKOO_FULL,
    /* The filter has no room for the item, and another layer would exceed a limit. */
    CUCKOO_TOO_LARGE,
};
/* Adds an item, unless `is_unique` is set and the filter seems to have it.  Adds its work to
 * *steps.  The filter changes only if it returns CUCKOO_ADDED. */
enum cuckoo_outcome cuckoo_add(struct sketch *sketch, struct slice item, bool is_unique,
                               uint64_t *steps);
/* Removes one copy of the item's fingerprint, and compacts the filter if that is due.  Returns
 * false if there is none. */
bool cuckoo_delete(struct sketch *sketch, struct slice item);
/* Moves fingerprints into older layers, and drops the newest layers if that empties them.  It stops
 * after SKETCH_STEPS_MAX steps; what has moved costs the next compaction nothing. */
void cuckoo_compact(struct sketch *sketch);

/* ── chunks: their offsets count through all layers, and each lies within one ────────────────── */

/* Appends up to `size_max` cells from `offset` on.  Returns their number, which is 0 at the end. */
size_t cuckoo_read(const struct sketch *sketch, uint64_t offset, size_t size_max,
                   struct buffer *out);
/* Overwrites cells with an untrusted chunk.  Returns false if it is empty or does not fit. */
[[nodiscard]] bool cuckoo_write(struct sketch *sketch, uint64_t offset, struct slice chunk);
