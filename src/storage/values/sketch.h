/*
 * sketch.h — the value that count-min sketches, cuckoo filters, top-k sketches and t-digests share.
 *
 *   header   a struct of the type's own, with its parameters and totals; it has one checksum
 *   arrays   its cells (sparse_array.h); their number and sizes follow from the header
 *   texts    strings in numbered slots, for a type that stores items; they lie in the tree `ranked`
 *
 * A type describes itself by a struct sketch_kind, and gets its value_ops from sketch_encoding.h.
 * Its code changes a sketch in place, and then names the change in a *record*, such as "add this
 * item" (sketch_note).  Effects carry only records, which each replica runs again, and the stream
 * of changes makes a command of each.  So a change may depend on nothing but sketch and record.
 *
 * A header that has passed sketch_is_whole can be trusted.  Cells and texts cannot, because chunks
 * may fill them with anything, so no index and no end of a loop may come from them unchecked.
 *
 * Read next: cms.c, the simplest type; types/common/sketch_commands.h and sketch_type_ops.h.
 */
#pragma once

#include <stdckdint.h>

#include "storage/values/items_large_value.h"
#include "storage/values/sparse_array.h"

enum { SKETCH_HEADER_BYTES_MAX = 128 };

struct sketch {
    struct items_large large;
    /* A counted reference to the sketch's history (value_history.h), or NULL. */
    struct value_history *history;
    /* The arrays, owned by the sketch. */
    struct sparse_array *arrays;
    /* The number of arrays, which is 0 while the sketch is not initialised. */
    uint32_t count;
    /* A checksum of `count` and `header`. */
    uint32_t seal;
    /* The type's own struct.  It is stored as it is, so it has only uint64_t and double fields. */
    uint64_t header[];
};

enum sketch_record_kind {
    /* These three are the parts of a whole sketch (sketch_encoding.h). */
    SKETCH_HEADER = 1,
    SKETCH_CELLS,
    SKETCH_TEXT,
    /* The sketch has changed in a way that no record describes.  Only journals have this. */
    SKETCH_REWRITTEN,
    /* Each type numbers its own changes from here, up to 255.  Logs contain these numbers. */
    SKETCH_FIRST_CHANGE = 16,
};

struct sketch_record {
    unsigned kind;
    /* The meaning of these two depends on the kind; either may stay unused. */
    uint64_t number;
    struct slice text;
};

struct sketch_kind {
    size_t header_bytes;
    /* The most bytes of all arrays together. */
    uint32_t bytes_max;
    /* Validates an untrusted header, and computes the size of each array, which must not be 0.  A
     * size may exceed bytes_max, but must not wrap around (sketch_product).  Returns the number of
     * arrays, or 0 if the header is invalid.  Every header that changes can lead to must pass. */
    uint32_t (*layout)(const void *header, uint64_t sizes[SKETCH_ARRAYS_MAX]);
    /* Makes the change that an untrusted record describes, but does not note it.  Returns false if
     * no command can have noted that record for this sketch. */
    bool (*apply)(struct sketch *sketch, const struct sketch_record *record);
    /* Returns the most steps that the record's command counts for it (SKETCH_STEPS_MAX). */
    uint64_t (*steps)(const void *header, const struct sketch_record *record);
    /* Returns how many pages one argument of a write may allocate.  It may return 0 for a sketch
     * that stays within a few pages. */
    uint64_t (*item_pages)(const void *header);
};

static inline struct sketch *sketch_of(const struct items_large *large)
{
    return (struct sketch *)(uintptr_t)large;
}

static inline const struct sketch_kind *sketch_kind_of(enum kv_type type)
{
    return value_ops_of(type)->sketch_kind;
}

/* Returns the header, to be cast to the type's struct.  Fields on which the layout does not depend
 * may be changed in place, if sketch_note follows. */
static inline void *sketch_header(const struct sketch *sketch)
{
    return (void *)(uintptr_t)sketch->header;
}

/* Verifies the header's checksum.  If it returns false, the sketch must not be used. */
bool sketch_is_whole(const struct sketch *sketch);

/* ── shapes ──────────────────────────────────────────────────────────────────────────────────── */

/* Multiplies two sizes.  A product beyond 64 bits gives UINT64_MAX. */
static inline uint64_t sketch_product(uint64_t one, uint64_t other)
{
    uint64_t product = 0;
    return ckd_mul(&product, one, other) ? UINT64_MAX : product;
}

enum sketch_verdict { SKETCH_FITS, SKETCH_INVALID, SKETCH_TOO_LARGE };

/* Judges an untrusted header.  Sets *out_memory to the most memory that the arrays of such a sketch
 * can take, or to 0 if it does not fit. */
enum sketch_verdict sketch_judge(const struct sketch_kind *kind, const void *header,
                                 uint64_t *out_memory);
/* Gives a blank or a whole sketch an untrusted header, and the arrays that follow from it.  An
 * array that keeps its number and size keeps its cells; any other begins with zeros.  Pointers to
 * arrays become invalid.  Unless the header fits, nothing changes. */
[[nodiscard]] enum sketch_verdict sketch_shape(struct sketch *sketch, const void *header);

/* Returns the logical size of all arrays, including pages that are not allocated. */
uint64_t sketch_bytes(const struct sketch *sketch);
/* Returns the number of allocated pages. */
uint64_t sketch_pages(const struct sketch *sketch);

/* ── cells of `size` bytes, a power of two up to 64; sparse_array.h also has ranges of bytes ─── */

static inline const void *sketch_cell(const struct sketch *sketch, uint32_t array, uint32_t index,
                                      uint32_t size)
{
    return sparse_array_cell(&sketch->arrays[array], index * size);
}

/* Opens a cell for writing.  sparse_edit_end must follow before the array is used again. */
static inline struct sparse_edit sketch_edit(struct sketch *sketch, uint32_t array, uint32_t index,
                                             uint32_t size)
{
    return sparse_array_edit(sketch->large.heap, &sketch->arrays[array], index * size);
}

static inline void sketch_set_cell(struct sketch *sketch, uint32_t array, uint32_t index,
                                   uint32_t size, const void *cell)
{
    struct sparse_edit edit = sketch_edit(sketch, array, index, size);
    memcpy(edit.cell, cell, size);
    sparse_edit_end(edit);
}

/* Begins to load a cell into the CPU's cache, unless its array is so small that it is there. */
static inline void sketch_prefetch(const struct sketch *sketch, uint32_t array, uint32_t index,
                                   uint32_t size)
{
    enum { CACHED_BYTES = 64 << 10 };
    if (sketch->arrays[array].size > CACHED_BYTES) {
        sparse_array_prefetch(&sketch->arrays[array], index * size);
    }
}

/* Returns the steps that it takes to hash an item and to visit one cell for it. */
static inline uint64_t sketch_hash_steps(struct slice item)
{
    return 1 + item.size / CACHE_LINE_BYTES;
}

/* ── texts ───────────────────────────────────────────────────────────────────────────────────── */

/* Returns the text in a slot, which is empty at first.  It is valid until any text changes. */
struct slice sketch_text(const struct sketch *sketch, uint32_t slot);
/* Returns whether one more text is within SKETCH_TEXT_BYTES_MAX, and all within
 * SKETCH_BYTES_MAX. */
bool sketch_text_fits(const struct sketch *sketch, struct slice text);
/* Stores a text that fits.  It must not point into the sketch. */
void sketch_set_text(struct sketch *sketch, uint32_t slot, struct slice text);

/* Renews the checksum of a header that has been changed in place.  Only a new sketch needs this,
 * because sketch_note does it for the others. */
void sketch_seal(struct sketch *sketch);
