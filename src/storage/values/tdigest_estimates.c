/*
 * tdigest_estimates.c — see tdigest_estimates.h.
 */
#include "storage/values/tdigest_estimates.h"

#include <math.h>

/* ── the centroids alone ─────────────────────────────────────────────────────────────────────── */

/* A point through which the interpolation passes.  A single value is known exactly, so it keeps
 * the half rank on each side of its middle to itself; that is its margin. */
struct knot {
    double mean, middle, margin;
};

static struct knot knot_at(const struct sketch *sketch, uint32_t index)
{
    struct tdigest_cell cell = tdigest_cell_at(sketch, index);
    double weight = cell.end - tdigest_weight_before(sketch, index);
    return (struct knot){ cell.mean, cell.end - weight / 2, weight == 1 ? 0.5 : 0 };
}

/* These return the knots around the gap before the centroid `index`.  Beyond the centroids lie the
 * least and the greatest value. */
static struct knot knot_before(const struct sketch *sketch, uint32_t index)
{
    return index > 0 ? knot_at(sketch, index - 1)
                     : (struct knot){ tdigest_of(sketch)->min, 0.5, 0.5 };
}

static struct knot knot_after(const struct sketch *sketch, uint32_t index)
{
    const struct tdigest *digest = tdigest_of(sketch);
    return index < digest->centroids
               ? knot_at(sketch, index)
               : (struct knot){ digest->max, (double)digest->merged_weight - 0.5, 0.5 };
}

enum measure { MEAN_BELOW, MEAN_UP_TO, END_UP_TO };

static ALWAYS_INLINE uint32_t centroids_count(const struct sketch *sketch, enum measure measure,
                                              double bound)
{
    uint32_t low = 0;
    for (uint32_t high = (uint32_t)tdigest_of(sketch)->centroids; low < high;) {
        uint32_t middle = (low + high) / 2;
        struct tdigest_cell cell = tdigest_cell_at(sketch, middle);
        bool counts = measure == MEAN_BELOW   ? cell.mean < bound
                      : measure == MEAN_UP_TO ? cell.mean <= bound
                                              : cell.end <= bound;
        low = counts ? middle + 1 : low;
        high = counts ? high : middle;
    }
    return low;
}

/* `value` is within the digest's extremes. */
static double merged_rank(const struct sketch *sketch, double value)
{
    const struct tdigest *digest = tdigest_of(sketch);
    if (digest->centroids == 0) {
        return 0;
    }
    uint32_t index = centroids_count(sketch, MEAN_BELOW, value);
    struct knot left = knot_before(sketch, index), right = knot_after(sketch, index);
    if (index < digest->centroids && right.mean == value) {
        double start = tdigest_weight_before(sketch, index);
        double end = tdigest_weight_before(sketch, centroids_count(sketch, MEAN_UP_TO, value));
        return start + (end - start) / 2;
    }
    double from = left.middle + left.margin, to = right.middle - right.margin;
    if (from > to) {
        /* The outermost centroid is a single value, and `value` lies beyond it. */
        return index == 0 ? 0 : (double)digest->merged_weight;
    }
    if (value == left.mean || value == right.mean) {
        return value == left.mean ? left.middle : right.middle;
    }
    double gap = right.mean - left.mean, part = (to - from) * (value - left.mean) / gap;
    if (!isfinite(part) || !isfinite(gap)) {
        part = (to - from) * ((value / 2 - left.mean / 2) / (right.mean / 2 - left.mean / 2));
    }
    return from + part;
}

static double merged_value(const struct sketch *sketch, double rank)
{
    uint32_t index = centroids_count(sketch, END_UP_TO, rank);
    struct knot own = knot_after(sketch, index);
    if (own.margin > 0) {
        return own.mean;
    }
    struct knot left = rank < own.middle ? knot_before(sketch, index) : own;
    struct knot right = rank < own.middle ? own : knot_after(sketch, index + 1);
    double behind = rank - left.middle - left.margin, ahead = right.middle - rank - right.margin;
    double span = ahead + behind, value = (left.mean * ahead + right.mean * behind) / span;
    if (!isfinite(value)) {
        value = left.mean * (ahead / span) + right.mean * (behind / span);
    }
    return tdigest_clamp(value, left.mean, right.mean);
}

