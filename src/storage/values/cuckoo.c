/*
 * cuckoo.c — see cuckoo.h.
 */
#include "storage/values/cuckoo.h"

#include "base/compare.h"
#include "base/murmur.h"
#include "storage/values/sketch_encoding.h"

enum { EMPTY = 0 };
#define NO_CELL UINT32_MAX

/* An item as the filter sees it. */
struct print {
    uint8_t fingerprint;
    /* The low bits of this number select the first bucket in a layer of any size. */
    uint32_t hash;
};

struct layer {
    struct sparse_array *cells;
    /* The number of buckets less 1. */
    uint32_t mask;
    uint32_t bucket_cells;
};

struct place {
    struct sparse_array *cells;
    uint32_t offset;
};

static struct print print_of(struct slice item)
{
    uint64_t hash = murmur_hash(item, 0);
    return (struct print){ .fingerprint = (uint8_t)(hash % 255 + 1), .hash = (uint32_t)hash };
}

/* Returns the hash that selects the fingerprint's other bucket. */
static uint32_t other_hash(struct print print)
{
    return print.hash ^ print.fingerprint * UINT32_C(0x5bd1e995);
}

static ALWAYS_INLINE struct layer layer_at(const struct sketch *sketch, uint32_t number)
{
    uint32_t bucket_cells = (uint32_t)cuckoo_of(sketch)->bucket_cells;
    struct sparse_array *cells = &sketch->arrays[number];
    return (struct layer){ cells, cells->size / bucket_cells - 1, bucket_cells };
}

/* ── buckets ─────────────────────────────────────────────────────────────────────────────────── */

static uint64_t bucket_steps(const struct cuckoo *cuckoo)
{
    return 1 + cuckoo->bucket_cells / CACHE_LINE_BYTES;
}

uint64_t cuckoo_search_steps(const struct cuckoo *cuckoo)
{
    return 2 * cuckoo->layers * bucket_steps(cuckoo);
}

static uint32_t bucket_offset(struct layer layer, uint32_t hash)
{
    return (hash & layer.mask) * layer.bucket_cells;
}

/* Returns the offset of the bucket's first cell that holds `wanted`, or NO_CELL. */
static ALWAYS_INLINE uint32_t bucket_find(struct layer layer, uint32_t hash, uint8_t wanted)
{
    uint32_t at = bucket_offset(layer, hash);
    for (uint32_t end = at + layer.bucket_cells; at < end;) {
        const uint8_t *cell = sparse_array_cell(layer.cells, at);
        do {
            if (*cell++ == wanted) {
                return at;
            }
        } while (++at < end && at % CACHE_LINE_BYTES != 0);
    }
    return NO_CELL;
}

static uint32_t bucket_count(struct layer layer, uint32_t hash, uint8_t wanted)
{
    uint8_t cells[CUCKOO_BUCKET_CELLS_MAX];
    uint32_t count = 0;
    sparse_array_get(layer.cells, bucket_offset(layer, hash), layer.bucket_cells, cells);
    for (uint32_t i = 0; i < layer.bucket_cells; i++) {
        count += cells[i] == wanted;
    }
    return count;
}

/* Finds the first cell that holds `wanted` in the item's two buckets of one layer. */
static ALWAYS_INLINE bool layer_find(const struct sketch *sketch, uint32_t number,
                                     struct print print, uint8_t wanted, struct place *out)
{
    struct layer layer = layer_at(sketch, number);
    sketch_prefetch(sketch, number, bucket_offset(layer, other_hash(print)), 1);
    uint32_t offset = bucket_find(layer, print.hash, wanted);
    if (offset == NO_CELL) {
        offset = bucket_find(layer, other_hash(print), wanted);
    }
    *out = (struct place){ layer.cells, offset };
    return offset != NO_CELL;
}

/* Does the same in the newest layer that has such a cell. */
static bool find(const struct sketch *sketch, struct print print, uint8_t wanted, struct place *out)
{
    for (uint32_t number = sketch->count; number-- > 0;) {
        if (layer_find(sketch, number, print, wanted, out)) {
            return true;
        }
    }
    return false;
}

