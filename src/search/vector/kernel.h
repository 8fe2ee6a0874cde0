/*
 * kernel.h — the inner loops of distances, in SIMD.
 *
 * Every width adds the same terms in the same order, and none fuses a multiplication with an
 * addition.  So nodes with different processors agree on every bit, and on which hits are ties.
 * Floats of 16 bits give the sums of the FLOAT32 vectors that they stand for.  Those of bytes are
 * exact.
 */
#pragma once

#include "search/vector/vectors.h"

typedef double kernel_function(const void *a, const void *b, size_t size_bytes);

struct kernel {
    kernel_function *product;
    kernel_function *squared_distance;
};

/* NEON or SSE2, which every arm64 or x86-64 has. */
struct kernel kernel_baseline(enum vectors_type type);
/* AVX2 and F16C if this processor has them, otherwise the baseline. */
struct kernel kernel_best(enum vectors_type type);
