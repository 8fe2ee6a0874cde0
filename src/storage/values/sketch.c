/*
 * sketch.c — see sketch.h.
 */
#include "storage/values/sketch.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/memory_checksum.h"

static uint32_t header_sum(const struct sketch *sketch)
{
    size_t size = sketch_kind_of(sketch->large.type)->header_bytes;
    return seal_sum(sketch->count, slice_make(sketch->header, size));
}

void sketch_seal(struct sketch *sketch)
{
    sketch->seal = header_sum(sketch);
}

bool sketch_is_whole(const struct sketch *sketch)
{
    bool is_whole = sketch->seal == header_sum(sketch);
    seals_broken += !is_whole;
    return is_whole;
}

/* ── shapes ──────────────────────────────────────────────────────────────────────────────────── */

struct layout {
    uint32_t count;
    uint64_t sizes[SKETCH_ARRAYS_MAX];
};

static enum sketch_verdict lay_out(const struct sketch_kind *kind, const void *header,
                                   struct layout *out)
{
    uint64_t bytes = 0;
    out->count = kind->layout(header, out->sizes);
    ASSERT(out->count <= SKETCH_ARRAYS_MAX);
    for (uint32_t i = 0; i < out->count; i++) {
        ASSERT(out->sizes[i] > 0);
        bytes += min_u64(out->sizes[i], UINT32_MAX);
    }
    return out->count == 0           ? SKETCH_INVALID
           : bytes > kind->bytes_max ? SKETCH_TOO_LARGE
                                     : SKETCH_FITS;
}

enum sketch_verdict sketch_judge(const struct sketch_kind *kind, const void *header,
                                 uint64_t *out_memory)
{
    struct layout layout;
    enum sketch_verdict verdict = lay_out(kind, header, &layout);
    *out_memory = 0;
    for (uint32_t i = 0; verdict == SKETCH_FITS && i < layout.count; i++) {
        *out_memory += sparse_array_memory_max(layout.sizes[i]);
    }
    return verdict;
}

enum sketch_verdict sketch_shape(struct sketch *sketch, const void *header)
{
    const struct sketch_kind *kind = sketch_kind_of(sketch->large.type);
    struct tree_heap *heap = sketch->large.heap;
    struct layout layout;
    enum sketch_verdict verdict = lay_out(kind, header, &layout);
    if (verdict != SKETCH_FITS) {
        return verdict;
    }
    for (uint32_t i = 0; i < sketch->count; i++) {
        if (i >= layout.count || sketch->arrays[i].size != layout.sizes[i]) {
            sparse_array_free(heap, &sketch->arrays[i]);
        }
    }
    sketch->arrays = mem_realloc(sketch->arrays, layout.count * sizeof(sketch->arrays[0]));
    tree_heap_count(heap,
                    ((int64_t)layout.count - sketch->count) * (int64_t)sizeof(sketch->arrays[0]));
    for (uint32_t i = 0; i < layout.count; i++) {
        if (i >= sketch->count || sketch->arrays[i].size != layout.sizes[i]) {
            sketch->arrays[i] = sparse_array_make((uint32_t)layout.sizes[i]);
        }
    }
    sketch->count = layout.count;
    memmove(sketch->header, header, kind->header_bytes);
    sketch_seal(sketch);
    return SKETCH_FITS;
}

uint64_t sketch_bytes(const struct sketch *sketch)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < sketch->count; i++) {
        bytes += sketch->arrays[i].size;
    }
    return bytes;
}

uint64_t sketch_pages(const struct sketch *sketch)
{
    uint64_t pages = 0;
    for (uint32_t i = 0; i < sketch->count; i++) {
        pages += sketch->arrays[i].pages;
    }
    return pages;
}

/* ── texts: an empty one is not stored ───────────────────────────────────────────────────────── */

struct slice sketch_text(const struct sketch *sketch, uint32_t slot)
{
    const struct slice none = slice_from("");
    struct tree_item row;
    return tree_find(&sketch->large.ranked, slot, none, &row) ? row.value : none;
}

bool sketch_text_fits(const struct sketch *sketch, struct slice text)
{
    return text.size <= SKETCH_TEXT_BYTES_MAX &&
           tree_bytes(&sketch->large.ranked) + text.size <= SKETCH_BYTES_MAX;
}

void sketch_set_text(struct sketch *sketch, uint32_t slot, struct slice text)
{
    ASSERT(text.size <= SKETCH_TEXT_BYTES_MAX);
    struct tree_item row = { .order = slot, .key = slice_from(""), .value = text };
    if (text.size > 0) {
        (void)tree_put(sketch->large.heap, &sketch->large.ranked, &row);
    } else {
        (void)tree_delete(sketch->large.heap, &sketch->large.ranked, slot, row.key);
    }
}
