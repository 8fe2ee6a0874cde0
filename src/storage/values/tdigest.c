/*
 * tdigest.c — see tdigest.h.
 */
#include "storage/values/tdigest.h"

#include "base/compare.h"
#include "base/mem.h"
#include "storage/values/sketch_encoding.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>

enum { UNMERGED_MAX = 2048, INSERTION_SORT_MAX = 128 };

struct tdigest tdigest_empty(uint64_t compression)
{
    return (struct tdigest){ .compression = compression, .min = DBL_MAX, .max = -DBL_MAX };
}

/* Returns the most unmerged values.  More of them make each insertion dearer, and compressions
 * rarer; the sum is least near a multiple of the square root.  IEEE 754 defines sqrt exactly. */
static uint32_t unmerged_max(const struct tdigest *digest)
{
    return (uint32_t)min_u64(10 * (uint64_t)sqrt((double)digest->compression), UNMERGED_MAX);
}

struct tdigest_walk tdigest_walk_from(const struct sketch *sketch, uint32_t centroids,
                                      uint32_t unmerged)
{
    struct tdigest_walk walk = { .sketch = sketch, .centroids = centroids, .unmerged = unmerged };
    if (centroids < tdigest_of(sketch)->centroids) {
        walk.cell = sketch_cell(sketch, TDIGEST_CENTROIDS, centroids, sizeof(*walk.cell));
        walk.start = tdigest_weight_before(sketch, centroids);
    }
    if (unmerged < tdigest_of(sketch)->unmerged) {
        walk.value = sketch_cell(sketch, TDIGEST_UNMERGED, unmerged, sizeof(*walk.value));
    }
    return walk;
}

uint32_t tdigest_unmerged_below(const struct sketch *sketch, double bound, bool is_inclusive)
{
    uint32_t low = 0;
    for (uint32_t high = (uint32_t)tdigest_of(sketch)->unmerged; low < high;) {
        uint32_t middle = (low + high) / 2;
        double value = tdigest_unmerged_at(sketch, middle);
        bool is_below = is_inclusive ? value <= bound : value < bound;
        low = is_below ? middle + 1 : low;
        high = is_below ? high : middle;
    }
    return low;
}

/* ── compression ─────────────────────────────────────────────────────────────────────────────── */

/* Takes centroids in ascending order, and joins neighbours.  From a centroid's start to its end,
 * the odds q / (1 - q) of the quantile q may grow by a fixed factor.  This is the paper's scale
 * function k2: centroids get smaller towards both ends, and the outermost stay as they are. */
struct compressor {
    struct tdigest_cell *cells;
    /* The numbers of finished cells, and of those that there is room for. */
    uint32_t count, room;
    double total, factor;
    /* The unfinished cell, and the weight before it. */
    struct tdigest_cell open;
    double start;
};

/* The factor is about e^(0.75 * log2(total) / compression).  Any two neighbours exceed it, and the
 * odds span total^2, so fewer than 4 * compression + 8 centroids remain. */
static struct compressor compressor_begin(const struct tdigest *digest, size_t inputs)
{
    enum { SQUARINGS = 4 };
    uint64_t total = tdigest_weight(digest);
    double bits = 64 - __builtin_clzll(total | 1);
    double factor = 1 + 0.75 * bits / (double)(digest->compression << SQUARINGS);
    for (unsigned i = 0; i < SQUARINGS; i++) {
        factor *= factor;
    }
    uint32_t room = (uint32_t)min_u64(4 * digest->compression + 8, inputs);
    return (struct compressor){ .cells = mem_alloc(room * sizeof(struct tdigest_cell)),
                                .room = room,
                                .total = (double)total,
                                .factor = factor };
}

static ALWAYS_INLINE void compressor_take(struct compressor *state, struct centroid next)
{
    double start = state->start, end = state->open.end + next.weight, mean = state->open.mean;
    bool fits = end * (state->total - start) <= state->factor * start * (state->total - end);
    if (state->open.end == 0) {
        mean = next.mean;
    } else if (fits || state->count + 1 == state->room) {
        double share = next.weight / (end - start), gap = next.mean - mean;
        double moved = isfinite(gap) ? mean + gap * share : mean * (1 - share) + next.mean * share;
        mean = tdigest_clamp(moved, mean, next.mean);
    } else {
        state->cells[state->count++] = state->open;
        state->start = state->open.end;
        mean = next.mean;
    }
    state->open = (struct tdigest_cell){ mean, end };
}

