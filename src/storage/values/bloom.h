/*
 * bloom.h — a scalable Bloom filter (Almeida and others, 2007).
 *
 * It is a row of layers.  An item is present if one layer has all its bits.  New items go into the
 * last layer; when that is full, a larger one with a lower rate of false positives follows.
 *
 * An *offset* counts the bytes of all layers' bitmaps in a row.
 *
 * Read next: bloom_shape.h, bloom_bitmap.h, bloom_records.h.
 */
#pragma once

#include "storage/values/bloom_bitmap.h"
#include "storage/values/bloom_shape.h"
#include "storage/values/items_large.h"

struct bloom_layer {
    struct bloom_shape shape;
    struct bloom_modulus modulus;
    uint64_t items;
    uint32_t seal;   /* of all but the bitmap */
    uint32_t offset; /* of its first byte */
    struct bitmap bitmap;
};

struct bloom {
    struct items_large large;
    struct bloom_rules rules;
    uint32_t seal;                 /* of the rules */
    uint32_t count;                /* of the layers; 0: the value is blank */
    struct bloom_layer *layers;    /* owned */
    uint32_t pages, memory;        /* the sums of their bitmaps' */
    struct bloom_history *history; /* a share (bloom_records.c) */
};

static inline struct bloom *bloom_of(const struct items_large *large)
{
    return (struct bloom *)(uintptr_t)large;
}

/* Both check seals. */
const struct bloom_rules *bloom_rules(const struct bloom *bloom);
const struct bloom_layer *bloom_layer(const struct bloom *bloom, uint32_t number);

uint64_t bloom_items(const struct bloom *bloom);
/* Of all bitmaps, with the pages that do not exist. */
uint32_t bloom_bytes(const struct bloom *bloom);

/* ── making one, of untrusted numbers ────────────────────────────────────────────────────────── */

MUST_USE bool bloom_set_rules(struct bloom *bloom, const struct bloom_rules *rules);
/* False also when the filter would be too large. */
MUST_USE bool bloom_add_layer(struct bloom *bloom, const struct bloom_shape *shape, uint64_t items);
/* Makes it blank. */
void bloom_clear(struct bloom *bloom);
void bloom_share(struct bloom *blank, const struct bloom *from);
/* As value_ops.defrag; the rank is an offset. */
bool bloom_defrag(struct items_large *large, struct mover *mover, uint64_t *offset);

/* The first chunk of BF.SCANDUMP (docs/internals/FORMAT-DISK.md).  False leaves it blank. */
void bloom_header_write(const struct bloom *bloom, struct buffer *out);
MUST_USE bool bloom_header_read(struct bloom *blank, struct slice header);

/* ── items: both add the number of bits that they look at to *steps ──────────────────────────── */

enum bloom_outcome { BLOOM_PRESENT, BLOOM_ADDED, BLOOM_FULL };

bool bloom_has(const struct bloom *bloom, struct slice item, uint64_t *steps);
enum bloom_outcome bloom_add(struct bloom *bloom, struct slice item, uint64_t *steps);

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

/* The number of the layer with this byte; bloom->count: there is none. */
uint32_t bloom_layer_at(const struct bloom *bloom, uint64_t offset);
/* Appends at most so many bytes, up to the end of their layer.  Returns how many. */
size_t bloom_read(const struct bloom *bloom, uint64_t offset, size_t size, struct buffer *out);
/* As bitmap_write.  False: they do not lie within one layer, and nothing was written. */
MUST_USE bool bloom_write(struct bloom *bloom, uint64_t offset, struct slice bytes, bool is_sparse);

/* Pages that exist, and follow each other in one layer. */
struct bloom_run {
    uint32_t offset, size, pages;
};
/* The run of about size_max at most that begins with the page of this rank < bloom->pages. */
struct bloom_run bloom_run_at(const struct bloom *bloom, uint64_t rank, size_t size_max);
