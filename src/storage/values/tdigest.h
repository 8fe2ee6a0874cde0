/*
 * tdigest.h — a merging t-digest (Dunning and Ertl, 2019), which estimates quantiles.
 *
 *   array 0   centroids, in the order of their means
 *   array 1   the *unmerged* values, in ascending order
 *
 * A new value joins the unmerged ones.  When there is no room for it, those are first compressed
 * into the centroids.  That depends only on the sequence of values, so neither reads nor the way in
 * which values are spread over commands have any influence on a digest.
 *
 * Read next: sketch.h, tdigest_estimates.h.
 */
#pragma once

#include "storage/values/sketch.h"

/* The header of a t-digest. */
struct tdigest {
    uint64_t compression;
    uint64_t centroids, unmerged;
    /* The number of values that the centroids stand for. */
    uint64_t merged_weight;
    uint64_t compressions;
    /* An empty digest has DBL_MAX and -DBL_MAX. */
    double min, max;
};

enum { TDIGEST_CENTROIDS, TDIGEST_UNMERGED };

/* A centroid as it is stored.  `end` is the sum of its weight and of all earlier ones. */
struct tdigest_cell {
    double mean, end;
};

struct centroid {
    double mean, weight;
};

enum {
    /* The record's text is finite doubles, none of which is -0. */
    TDIGEST_ADD = SKETCH_FIRST_CHANGE,
    TDIGEST_RESET,
};

/* The most values in a digest.  Doubles count exactly up to here, and RDB has weights as such. */
#define TDIGEST_WEIGHT_MAX (UINT64_C(1) << 53)

static inline struct tdigest *tdigest_of(const struct sketch *sketch)
{
    return sketch_header(sketch);
}

static inline uint64_t tdigest_weight(const struct tdigest *digest)
{
    return digest->merged_weight + digest->unmerged;
}

/* Returns the number of centroids and unmerged values for which Redis has room. */
static inline uint64_t tdigest_capacity(const struct tdigest *digest)
{
    return 6 * digest->compression + 10;
}

struct tdigest tdigest_empty(uint64_t compression);
uint64_t tdigest_add_steps(const struct tdigest *digest, uint64_t count);
/* Adds the values of a TDIGEST_ADD record, which must not exceed TDIGEST_WEIGHT_MAX. */
void tdigest_add(struct sketch *sketch, struct slice values);
void tdigest_reset(struct sketch *sketch);
/* Gives a new digest these centroids, which it sorts in place.  The caller has set the
 * header's weight and extremes. */
void tdigest_fill(struct sketch *sketch, struct centroid *centroids, size_t count);

/* Goes through centroids and unmerged values together, in ascending order.  The digest must not
 * change meanwhile. */
struct tdigest_walk {
    const struct sketch *sketch;
    /* The numbers of centroids and of unmerged values that have been passed. */
    uint32_t centroids, unmerged;
    /* The next of each, or NULL after the last. */
    const struct tdigest_cell *cell;
    const double *value;
    /* The weight of the centroids that have been passed. */
    double start;
};

struct tdigest_walk tdigest_walk_from(const struct sketch *sketch, uint32_t centroids,
                                      uint32_t unmerged);

/* Returns false at the end.  Only a step into another cache line has to find and verify it. */
static ALWAYS_INLINE bool tdigest_walk_next(struct tdigest_walk *walk, struct centroid *out)
{
    const struct tdigest *digest = tdigest_of(walk->sketch);
    if (walk->cell != NULL && (walk->value == NULL || walk->cell->mean <= *walk->value)) {
        const uint32_t size = sizeof(*walk->cell), at = ++walk->centroids;
        *out = (struct centroid){ walk->cell->mean, walk->cell->end - walk->start };
        walk->start = walk->cell->end;
        walk->cell = at == digest->centroids ? NULL
                     : at * size % CACHE_LINE_BYTES != 0
                         ? walk->cell + 1
                         : sketch_cell(walk->sketch, TDIGEST_CENTROIDS, at, size);
    } else if (walk->value != NULL) {
        const uint32_t size = sizeof(*walk->value), at = ++walk->unmerged;
        *out = (struct centroid){ *walk->value, 1 };
        walk->value = at == digest->unmerged ? NULL
                      : at * size % CACHE_LINE_BYTES != 0
                          ? walk->value + 1
                          : sketch_cell(walk->sketch, TDIGEST_UNMERGED, at, size);
    } else {
        return false;
    }
    return true;
}

static inline struct tdigest_cell tdigest_cell_at(const struct sketch *sketch, uint32_t index)
{
    const struct tdigest_cell *cell = sketch_cell(sketch, TDIGEST_CENTROIDS, index, sizeof(*cell));
    return *cell;
}

static inline double tdigest_weight_before(const struct sketch *sketch, uint32_t index)
{
    return index > 0 ? tdigest_cell_at(sketch, index - 1).end : 0;
}

static inline double tdigest_unmerged_at(const struct sketch *sketch, uint32_t index)
{
    const double *value = sketch_cell(sketch, TDIGEST_UNMERGED, index, sizeof(*value));
    return *value;
}

/* Counts the unmerged values below `bound`, or with `is_inclusive` those up to it. */
uint32_t tdigest_unmerged_below(const struct sketch *sketch, double bound, bool is_inclusive);

/* Maps doubles one to one onto integers of the same order. */
static inline uint64_t tdigest_order(double number)
{
    uint64_t bits = load_u64(&number);
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

/* Returns the nearest number from `low` to `high`, and `low` for a NaN. */
static inline double tdigest_clamp(double number, double low, double high)
{
    return number > high ? high : number >= low ? number : low;
}
