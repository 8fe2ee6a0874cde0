/*
 * vectors.h — the vectors of one field, by the id of their document, and the search for near ones.
 *
 * A vector is `dimensions` numbers in the machine's byte order, at any alignment.  Equal vectors
 * are stored once: to add one under a new id and remove the old id leaves the graph alone.  A
 * document may have several vectors, and is as near as the nearest of them.
 *
 * Adding and removing are cheap.  The graph (HNSW) follows in vectors_work, and a search scans what
 * it lacks yet.  While a search or vectors_work is paused, anything but vectors_free_step may be
 * called.  A search considers every id that is there from its beginning to its end.
 */
#pragma once

#include "base/pace.h"
#include "base/slice.h"
#include "search/vector/element.h"

#include <stdint.h>

enum vectors_metric {
    VECTORS_L2,     /* the squared distance */
    VECTORS_IP,     /* 1 - product */
    VECTORS_COSINE, /* 1 - cosine; 1 if a vector is zero */
};

enum { VECTORS_M_MAX = 512 };

struct vectors_options {
    enum vectors_type type;
    enum vectors_metric metric;
    uint32_t dimensions;
    bool has_graph;           /* HNSW rather than FLAT */
    uint32_t m;               /* 1 to VECTORS_M_MAX */
    uint32_t ef_construction; /* at least 1 */
    uint64_t seed;
};

struct mover;
struct vectors;

struct vectors *vectors_new(const struct vectors_options *options);
/* Frees about a millisecond's worth.  True: all is freed.  Nothing else may be called between. */
bool vectors_free_step(struct vectors *vectors);
size_t vectors_bytes(const struct vectors *vectors);
/* Offers its blocks (base/mover.h) from *rank on, and advances that.  None may move while a call is
 * paused.  True: all are done. */
bool vectors_defrag(struct vectors *vectors, struct mover *mover, uint64_t *rank);

/* Whether it has the right size and only finite numbers.  The calls below take no others. */
bool vectors_is_valid(const struct vectors *vectors, struct slice vector);
/* Copies the vector.  Ids should be dense: they index an array. */
void vectors_add(struct vectors *vectors, uint32_t id, const void *vector);
/* Removes all vectors of the id, if it has any. */
void vectors_remove(struct vectors *vectors, uint32_t id);

/* Vectors that the graph lacks yet. */
uint32_t vectors_backlog(const struct vectors *vectors);
bool vectors_has_work(const struct vectors *vectors);
/* Links one vector, or repairs a few links to removed ones: under 1 ms at the usual options.  One
 * call at a time.  False: cancelled, and the work remains. */
bool vectors_work(struct vectors *vectors, struct pace *pace);

/* Distances are the same on every machine and from every call, and never NaN.  Those of floats
 * narrower than FLOAT64 are values of a float. */
double vectors_distance_between(const struct vectors *vectors, const void *a, const void *b);
/* The distance to the id's nearest vector.  Returns how many vectors it has, perhaps 0. */
uint32_t vectors_distance(const struct vectors *vectors, uint32_t id, const void *vector,
                          double *out);

struct vectors_query {
    const void *vector;
    uint32_t k;     /* UINT32_MAX for all in a range */
    bool is_range;  /* only hits with distance <= radius */
    bool is_exact;  /* do not use the graph */
    uint32_t ef;    /* EF_RUNTIME; raised to k */
    double radius;  /* of a range */
    double epsilon; /* likewise: the graph is followed up to radius * (1 + epsilon) */

    /* Whether the id may be a hit.  It must refuse ids that were added after the search began.  It
     * is asked in any order, also twice, and must not pause.  NULL: all, if none is added. */
    bool (*accepts)(void *context, uint32_t id);
    /* Orders accepted ids of equal distance.  NULL: the lower id first. */
    bool (*is_before)(void *context, uint32_t a, uint32_t b);
    void *context;

    /* Optional: distinct ids among which are all that `accepts` accepts.  If they are few, only
     * they are looked at. */
    const uint32_t *candidates;
    uint32_t candidate_count;
};

struct vectors_hit {
    double distance;
    uint32_t id;
};

struct vectors_hits {
    struct vectors_hit *items; /* the nearest first; the caller's to mem_free */
    uint32_t count;
};

/* Finds the k nearest, and never fewer if k are accepted.  False: cancelled, and `out` is empty. */
bool vectors_search(struct vectors *vectors, const struct vectors_query *query, struct pace *pace,
                    struct vectors_hits *out);
