/*
 * tdigest_estimates.h — answers questions about a t-digest that is not empty.
 *
 * Ranks are continuous: the i-th least value, counted from 0, fills those from i to i + 1.  The
 * centroids are interpolated, with the same roundings as in Redis, so that its digests keep their
 * answers.  The unmerged values are counted exactly, and apart from the centroids.  As their
 * neighbours they would squeeze the weight of each centroid into a narrow gap.
 */
#pragma once

#include "storage/values/tdigest.h"

/* The steps that tdigest_fraction or tdigest_value_at counts for (SKETCH_STEPS_MAX). */
enum { TDIGEST_ESTIMATE_STEPS = 32 };

/* Returns the fraction of the values that are below `value`, plus half of those equal to it. */
double tdigest_fraction(const struct sketch *sketch, double value);
double tdigest_value_at(const struct sketch *sketch, double fraction);
/* Returns the mean of the values between two fractions, of which `low` is the lesser. */
double tdigest_trimmed_mean(const struct sketch *sketch, double low, double high);