static void compressor_end(struct compressor *state, struct sketch *sketch)
{
    struct tdigest *digest = tdigest_of(sketch);
    state->cells[state->count++] = state->open;
    sparse_array_write(sketch->large.heap, &sketch->arrays[TDIGEST_CENTROIDS], 0,
                       slice_make(state->cells, state->count * sizeof(state->cells[0])),
                       /* is_sparse= */ false);
    mem_free(state->cells);
    digest->centroids = state->count;
    digest->merged_weight += digest->unmerged;
    digest->unmerged = 0;
    digest->compressions += digest->compressions < INT64_MAX;
}

static void compress(struct sketch *sketch)
{
    const struct tdigest *digest = tdigest_of(sketch);
    struct compressor state = compressor_begin(digest, digest->centroids + digest->unmerged);
    struct tdigest_walk walk = tdigest_walk_from(sketch, 0, 0);
    for (struct centroid next; tdigest_walk_next(&walk, &next);) {
        compressor_take(&state, next);
    }
    compressor_end(&state, sketch);
}

/* Any two bit patterns differ here, so the result of a sort does not depend on the C library. */
static int compare_values(const void *one, const void *other)
{
    uint64_t a = tdigest_order(*(const double *)one), b = tdigest_order(*(const double *)other);
    return (a > b) - (a < b);
}

static int compare_centroids(const void *one, const void *other)
{
    const struct centroid *a = one, *b = other;
    int order = compare_values(&a->mean, &b->mean);
    return order != 0 ? order : compare_values(&a->weight, &b->weight);
}

