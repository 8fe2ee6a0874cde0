/*
 * bloom.c — see bloom.h.
 */
#include "storage/values/bloom.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/wire_reader.h"

enum { CACHED_BYTES = 8 << 10 };

static uint32_t rules_seal(const struct bloom *bloom)
{
    return seal_sum(0, slice_make(&bloom->rules, sizeof(bloom->rules)));
}

/* Returns the checksum of a layer's parameters.  Every lookup verifies every layer, so this is only
 * a cheap parity, which detects any odd number of flipped bits. */
static ALWAYS_INLINE uint32_t layer_seal(const struct bloom_layer *layer)
{
    const struct bloom_shape *shape = &layer->shape;
    uint64_t parity = shape->capacity ^ shape->bytes ^ shape->hashes ^ shape->power ^
                      load_u64(&shape->rate) ^ load_u64(&shape->bits_per_item) ^
                      layer->modulus.bits ^ layer->modulus.reciprocal ^ layer->items ^
                      layer->offset;
    return ~(uint32_t)(parity ^ parity >> 32);
}

static ALWAYS_INLINE bool layer_check(const struct bloom_layer *layer)
{
    bool is_whole = layer->seal == layer_seal(layer);
    seals_broken += !is_whole;
    return is_whole;
}

const struct bloom_rules *bloom_rules(const struct bloom *bloom)
{
    seals_broken += bloom->seal != rules_seal(bloom);
    return &bloom->rules;
}

const struct bloom_layer *bloom_layer(const struct bloom *bloom, uint32_t number)
{
    ASSERT(number < bloom->count);
    (void)layer_check(&bloom->layers[number]);
    return &bloom->layers[number];
}

uint64_t bloom_items(const struct bloom *bloom)
{
    uint64_t items = 0;
    for (uint32_t i = 0; i < bloom->count; i++) {
        items += bloom_layer(bloom, i)->items;
    }
    return items;
}

static uint32_t layer_end(const struct bloom_layer *layer)
{
    return layer->offset + layer->bitmap.size;
}

uint32_t bloom_bytes(const struct bloom *bloom)
{
    return bloom->count > 0 ? layer_end(&bloom->layers[bloom->count - 1]) : 0;
}

/* ── creating a filter ───────────────────────────────────────────────────────────────────────── */

bool bloom_set_rules(struct bloom *bloom, const struct bloom_rules *rules)
{
    bloom->rules = *rules;
    bloom->seal = rules_seal(bloom);
    return bloom_rules_are_good(rules);
}

static void layers_extend(struct bloom *bloom, uint32_t more)
{
    bloom->count += more;
    bloom->layers = mem_realloc(bloom->layers, bloom->count * sizeof(struct bloom_layer));
    tree_heap_count(bloom->large.heap, (int64_t)(more * sizeof(struct bloom_layer)));
}

/* Returns whether a new layer is consistent with the last one.  Valkey's files do not store each
 * layer's error rate and item count, so for its filters those must follow from the previous
 * layer. */
static bool follows_last(const struct bloom *bloom, const struct bloom_shape *shape)
{
    if (bloom->count == 0 || (bloom->rules.options & BLOOM_VALKEY) == 0) {
        return true;
    }
    const struct bloom_layer *last = &bloom->layers[bloom->count - 1];
    return last->items >= last->shape.capacity &&
           shape->rate == last->shape.rate * bloom->rules.tightening;
}

bool bloom_add_layer(struct bloom *bloom, const struct bloom_shape *shape, uint64_t items)
{
    struct bloom_layer layer = { *shape, .items = items, .offset = bloom_bytes(bloom) };
    if (!bloom_shape_is_good(&bloom->rules, shape) || !follows_last(bloom, shape) ||
        items >> BLOOM_COUNT_BITS != 0 || bloom->count == BLOOM_LAYERS_MAX ||
        layer.offset + shape->bytes > BLOOM_BYTES_MAX) {
        return false;
    }
    layer.modulus = bloom_modulus(shape);
    layer.seal = layer_seal(&layer);
    layer.bitmap = sparse_array_make((uint32_t)shape->bytes);
    layers_extend(bloom, 1);
    bloom->layers[bloom->count - 1] = layer;
    return true;
}

void bloom_clear(struct bloom *bloom)
{
    for (uint32_t i = 0; i < bloom->count; i++) {
        sparse_array_free(bloom->large.heap, &bloom->layers[i].bitmap);
    }
    tree_heap_count(bloom->large.heap, -(int64_t)(bloom->count * sizeof(struct bloom_layer)));
    mem_free(bloom->layers);
    bloom->layers = NULL;
    bloom->count = bloom->pages = bloom->memory = 0;
}

void bloom_share(struct bloom *blank, const struct bloom *from)
{
    if (from->count > 0) {
        layers_extend(blank, from->count);
    }
    for (uint32_t i = 0; i < from->count; i++) {
        blank->layers[i] = from->layers[i];
        blank->layers[i].bitmap = sparse_array_share(&from->layers[i].bitmap);
    }
    blank->rules = from->rules;
    blank->seal = from->seal;
    blank->pages = from->pages;
    blank->memory = from->memory;
}