/* Stores a value in a cell, and returns what the cell held. */
static uint8_t exchange(struct sketch *sketch, struct place place, uint8_t value)
{
    struct sparse_edit edit = sparse_array_edit(sketch->large.heap, place.cells, place.offset);
    uint8_t old = *(uint8_t *)edit.cell;
    *(uint8_t *)edit.cell = value;
    sparse_edit_end(edit);
    return old;
}

bool cuckoo_has(const struct sketch *sketch, struct slice item)
{
    struct print print = print_of(item);
    struct place place;
    return find(sketch, print, print.fingerprint, &place);
}

/* As in Redis, an item whose two buckets are the same counts twice. */
uint64_t cuckoo_count(const struct sketch *sketch, struct slice item)
{
    struct print print = print_of(item);
    uint64_t count = 0;
    for (uint32_t number = 0; number < sketch->count; number++) {
        struct layer layer = layer_at(sketch, number);
        count += bucket_count(layer, print.hash, print.fingerprint) +
                 bucket_count(layer, other_hash(print), print.fingerprint);
    }
    return count;
}

/* ── adding ──────────────────────────────────────────────────────────────────────────────────── */

/* An eviction looks at a bucket, changes a cell, and may have to change it back. */
static uint64_t eviction_steps(const struct cuckoo *cuckoo)
{
    return bucket_steps(cuckoo) + 2;
}

/* Returns the cell that the eviction with the number `turn` takes in a bucket. */
static struct place victim(struct layer layer, uint32_t hash, uint32_t turn)
{
    return (struct place){ layer.cells, bucket_offset(layer, hash) + turn % layer.bucket_cells };
}

/* Stores a fingerprint whose buckets are full in the newest layer, by a chain of evictions.  If the
 * chain ends at no empty cell, it is undone, and the function returns false. */
static bool add_by_evicting(struct sketch *sketch, struct print homeless, uint64_t *steps)
{
    const struct cuckoo *cuckoo = cuckoo_of(sketch);
    struct layer layer = layer_at(sketch, sketch->count - 1);
    uint32_t turn = 0;
    for (; turn < cuckoo->evictions_max; turn++) {
        *steps += eviction_steps(cuckoo);
        homeless.fingerprint =
            exchange(sketch, victim(layer, homeless.hash, turn), homeless.fingerprint);
        homeless.hash = other_hash(homeless);
        struct place vacancy = { layer.cells, bucket_find(layer, homeless.hash, EMPTY) };
        if (vacancy.offset != NO_CELL) {
            (void)exchange(sketch, vacancy, homeless.fingerprint);
            return true;
        }
    }
    while (turn-- > 0) {
        homeless.hash = other_hash(homeless);
        homeless.fingerprint =
            exchange(sketch, victim(layer, homeless.hash, turn), homeless.fingerprint);
    }
    return false;
}

static bool set_layers(struct sketch *sketch, uint32_t layers)
{
    struct cuckoo header = *cuckoo_of(sketch);
    header.layers = layers;
    return sketch_shape(sketch, &header) == SKETCH_FITS;
}

enum cuckoo_outcome cuckoo_add(struct sketch *sketch, struct slice item, bool is_unique,
                               uint64_t *steps)
{
    struct cuckoo *cuckoo = cuckoo_of(sketch);
    struct print print = print_of(item);
    struct place place;
    *steps += cuckoo_search_steps(cuckoo) * (is_unique ? 2 : 1);
    if (is_unique && find(sketch, print, print.fingerprint, &place)) {
        return CUCKOO_PRESENT;
    }
    if (find(sketch, print, EMPTY, &place)) {
        (void)exchange(sketch, place, print.fingerprint);
    } else if (!add_by_evicting(sketch, print, steps)) {
        if (cuckoo->expansion == 0 || !set_layers(sketch, sketch->count + 1)) {
            return cuckoo->expansion == 0 ? CUCKOO_FULL : CUCKOO_TOO_LARGE;
        }
        struct layer layer = layer_at(sketch, sketch->count - 1);
        place = (struct place){ layer.cells, bucket_offset(layer, print.hash) };
        (void)exchange(sketch, place, print.fingerprint);
    }
    cuckoo->items += 1;
    return CUCKOO_ADDED;
}