/* ── with the unmerged values ────────────────────────────────────────────────────────────────── */

double tdigest_fraction(const struct sketch *sketch, double value)
{
    const struct tdigest *digest = tdigest_of(sketch);
    if (value < digest->min || value > digest->max) {
        return value < digest->min ? 0 : 1;
    }
    uint32_t below = tdigest_unmerged_below(sketch, value, /* is_inclusive= */ false);
    uint32_t up_to = below < digest->unmerged && tdigest_unmerged_at(sketch, below) == value
                         ? tdigest_unmerged_below(sketch, value, /* is_inclusive= */ true)
                         : below;
    double rank = merged_rank(sketch, value) + (below + up_to) / 2.0;
    double total = (double)tdigest_weight(digest);
    /* Redis counts the greatest value from above, which rounds differently. */
    return tdigest_clamp(rank == total - 0.5 ? 1 - 0.5 / total : rank / total, 0, 1);
}

double tdigest_value_at(const struct sketch *sketch, double fraction)
{
    const struct tdigest *digest = tdigest_of(sketch);
    double total = (double)tdigest_weight(digest), rank = fraction * total;
    if (rank < 1 || rank >= total - 1) {
        return rank < 1 ? digest->min : digest->max;
    }
    /* This looks for the unmerged value that has the rank, or else for those around it.  The
     * centroids mostly tell where that is, so the search begins there. */
    uint32_t guess = 0;
    if (digest->unmerged > 0) {
        double near = merged_value(sketch, fraction * (double)digest->merged_weight);
        guess = tdigest_unmerged_below(sketch, near, /* is_inclusive= */ false);
    }
    double least = digest->min, most = digest->max;
    uint32_t low = 0;
    for (uint32_t high = (uint32_t)digest->unmerged; low < high;) {
        uint32_t middle = low <= guess && guess < high ? guess
                          : guess == high              ? guess - 1
                          : guess + 1 == low           ? low
                                                       : (low + high) / 2;
        double value = tdigest_unmerged_at(sketch, middle);
        double start = merged_rank(sketch, value) + middle;
        if (rank < start) {
            high = middle;
            most = value;
        } else if (rank >= start + 1) {
            low = middle + 1;
            least = value;
        } else {
            return value;
        }
    }
    return tdigest_clamp(merged_value(sketch, rank - low), least, most);
}

double tdigest_trimmed_mean(const struct sketch *sketch, double low, double high)
{
    /* A second sum is scaled down by this, for values whose plain sum overflows. */
    const double scale = 0x1p-64;
    double total = (double)tdigest_weight(tdigest_of(sketch));
    double from = floor(total * low), to = ceil(total * high);
    to = to > from ? to : from + 1;
    double start = 0, weight = 0, sum = 0, scaled_sum = 0;
    struct tdigest_walk walk = tdigest_walk_from(sketch, 0, 0);
    for (struct centroid next; start < to && tdigest_walk_next(&walk, &next);) {
        double end = start + next.weight;
        if (end > from) {
            /* As in Redis, a centroid that contains both cuts loses only the larger of them. */
            double part = tdigest_clamp(to - start, 0, start > from ? next.weight : end - from);
            sum += next.mean * part;
            scaled_sum += next.mean * (part * scale);
            weight += part;
        }
        start = end;
    }
    double mean = isfinite(sum) ? sum / weight : scaled_sum / weight / scale;
    return isfinite(mean) ? mean
                          : tdigest_clamp(mean, tdigest_of(sketch)->min, tdigest_of(sketch)->max);
}