void tdigest_fill(struct sketch *sketch, struct centroid *centroids, size_t count)
{
    if (count > 0) {
        qsort(centroids, count, sizeof(*centroids), compare_centroids);
        struct compressor state = compressor_begin(tdigest_of(sketch), count);
        for (size_t i = 0; i < count; i++) {
            compressor_take(&state, centroids[i]);
        }
        compressor_end(&state, sketch);
    }
    sketch_seal(sketch);
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

static void sort_values(double *values, uint32_t count)
{
    if (count > INSERTION_SORT_MAX) {
        qsort(values, count, sizeof(*values), compare_values);
        return;
    }
    for (uint32_t i = 1; i < count; i++) {
        double value = values[i];
        uint32_t at = i;
        for (; at > 0 && values[at - 1] > value; at--) {
            values[at] = values[at - 1];
        }
        values[at] = value;
    }
}

/* Puts sorted values among the unmerged ones.  It rewrites only those that have to move. */
static void insert(struct sketch *sketch, const double *values, uint32_t count)
{
    struct tdigest *digest = tdigest_of(sketch);
    struct sparse_array *array = &sketch->arrays[TDIGEST_UNMERGED];
    const uint32_t size = sizeof(*values);
    uint32_t staying = tdigest_unmerged_below(sketch, values[0], /* is_inclusive= */ true);
    uint32_t moving = (uint32_t)digest->unmerged - staying;
    double all[UNMERGED_MAX];
    sparse_array_get(array, staying * size, moving * size, all + count);
    uint32_t passed = 0;
    for (uint32_t i = 0; i < count; i++) {
        for (; passed < moving && all[count + passed] <= values[i]; passed++) {
            all[i + passed] = all[count + passed];
        }
        all[i + passed] = values[i];
    }
    sparse_array_write(sketch->large.heap, array, staying * size,
                       slice_make(all, (moving + count) * size), /* is_sparse= */ false);
    digest->unmerged += count;
    digest->min = values[0] < digest->min ? values[0] : digest->min;
    digest->max = values[count - 1] > digest->max ? values[count - 1] : digest->max;
}

/* Returns how many values can be inserted.  Redis needs one free place to go on with a dump. */
static uint64_t room_left(const struct tdigest *digest)
{
    uint64_t used = digest->centroids + digest->unmerged, most = tdigest_capacity(digest) - 1;
    return min_u64(unmerged_max(digest) - digest->unmerged, most - min_u64(used, most));
}

void tdigest_add(struct sketch *sketch, struct slice values)
{
    double batch[UNMERGED_MAX];
    while (values.size > 0) {
        uint32_t count =
            (uint32_t)min_u64(room_left(tdigest_of(sketch)), values.size / sizeof(double));
        if (count == 0) {
            compress(sketch);
            continue;
        }
        size_t size = count * sizeof(double);
        memcpy(batch, values.data, size);
        values = slice_make(values.data + size, values.size - size);
        sort_values(batch, count);
        insert(sketch, batch, count);
    }
}

uint64_t tdigest_add_steps(const struct tdigest *digest, uint64_t count)
{
    enum { CENTROIDS_A_STEP = 4 };
    return count * (2 + digest->compression / unmerged_max(digest) / CENTROIDS_A_STEP);
}

void tdigest_reset(struct sketch *sketch)
{
    sparse_array_free(sketch->large.heap, &sketch->arrays[TDIGEST_CENTROIDS]);
    sparse_array_free(sketch->large.heap, &sketch->arrays[TDIGEST_UNMERGED]);
    *tdigest_of(sketch) = tdigest_empty(tdigest_of(sketch)->compression);
}

/* ── the kind ────────────────────────────────────────────────────────────────────────────────── */

static uint32_t layout(const void *header, uint64_t sizes[SKETCH_ARRAYS_MAX])
{
    const struct tdigest *digest = header;
    if (digest->compression > TDIGEST_COMPRESSION_MAX) {
        sizes[0] = UINT64_MAX;
        return 1;
    }
    sizes[TDIGEST_CENTROIDS] = tdigest_capacity(digest) * sizeof(struct tdigest_cell);
    sizes[TDIGEST_UNMERGED] = unmerged_max(digest) * sizeof(double);
    bool is_good = digest->compression > 0 && digest->unmerged <= unmerged_max(digest) &&
                   digest->centroids <= tdigest_capacity(digest) - digest->unmerged &&
                   digest->merged_weight <= TDIGEST_WEIGHT_MAX - digest->unmerged &&
                   digest->centroids <= digest->merged_weight &&
                   (digest->centroids > 0 || digest->merged_weight == 0) &&
                   digest->compressions <= INT64_MAX && isfinite(digest->min) &&
                   isfinite(digest->max);
    return is_good ? 2 : 0;
}

static uint64_t steps(const void *header, const struct sketch_record *record)
{
    return tdigest_add_steps(header, record->text.size / sizeof(double));
}

static bool can_add(const struct tdigest *digest, const struct sketch_record *record)
{
    struct slice values = record->text;
    bool is_good = values.size % sizeof(double) == 0 && steps(digest, record) <= SKETCH_STEPS_MAX &&
                   values.size / sizeof(double) <= TDIGEST_WEIGHT_MAX - tdigest_weight(digest);
    for (size_t at = 0; is_good && at < values.size; at += sizeof(double)) {
        double value = 0;
        memcpy(&value, values.data + at, sizeof(value));
        is_good = isfinite(value) && (value != 0 || !signbit(value));
    }
    return is_good;
}

static bool apply(struct sketch *sketch, const struct sketch_record *record)
{
    if (record->kind == TDIGEST_ADD && can_add(tdigest_of(sketch), record)) {
        tdigest_add(sketch, record->text);
    } else if (record->kind == TDIGEST_RESET) {
        tdigest_reset(sketch);
    } else {
        return false;
    }
    return true;
}

/* Both arrays fill from their start, by a few bytes for each value. */
static uint64_t item_pages(const void *header)
{
    (void)header;
    return 0;
}

static const struct sketch_kind kind = {
    .header_bytes = sizeof(struct tdigest),
    .bytes_max = SKETCH_BYTES_MAX,
    .layout = layout,
    .apply = apply,
    .steps = steps,
    .item_pages = item_pages,
};

const struct value_ops tdigest_value_ops = { SKETCH_VALUE_OPS(kind, struct tdigest) };
