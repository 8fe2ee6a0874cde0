/*
 * space.h — the distance between two vectors, by type and metric.
 */
#pragma once

#include "search/vector/kernel.h"

struct space {
    enum vectors_type type;
    enum vectors_metric metric;
    uint32_t dimensions;
    size_t size_bytes; /* of a vector */
    size_t work_bytes; /* what a distance usually costs */
    kernel_function *kernel;
};

struct space_point {
    const void *numbers;
    double scale; /* for COSINE: 1 / length, or 0 if products might overflow or underflow */
};

struct space space_make(const struct vectors_options *options);
bool space_contains(const struct space *space, struct slice vector);
/* Borrows the numbers. */
struct space_point space_point(const struct space *space, const void *numbers);
double space_distance(const struct space *space, struct space_point a, struct space_point b);

/* For pace_spend.  A cosine without a scale is computed without SIMD. */
static inline size_t space_work_bytes(const struct space *space, struct space_point a,
                                      struct space_point b)
{
    return LIKELY(a.scale * b.scale != 0) ? space->work_bytes
                                          : space->work_bytes + space->dimensions;
}
