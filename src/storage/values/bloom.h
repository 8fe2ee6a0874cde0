/*
 * bloom.h — a scalable Bloom filter (Almeida and others, 2007).
 *
 * A filter is a sequence of layers.  An item is present if any one layer has all its bits set.  New
 * items go into the last layer.  When that is full, a larger layer with a lower false positive rate
 * is added.
 *
 * An *offset* is a byte position in the concatenation of all layers' bitmaps.
 *
 * Read next: bloom_sizing.h, sparse_array.h, bloom_encoding.h.
 */
#pragma once

#include "storage/values/bloom_sizing.h"
#include "storage/values/items_large_value.h"
#include "storage/values/sparse_array.h"

struct bloom_layer {
    struct bloom_shape shape;
    struct bloom_modulus modulus;
    uint64_t items;
    /* A checksum of all the layer's fields except the bitmap. */
    uint32_t seal;
    /* The position of the layer's first byte in the concatenation of all layers' bitmaps. */
    uint32_t offset;
    struct sparse_array bitmap;
};

struct bloom {
    struct items_large large;
    struct bloom_rules rules;
    /* A checksum of `rules`. */
    uint32_t seal;
    /* The number of layers, which is 0 while the filter is not initialised. */
    uint32_t count;
    /* The array of layers, owned by the filter. */
    struct bloom_layer *layers;
    /* The allocated pages and the memory of all layers' bitmaps together. */
    uint32_t pages, memory;
    /* A counted reference to the filter's history (value_history.h), or NULL. */
    struct value_history *history;
};

static inline struct bloom *bloom_of(const struct items_large *large)
{
    return (struct bloom *)(uintptr_t)large;
}

/* These accessors verify the checksum of the rules or the layer that they return. */
const struct bloom_rules *bloom_rules(const struct bloom *bloom);
const struct bloom_layer *bloom_layer(const struct bloom *bloom, uint32_t number);

uint64_t bloom_items(const struct bloom *bloom);
/* Returns the total logical size of all layers' bitmaps, including pages that are not allocated. */
uint32_t bloom_bytes(const struct bloom *bloom);

/* ── creating a filter from untrusted numbers ────────────────────────────────────────────────── */

[[nodiscard]] bool bloom_set_rules(struct bloom *bloom, const struct bloom_rules *rules);
/* Appends an empty layer that counts `items` as added.  Returns false if its parameters are
 * invalid, or if the filter would be too large. */
[[nodiscard]] bool bloom_add_layer(struct bloom *bloom, const struct bloom_shape *shape,
                                   uint64_t items);
/* Frees all layers, which leaves the filter uninitialised. */
void bloom_clear(struct bloom *bloom);
void bloom_share(struct bloom *blank, const struct bloom *from);
/* Defragments the filter from the byte position *offset on, and advances that.  Returns true when
 * it is finished.  It implements value_ops.defrag. */
bool bloom_defrag(struct items_large *large, struct mover *mover, uint64_t *offset);

/* These write and read the filter's header, which is the first chunk of BF.SCANDUMP
 * (docs/internals/FORMAT-DISK.md).  A failed read returns false and leaves the filter
 * uninitialised. */
void bloom_header_write(const struct bloom *bloom, struct buffer *out);
[[nodiscard]] bool bloom_header_read(struct bloom *blank, struct slice header);
/* Returns true if the header is that of a filter of Valkey's family, which Redis refuses. */
bool bloom_header_is_of_valkey(struct slice header);

/* ── items: both add the number of bits that they look at to *steps ──────────────────────────── */

enum bloom_outcome { BLOOM_PRESENT, BLOOM_ADDED, BLOOM_FULL };

bool bloom_has(const struct bloom *bloom, struct slice item, uint64_t *steps);
enum bloom_outcome bloom_add(struct bloom *bloom, struct slice item, uint64_t *steps);

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

/* Returns the index of the layer that contains the byte at `offset`, or bloom->count if no layer
 * does. */
uint32_t bloom_layer_at(const struct bloom *bloom, uint64_t offset);
/* Appends up to `size` bitmap bytes from `offset` on, stopping at the end of their layer.  Returns
 * the number of bytes appended. */
size_t bloom_read(const struct bloom *bloom, uint64_t offset, size_t size, struct buffer *out);
/* Overwrites bitmap bytes at `offset`; with `is_sparse`, zeros allocate no pages.  Returns false,
 * and writes nothing, if the bytes are not within one layer. */
[[nodiscard]] bool bloom_write(struct bloom *bloom, uint64_t offset, struct slice bytes,
                               bool is_sparse);

/* Returns the run of consecutive pages that starts at the rank-th allocated page, up to about
 * `size_max` bytes.  `rank` must be less than bloom->pages. */
struct sparse_run bloom_run_at(const struct bloom *bloom, uint64_t rank, size_t size_max);