bool bloom_defrag(struct items_large *large, struct mover *mover, uint64_t *offset)
{
    struct bloom *bloom = bloom_of(large);
    bool is_shared = large->shared.refs > 1;
    if (*offset == 0 && bloom->count > 0) {
        bloom->layers =
            mover_offer(mover, bloom->layers, bloom->count * sizeof(struct bloom_layer), is_shared);
    }
    for (uint32_t i = 0; i < bloom->count; i++) {
        struct bloom_layer *layer = &bloom->layers[i];
        uint64_t end = (uint64_t)layer->offset + layer->bitmap.size;
        if (*offset < end) {
            uint32_t within = *offset > layer->offset ? (uint32_t)(*offset - layer->offset) : 0;
            *offset = layer->offset + sparse_array_defrag(mover, &layer->bitmap, within, is_shared);
        }
        if (*offset < end) {
            return false;
        }
    }
    return true;
}

/* ── the header ──────────────────────────────────────────────────────────────────────────────── */

static void put_fixed(struct buffer *out, uint64_t number, size_t size)
{
    char bytes[sizeof(number)];
    store_u64(bytes, number);
    buffer_append(out, bytes, size);
}

bool bloom_header_is_of_valkey(struct slice header)
{
    struct wire in = wire_of(header);
    (void)wire_bytes(&in, 8 + 4);
    return (wire_fixed(&in, 4) & BLOOM_VALKEY) != 0;
}

void bloom_header_write(const struct bloom *bloom, struct buffer *out)
{
    const struct bloom_rules *rules = bloom_rules(bloom);
    put_fixed(out, bloom_items(bloom), 8);
    put_fixed(out, bloom->count, 4);
    put_fixed(out, rules->options, 4);
    put_fixed(out, rules->expansion, 4);
    if ((rules->options & BLOOM_VALKEY) != 0) {
        put_fixed(out, load_u64(&rules->tightening), 8);
        buffer_append(out, rules->seed, sizeof(rules->seed));
    }
    for (uint32_t i = 0; i < bloom->count; i++) {
        const struct bloom_shape *shape = &bloom->layers[i].shape;
        put_fixed(out, shape->bytes, 8);
        put_fixed(out, 8 * shape->bytes, 8);
        put_fixed(out, bloom->layers[i].items, 8);
        put_fixed(out, load_u64(&shape->rate), 8);
        put_fixed(out, load_u64(&shape->bits_per_item), 8);
        put_fixed(out, shape->hashes, 4);
        put_fixed(out, shape->capacity, 8);
        put_fixed(out, shape->power, 1);
    }
}

static bool header_read_layer(struct bloom *bloom, struct wire *in)
{
    struct bloom_shape shape = { .bytes = wire_fixed(in, 8) };
    uint64_t bits = wire_fixed(in, 8);
    uint64_t items = wire_fixed(in, 8);
    store_u64(&shape.rate, wire_fixed(in, 8));
    store_u64(&shape.bits_per_item, wire_fixed(in, 8));
    shape.hashes = wire_fixed(in, 4);
    shape.capacity = wire_fixed(in, 8);
    shape.power = wire_fixed(in, 1);
    return !in->has_failed && bits == 8 * shape.bytes && bloom_add_layer(bloom, &shape, items);
}

bool bloom_header_read(struct bloom *blank, struct slice header)
{
    struct wire in = wire_of(header);
    struct bloom_rules rules = { .tightening = BLOOM_TIGHTENING };
    uint64_t items = wire_fixed(&in, 8);
    uint64_t count = wire_fixed(&in, 4);
    rules.options = (uint32_t)wire_fixed(&in, 4);
    rules.expansion = (uint32_t)wire_fixed(&in, 4);
    if ((rules.options & BLOOM_VALKEY) != 0) {
        store_u64(&rules.tightening, wire_fixed(&in, 8));
        struct slice seed = wire_bytes(&in, sizeof(rules.seed));
        memcpy(rules.seed, seed.data, seed.size);
    }
    bool is_good = count > 0 && bloom_set_rules(blank, &rules);
    while (is_good && blank->count < count) {
        is_good = header_read_layer(blank, &in);
    }
    if (!is_good || in.left.size > 0 || items != bloom_items(blank)) {
        bloom_clear(blank);
    }
    return blank->count > 0;
}

/* ── items ───────────────────────────────────────────────────────────────────────────────────── */

/* Returns whether the layer has all bits of the item, and verifies the checksums only of the bits
 * that decide that.  A corrupt layer reports every item as present, so that its parameters are
 * never used for a write. */
static bool layer_has(const struct bloom_layer *layer, const struct bloom_hash *hash,
                      uint64_t *steps)
{
    if (UNLIKELY(!layer_check(layer))) {
        return true;
    }
    for (uint64_t n = 0; n < layer->shape.hashes; n++) {
        *steps += 1;
        if (!sparse_array_test_bit(&layer->bitmap, bloom_bit(&layer->modulus, hash, n))) {
            return false;
        }
    }
    for (uint64_t n = 0; n < layer->shape.hashes; n++) {
        sparse_array_check_bit(&layer->bitmap, bloom_bit(&layer->modulus, hash, n));
    }
    return true;
}