/* ── compacting ──────────────────────────────────────────────────────────────────────────────── */

/* Only fingerprints cost steps.  Which pages are allocated must not matter, because a standby's
 * copy of the filter has other pages. */

/* Stores a fingerprint in the oldest of the first `layers` layers that has room for it. */
static bool settle(struct sketch *sketch, uint32_t layers, struct print print, uint64_t *steps)
{
    for (uint32_t number = 0; number < layers; number++) {
        struct place vacancy;
        *steps += 2 * bucket_steps(cuckoo_of(sketch));
        if (layer_find(sketch, number, print, EMPTY, &vacancy)) {
            (void)exchange(sketch, vacancy, print.fingerprint);
            return true;
        }
    }
    return false;
}

/* Moves the fingerprints of a page into older layers.  Returns true if none is left. */
static bool drain_page(struct sketch *sketch, uint32_t number, struct sparse_run page,
                       uint64_t *steps)
{
    static const uint8_t blank[SPARSE_PAGE_BYTES];
    struct layer layer = layer_at(sketch, number);
    uint8_t cells[SPARSE_PAGE_BYTES];
    bool has_moved = false;
    sparse_array_get(layer.cells, page.offset, page.size, cells);
    if (memcmp(cells, blank, page.size) == 0) {
        return true;
    }
    for (uint32_t i = 0; i < page.size && *steps < SKETCH_STEPS_MAX; i++) {
        if (cells[i] != EMPTY &&
            settle(sketch, number,
                   (struct print){ cells[i], (page.offset + i) / layer.bucket_cells }, steps)) {
            cells[i] = EMPTY;
            has_moved = true;
        }
    }
    if (has_moved) {
        sparse_array_write(sketch->large.heap, layer.cells, page.offset,
                           slice_make(cells, page.size), /* is_sparse= */ false);
    }
    return memcmp(cells, blank, page.size) == 0;
}

/* Does the same for a layer. */
static bool drain(struct sketch *sketch, uint32_t number, uint64_t *steps)
{
    const struct sparse_array *cells = &sketch->arrays[number];
    bool is_empty = true;
    for (uint32_t rank = 0; rank < cells->pages && (is_empty || *steps < SKETCH_STEPS_MAX);
         rank++) {
        is_empty &= drain_page(sketch, number, sparse_array_run(cells, rank, 1), steps);
    }
    return is_empty;
}

/* With `is_thorough`, older layers are drained even if a newer one has to stay. */
static void compact(struct sketch *sketch, bool is_thorough)
{
    uint32_t kept = sketch->count;
    uint64_t steps = 0;
    for (uint32_t number = kept - 1; number > 0; number--) {
        if (drain(sketch, number, &steps) && number == kept - 1) {
            kept = number;
        } else if (!is_thorough || steps >= SKETCH_STEPS_MAX) {
            break;
        }
    }
    cuckoo_of(sketch)->deletions = 0;
    (void)set_layers(sketch, kept);
}

void cuckoo_compact(struct sketch *sketch)
{
    compact(sketch, /* is_thorough= */ true);
}

bool cuckoo_delete(struct sketch *sketch, struct slice item)
{
    struct cuckoo *cuckoo = cuckoo_of(sketch);
    struct print print = print_of(item);
    struct place place;
    if (!find(sketch, print, print.fingerprint, &place)) {
        return false;
    }
    (void)exchange(sketch, place, EMPTY);
    cuckoo->items -= 1;
    cuckoo->deletions += 1;
    if (sketch->count > 1 && (double)cuckoo->deletions > (double)cuckoo->items * 0.1) {
        compact(sketch, /* is_thorough= */ false);
    }
    return true;
}

/* ── chunks ──────────────────────────────────────────────────────────────────────────────────── */

/* Finds the cell at an offset that counts through all layers.  Returns the number of cells from it
 * to the end of its layer, or 0 if there is no such cell. */
