/*
 * cms.h — a count-min sketch (Cormode and Muthukrishnan, 2005).
 *
 * It has `depth` rows of `width` counters, in one array.  Each row hashes an item to one of its
 * counters, and the least of those estimates the item's count.  The hashes are Redis's, so that its
 * sketches go on answering here.
 *
 * Read next: sketch.h.
 */
#pragma once

#include "storage/values/sketch.h"

/* The header of a count-min sketch. */
struct cms {
    uint64_t width, depth;
    /* The sum of all increments, modulo 2^64. */
    uint64_t total;
};

/* The only change: the record's text is an item, and its number the increment. */
enum { CMS_INCREMENT = SKETCH_FIRST_CHANGE };

/* A counter stays at this value once it has reached it. */
#define CMS_SATURATED UINT32_MAX

static inline struct cms *cms_of(const struct sketch *sketch)
{
    return sketch_header(sketch);
}

/* Returns the steps that an item takes in cms_estimate or cms_increment. */
static inline uint64_t cms_steps(const struct cms *cms, struct slice item)
{
    return cms->depth * sketch_hash_steps(item);
}

uint32_t cms_estimate(const struct sketch *sketch, struct slice item);
/* Adds at most INT64_MAX to an item's count, and returns its new estimate. */
uint32_t cms_increment(struct sketch *sketch, struct slice item, uint64_t increment);

struct cms_term {
    const struct sketch *sketch;
    int64_t weight;
};
/* Fills a new sketch with the weighted sum of others that have its width and depth.  Returns false,
 * and leaves it incomplete, if a sum is negative or too large. */
[[nodiscard]] bool cms_sum(struct sketch *sum, const struct cms_term *terms, uint32_t count);
