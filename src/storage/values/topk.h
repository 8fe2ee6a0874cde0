/*
 * topk.h — a top-k sketch (HeavyKeeper: Gong and others, 2018).
 *
 * It has `depth` rows of `width` buckets.  A bucket counts the items of one fingerprint.  Any other
 * item that is hashed to it lowers its count with the probability decay^count, and takes it over at
 * zero.  A min-heap holds the `k` items with the highest counts.  The hashes and the order of the
 * heap are Redis's, so that its sketches go on answering here.
 *
 * Read next: sketch.h.
 */
#pragma once

#include "storage/values/sketch.h"

/* The header of a top-k sketch. */
struct topk {
    uint64_t k, width, depth;
    double decay;
    /* How many random numbers the sketch has drawn, modulo 2^TOPK_DRAWS_BITS.  The next one follows
     * from this alone, so all copies of a sketch decay alike. */
    uint64_t draws;
};

enum {
    /* The only change: the record's text is an item, and its number the increment. */
    TOPK_INCREMENT = SKETCH_FIRST_CHANGE,
    TOPK_DRAWS_BITS = 48,
    /* The number of the array of buckets, which has the layout that it has in Redis. */
    TOPK_BUCKETS = 0,
};

/* An entry of the heap.  One that is not used has only zeros, apart from its slot. */
struct topk_entry {
    uint32_t fingerprint, count;
    /* The slot of the item's text.  It stays the same while the entry moves in the heap. */
    uint32_t slot;
    /* 1 more than the size of the text, or 0 if the entry is not used.  Reading a text verifies all
     * of it, so a search reads only those that are as long as its item. */
    uint32_t span;
};

static inline struct topk *topk_of(const struct sketch *sketch)
{
    return sketch_header(sketch);
}

/* These two access the heap at a position below k. */
struct topk_entry topk_entry_at(const struct sketch *sketch, uint32_t position);
void topk_entry_put(struct sketch *sketch, uint32_t position, struct topk_entry entry);

/* Returns the most steps that an item takes in topk_add.  With an increment of 0, this also covers
 * topk_has and topk_estimate. */
uint64_t topk_steps(const struct topk *topk, struct slice item, uint64_t increment);

bool topk_has(const struct sketch *sketch, struct slice item);
uint32_t topk_estimate(const struct sketch *sketch, struct slice item);

enum topk_outcome {
    TOPK_COUNTED,
    /* The item was counted, and has replaced another in the heap. */
    TOPK_EXPELLED,
    /* The item was counted and belongs in the heap, but the texts would be too large with it. */
    TOPK_TEXTS_FULL,
};
/* Counts an item of at most SKETCH_TEXT_BYTES_MAX, up to TOPK_INCREMENT_MAX times.  After
 * TOPK_EXPELLED the buffer `expelled`, which may be NULL, holds the item that has left. */
enum topk_outcome topk_add(struct sketch *sketch, struct slice item, uint32_t increment,
                           struct buffer *expelled);