static size_t locate(const struct sketch *sketch, uint64_t offset, struct place *out)
{
    for (uint32_t number = 0; number < sketch->count; offset -= sketch->arrays[number++].size) {
        if (offset < sketch->arrays[number].size) {
            *out = (struct place){ &sketch->arrays[number], (uint32_t)offset };
            return out->cells->size - out->offset;
        }
    }
    return 0;
}

size_t cuckoo_read(const struct sketch *sketch, uint64_t offset, size_t size_max,
                   struct buffer *out)
{
    struct place place = { 0 };
    size_t size = min_u64(locate(sketch, offset, &place), size_max);
    if (size > 0) {
        sparse_array_read(place.cells, place.offset, size, out);
    }
    return size;
}

bool cuckoo_write(struct sketch *sketch, uint64_t offset, struct slice chunk)
{
    struct place place = { 0 };
    bool fits = chunk.size > 0 && chunk.size <= locate(sketch, offset, &place);
    if (fits) {
        sparse_array_write(sketch->large.heap, place.cells, place.offset, chunk,
                           /* is_sparse= */ true);
    }
    return fits;
}

/* ── the kind ────────────────────────────────────────────────────────────────────────────────── */

static bool is_within(uint64_t number, uint64_t most)
{
    return number >= 1 && number <= most;
}

static bool has_one_bit_at_most(uint64_t number)
{
    return (number & (number - 1)) == 0;
}

static uint32_t layout(const void *header, uint64_t sizes[SKETCH_ARRAYS_MAX])
{
    const struct cuckoo *cuckoo = header;
    if (cuckoo->buckets == 0 || !has_one_bit_at_most(cuckoo->buckets) ||
        !is_within(cuckoo->bucket_cells, CUCKOO_BUCKET_CELLS_MAX) ||
        !is_within(cuckoo->evictions_max, CUCKOO_EVICTIONS_MAX) ||
        cuckoo->expansion > CUCKOO_EXPANSION_MAX || !has_one_bit_at_most(cuckoo->expansion) ||
        !is_within(cuckoo->layers, cuckoo->expansion == 0 ? 1 : SKETCH_ARRAYS_MAX)) {
        return 0;
    }
    sizes[0] = sketch_product(cuckoo->buckets, cuckoo->bucket_cells);
    for (uint32_t i = 1; i < cuckoo->layers; i++) {
        sizes[i] = sketch_product(sizes[i - 1], cuckoo->expansion);
    }
    return (uint32_t)cuckoo->layers;
}

static bool apply(struct sketch *sketch, const struct sketch_record *record)
{
    uint64_t steps = 0;
    switch (record->kind) {
    case CUCKOO_ADD:
    case CUCKOO_ADD_TO_CLOSED:
        return cuckoo_is_closed(sketch) == (record->kind == CUCKOO_ADD_TO_CLOSED) &&
               cuckoo_add(sketch, record->text, /* is_unique= */ false, &steps) == CUCKOO_ADDED;
    case CUCKOO_DELETE:
        return cuckoo_delete(sketch, record->text);
    case CUCKOO_COMPACT:
        cuckoo_compact(sketch);
        return true;
    case CUCKOO_CHUNK:
        return cuckoo_write(sketch, record->number, record->text);
    default:
        return false;
    }
}

/* Only additions are batched.  A later compaction may have dropped layers that they searched. */
static uint64_t record_steps(const void *header, const struct sketch_record *record)
{
    struct cuckoo widest = *(const struct cuckoo *)header;
    widest.layers = CUCKOO_LAYERS_CLOSING;
    return record->kind == CUCKOO_ADD
               ? cuckoo_search_steps(&widest) + widest.evictions_max * eviction_steps(&widest)
               : 0;
}

/* Evictions change only cells that were not empty, except for the last one. */
static uint64_t item_pages(const void *header)
{
    (void)header;
    return 1;
}

static const struct sketch_kind kind = {
    .header_bytes = sizeof(struct cuckoo),
    .bytes_max = CUCKOO_BYTES_MAX,
    .layout = layout,
    .apply = apply,
    .steps = record_steps,
    .item_pages = item_pages,
};

const struct value_ops cuckoo_value_ops = { SKETCH_VALUE_OPS(kind, struct cuckoo) };
