/*
 * cms.c — see cms.h.
 */
#include "storage/values/cms.h"

#include <stdckdint.h>

#include "base/compare.h"
#include "base/murmur.h"
#include "storage/values/sketch_encoding.h"

enum {
    COUNTER_BYTES = sizeof(uint32_t),
    PAGE_COUNTERS = SPARSE_PAGE_BYTES / COUNTER_BYTES,
    /* The number of rows whose cache misses may overlap. */
    BATCH_ROWS = 16,
    SMALL_BYTES = 4 << 10,
};

/* Finds and prefetches the item's counters in up to BATCH_ROWS rows, from `first` on.  Returns
 * their number. */
static ALWAYS_INLINE uint32_t locate(const struct sketch *sketch, struct slice item, uint32_t first,
                                     uint32_t *out)
{
    uint32_t width = (uint32_t)cms_of(sketch)->width;
    uint32_t count = (uint32_t)min_u64(cms_of(sketch)->depth - first, BATCH_ROWS);
    for (uint32_t i = 0; i < count; i++) {
        out[i] = (first + i) * width + murmur_hash_32(item, first + i) % width;
        sketch_prefetch(sketch, 0, out[i], COUNTER_BYTES);
    }
    return count;
}

uint32_t cms_estimate(const struct sketch *sketch, struct slice item)
{
    uint64_t least = CMS_SATURATED;
    uint32_t places[BATCH_ROWS];
    for (uint32_t row = 0; row < cms_of(sketch)->depth; row += BATCH_ROWS) {
        for (uint32_t i = 0, count = locate(sketch, item, row, places); i < count; i++) {
            least = min_u64(least, load_u32(sketch_cell(sketch, 0, places[i], COUNTER_BYTES)));
        }
    }
    return (uint32_t)least;
}

uint32_t cms_increment(struct sketch *sketch, struct slice item, uint64_t increment)
{
    uint64_t least = CMS_SATURATED;
    uint32_t places[BATCH_ROWS];
    for (uint32_t row = 0; row < cms_of(sketch)->depth; row += BATCH_ROWS) {
        for (uint32_t i = 0, count = locate(sketch, item, row, places); i < count; i++) {
            struct sparse_edit edit = sketch_edit(sketch, 0, places[i], COUNTER_BYTES);
            uint64_t counter = min_u64(load_u32(edit.cell) + increment, CMS_SATURATED);
            store_u32(edit.cell, (uint32_t)counter);
            sparse_edit_end(edit);
            least = min_u64(least, counter);
        }
    }
    cms_of(sketch)->total += increment;
    return (uint32_t)least;
}

/* ── sums: as in Redis, a partial sum may be negative, but has to fit into 64 bits ───────────── */

/* Returns true if the product or the new sum overflows. */
static ALWAYS_INLINE bool accumulate(int64_t *sum, uint64_t number, int64_t weight)
{
    int64_t product = 0;
    return ckd_mul(&product, number, weight) || ckd_add(sum, *sum, product);
}

static bool sum_page(struct sketch *sum, const struct cms_term *terms, uint32_t count,
                     uint32_t offset)
{
    uint32_t counters[PAGE_COUNTERS];
    int64_t sums[PAGE_COUNTERS] = { 0 };
    size_t size = min_u64(sum->arrays[0].size - offset, sizeof(counters));
    bool overflows = false;
    for (const struct cms_term *term = terms; term < terms + count; term++) {
        sparse_array_get(&term->sketch->arrays[0], offset, size, counters);
        for (size_t i = 0; i < size / COUNTER_BYTES; i++) {
            overflows |= accumulate(&sums[i], counters[i], term->weight);
        }
    }
    for (size_t i = 0; i < size / COUNTER_BYTES; i++) {
        overflows |= sums[i] < 0 || sums[i] > CMS_SATURATED;
        counters[i] = (uint32_t)sums[i];
    }
    sparse_array_write(sum->large.heap, &sum->arrays[0], offset, slice_make(counters, size),
                       /* is_sparse= */ true);
    return !overflows;
}

bool cms_sum(struct sketch *sum, const struct cms_term *terms, uint32_t count)
{
    int64_t total = 0;
    bool fits = true;
    for (uint32_t i = 0; fits && i < count; i++) {
        fits = !accumulate(&total, cms_of(terms[i].sketch)->total, terms[i].weight);
    }
    fits &= total >= 0;
    for (uint32_t offset = 0; fits && offset < sum->arrays[0].size; offset += SPARSE_PAGE_BYTES) {
        fits = sum_page(sum, terms, count, offset);
    }
    cms_of(sum)->total = (uint64_t)total;
    sketch_seal(sum);
    return fits;
}

/* ── the kind ────────────────────────────────────────────────────────────────────────────────── */

static uint32_t layout(const void *header, uint64_t sizes[SKETCH_ARRAYS_MAX])
{
    const struct cms *cms = header;
    sizes[0] = cms->depth > CMS_DEPTH_MAX ? UINT64_MAX
                                          : sketch_product(cms->width, cms->depth * COUNTER_BYTES);
    return cms->width > 0 && cms->depth > 0 ? 1 : 0;
}

static uint64_t steps(const void *header, const struct sketch_record *record)
{
    return cms_steps(header, record->text);
}

static bool apply(struct sketch *sketch, const struct sketch_record *record)
{
    bool is_good = record->kind == CMS_INCREMENT && record->number <= INT64_MAX &&
                   steps(sketch->header, record) <= SKETCH_STEPS_MAX;
    if (is_good) {
        (void)cms_increment(sketch, record->text, record->number);
    }
    return is_good;
}

static uint64_t item_pages(const void *header)
{
    const struct cms *cms = header;
    return cms->width * cms->depth * COUNTER_BYTES <= SMALL_BYTES ? 0 : cms->depth;
}

static const struct sketch_kind kind = {
    .header_bytes = sizeof(struct cms),
    .bytes_max = SKETCH_BYTES_MAX,
    .layout = layout,
    .apply = apply,
    .steps = steps,
    .item_pages = item_pages,
};

const struct value_ops cms_value_ops = { SKETCH_VALUE_OPS(kind, struct cms) };