/* Prefetches the bits that a lookup is likely to test, so that their cache misses overlap. */
static void layers_prefetch(const struct bloom *bloom, const struct bloom_hash *hash, bool to_add)
{
    for (uint32_t i = bloom->count; i > 0 && bloom->layers[i - 1].bitmap.size > CACHED_BYTES; i--) {
        const struct bloom_layer *layer = &bloom->layers[i - 1];
        uint64_t count =
            to_add && i == bloom->count ? min_u64(layer->shape.hashes, BLOOM_HASHES_MAX) : 2;
        for (uint64_t n = 0; n < count; n++) {
            sparse_array_prefetch(&layer->bitmap, bloom_bit(&layer->modulus, hash, n) / 8);
        }
    }
}

static bool layers_have(const struct bloom *bloom, const struct bloom_hash *hash, uint64_t *steps)
{
    for (uint32_t i = 0; i < bloom->count; i++) {
        if (layer_has(&bloom->layers[i], hash, steps)) {
            return true;
        }
    }
    return false;
}

bool bloom_has(const struct bloom *bloom, struct slice item, uint64_t *steps)
{
    struct bloom_hash hash = bloom_hash(bloom_rules(bloom), item);
    layers_prefetch(bloom, &hash, /* to_add= */ false);
    return layers_have(bloom, &hash, steps);
}

static void count_change(struct bloom *bloom, const struct sparse_array *before,
                         const struct sparse_array *after)
{
    bloom->pages += after->pages - before->pages;
    bloom->memory += after->memory - before->memory;
}

enum bloom_outcome bloom_add(struct bloom *bloom, struct slice item, uint64_t *steps)
{
    ASSERT(bloom->count > 0);
    struct bloom_hash hash = bloom_hash(bloom_rules(bloom), item);
    layers_prefetch(bloom, &hash, /* to_add= */ true);
    if (layers_have(bloom, &hash, steps)) {
        return BLOOM_PRESENT;
    }
    struct bloom_layer *last = &bloom->layers[bloom->count - 1];
    if (UNLIKELY(last->items >= last->shape.capacity)) {
        struct bloom_shape next;
        if (!bloom_shape_next(&bloom->rules, &last->shape, &next) ||
            !bloom_add_layer(bloom, &next, 0)) {
            return BLOOM_FULL;
        }
        last = &bloom->layers[bloom->count - 1];
    }
    struct sparse_array before = last->bitmap;
    uint32_t bits[BLOOM_HASHES_MAX];
    for (uint64_t n = 0; n < last->shape.hashes; n++) {
        bits[n] = bloom_bit(&last->modulus, &hash, n);
    }
    sparse_array_set_bits(bloom->large.heap, &last->bitmap, bits, last->shape.hashes);
    count_change(bloom, &before, &last->bitmap);
    *steps += last->shape.hashes;
    last->items += 1;
    last->seal = layer_seal(last);
    return BLOOM_ADDED;
}

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

uint32_t bloom_layer_at(const struct bloom *bloom, uint64_t offset)
{
    uint32_t number = 0;
    while (number < bloom->count &&
           offset - bloom->layers[number].offset >= bloom->layers[number].bitmap.size) {
        number++;
    }
    return number;
}

size_t bloom_read(const struct bloom *bloom, uint64_t offset, size_t size, struct buffer *out)
{
    uint32_t number = bloom_layer_at(bloom, offset);
    if (number == bloom->count) {
        return 0;
    }
    const struct bloom_layer *layer = bloom_layer(bloom, number);
    size = size < layer_end(layer) - offset ? size : layer_end(layer) - offset;
    sparse_array_read(&layer->bitmap, (uint32_t)offset - layer->offset, size, out);
    return size;
}

bool bloom_write(struct bloom *bloom, uint64_t offset, struct slice bytes, bool is_sparse)
{
    uint32_t number = bloom_layer_at(bloom, offset);
    if (number == bloom->count || offset + bytes.size > layer_end(bloom_layer(bloom, number))) {
        return false;
    }
    struct bloom_layer *layer = &bloom->layers[number];
    struct sparse_array before = layer->bitmap;
    sparse_array_write(bloom->large.heap, &layer->bitmap, (uint32_t)offset - layer->offset, bytes,
                       is_sparse);
    count_change(bloom, &before, &layer->bitmap);
    return true;
}

struct sparse_run bloom_run_at(const struct bloom *bloom, uint64_t rank, size_t size_max)
{
    ASSERT(rank < bloom->pages);
    const struct bloom_layer *layer = bloom->layers;
    for (; rank >= layer->bitmap.pages; layer++) {
        rank -= layer->bitmap.pages;
    }
    struct sparse_run run = sparse_array_run(&layer->bitmap, (uint32_t)rank, size_max);
    run.offset += layer->offset;
    return run;
}
