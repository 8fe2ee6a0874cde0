/*
 * bloom_type.c — the type_ops of Bloom filters.  They write a filter as commands, and estimate the
 * memory that a write may need.
 */
#include "base/compare.h"
#include "base/endian.h"
#include "base/text.h"
#include "db/redis_command_writer.h"
#include "storage/values/bloom_encoding.h"
#include "types/bloom/bloom_rdb.h"
#include "types/bloom/bloom_request_parser.h"
#include "types/bloom/commands.h"

enum { USUAL_HASHES = 16, USUAL_EXPANSION = 2, SMALL_LAYER_BYTES = 4 << 10 };

/* ── as commands ─────────────────────────────────────────────────────────────────────────────── */

static void emit_chunk(struct emitter *out, uint64_t end, struct slice chunk)
{
    emit_command(out, "BF.LOADCHUNK");
    emit_number(out, (int64_t)end + 1);
    emit_word(out, chunk);
}

static void emit_filter(const struct bloom *bloom, struct emitter *out)
{
    struct buffer chunk = { 0 };
    (void)emit_has_room(out, items_large_bytes(&bloom->large));
    bloom_header_write(bloom, &chunk);
    emit_chunk(out, 0, buffer_slice(&chunk));
    for (uint64_t rank = 0; rank < bloom->pages && !out->is_lost;) {
        struct sparse_run run = bloom_run_at(bloom, rank, BLOOM_CHUNK_BYTES);
        chunk.size = 0;
        (void)bloom_read(bloom, run.offset, run.size, &chunk);
        emit_chunk(out, run.offset + chunk.size, buffer_slice(&chunk));
        rank += run.pages;
    }
    buffer_free(&chunk);
}

/* Emits a command that adds the item.  A filter in Valkey's format gets NOCREATE: Redis replicas
 * lack such a filter, and one created from later items alone would give false negatives. */
static void emit_item(const struct bloom *bloom, struct slice item, struct emitter *out)
{
    if ((bloom_rules(bloom)->options & BLOOM_VALKEY) == 0) {
        (void)emit_batch(out, "BF.MADD");
    } else if (emit_batch(out, "BF.INSERT")) {
        emit_text(out, "NOCREATE");
        emit_text(out, "ITEMS");
    }
    emit_word(out, item);
}

/* Returns how many items one command can add to the filter without exceeding the work limit
 * BLOOM_STEPS_MAX. */
static uint64_t batch_items_max(const struct bloom *bloom)
{
    uint64_t steps = BLOOM_HASHES_MAX;
    for (uint32_t i = 0; i < bloom->count; i++) {
        steps += bloom->layers[i].shape.hashes;
    }
    return BLOOM_STEPS_MAX / steps;
}

static void emit_records(const struct bloom *bloom, struct slice records, struct emitter *out)
{
    struct wire in = wire_of(records);
    uint64_t items_max = batch_items_max(bloom);
    for (struct bloom_record record; !out->is_lost && bloom_record_next(&in, &record);) {
        if (record.kind == BLOOM_ITEM) {
            if (out->words >= items_max) {
                emit_close(out);
            }
            emit_item(bloom, record.text, out);
            continue;
        }
        for (size_t at = 0; at < record.text.size; at += BLOOM_CHUNK_BYTES) {
            size_t size = min_u64(record.text.size - at, BLOOM_CHUNK_BYTES);
            emit_chunk(out, record.offset + at + size, slice_make(record.text.data + at, size));
        }
    }
}

static bool emit(const struct items *before, const struct items *after, struct emitter *out)
{
    if (before == NULL) {
        emit_filter(bloom_of(after->large), out);
    } else if (out->is_edit) {
        emit_records(bloom_of(after->large), change_journal(out->change), out);
    }
    return before == NULL || out->is_edit;
}

/* ── growth ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the most memory that adding `items` items can allocate.  Each bit that is set may need a
 * new bitmap page and the tree branches above it. */
static uint64_t pages_for(uint64_t items, uint64_t hashes)
{
    return items * hashes * 2 * SPARSE_PAGE_MEMORY;
}

/* Estimates the highest number of hash functions in this layer and later ones, whose counts follow
 * from this layer's error rate. */
static uint64_t hashes_from(const struct bloom_rules *rules, const struct bloom_shape *shape)
{
    uint64_t halvings = 1023 - (load_u64(&shape->rate) >> 52);
    return rules->tightening < BLOOM_TIGHTENING ? BLOOM_HASHES_MAX
                                                : max_u64(shape->hashes, halvings);
}

/* Returns the memory that `items` new items may need in the last layer and in layers added after
 * it, if up to `earlier` other items are added first. */
static uint64_t growth_from(const struct bloom_rules *rules, const struct bloom_layer *last,
                            uint64_t items, uint64_t earlier)
{
    struct bloom_shape shape = last->shape;
    uint64_t lacking = sparse_array_memory_max(shape.bytes) - last->bitmap.memory;
    uint64_t left = (rules->options & BLOOM_NONSCALING) != 0 ? 0 : last->items + earlier + items;
    while (left > shape.capacity &&
           lacking < min_u64(pages_for(items, hashes_from(rules, &shape)), BLOOM_BYTES_MAX)) {
        left -= shape.capacity;
        if (!bloom_shape_next(rules, &shape, &shape)) {
            break;
        }
        lacking += sparse_array_memory_max(shape.bytes);
    }
    return min_u64(lacking, pages_for(items, max_u64(shape.hashes, last->shape.hashes)));
}

/* Returns the extra memory that one added item may need.  That is 0 for a small filter that grows
 * in small steps, because the items' own size covers it. */
static uint64_t item_growth(const struct bloom_rules *rules, const struct bloom_shape *last)
{
    uint64_t hashes = hashes_from(rules, last);
    bool is_modest = hashes <= USUAL_HASHES && rules->expansion <= USUAL_EXPANSION &&
                     max_u64(last->bytes, last->capacity) <= SMALL_LAYER_BYTES;
    return is_modest ? 0 : pages_for(1, hashes);
}

struct header_growth {
    uint64_t full_bytes, item_bytes;
};

/* Returns the memory that the filter described by a BF.LOADCHUNK header may need, in full and for
 * each item.  Other chunks store only their own bytes, and give 0. */
static struct header_growth header_growth(const struct call *call)
{
    uint64_t memory_bytes = 0;
    struct tree_heap heap = { .memory_bytes = &memory_bytes };
    struct bloom bloom = { .large.heap = &heap };
    struct header_growth growth = { 0 };
    int64_t iterator = 0;
    if (text_to_i64(call->argv[2], &iterator) && iterator == 1 &&
        bloom_header_read(&bloom, call->argv[3])) {
        growth.full_bytes = sparse_array_memory_max(bloom_bytes(&bloom));
        growth.item_bytes = item_growth(&bloom.rules, &bloom.layers[bloom.count - 1].shape);
        bloom_clear(&bloom);
    }
    return growth;
}

static const struct bloom *filter_of(const struct kv_entry *entry)
{
    const struct bloom *bloom = entry != NULL ? bloom_of(kv_entry_large(entry)) : NULL;
    return bloom != NULL && bloom->count > 0 ? bloom : NULL;
}

static uint64_t word_growth_of_value(const struct kv_entry *entry, const struct kv_entry *value)
{
    const struct bloom *old = filter_of(entry), *bloom = filter_of(value);
    return bloom == NULL || (old != NULL && bloom_descends(old, bloom))
               ? 0
               : item_growth(&bloom->rules, &bloom->layers[bloom->count - 1].shape);
}

/* Returns true if the filter was created with these rules and this first layer, so that creating it
 * again would need no more memory. */
static bool began_as(const struct bloom *bloom, const struct bloom_rules *rules,
                     const struct bloom_shape *first)
{
    const struct bloom_shape *own = &bloom->layers[0].shape;
    const struct bloom_shape *last = &bloom->layers[bloom->count - 1].shape;
    return bloom->rules.options == rules->options && bloom->rules.expansion == rules->expansion &&
           bloom->rules.tightening == rules->tightening && own->capacity == first->capacity &&
           own->rate == first->rate && last->hashes >= first->hashes &&
           last->bytes >= first->bytes * (last == own ? 1 : rules->expansion);
}

static uint64_t word_growth_of_call(const struct kv_entry *entry, const struct call *call)
{
    /* Only a call with more than three arguments can have options, which may create a filter with
     * other than the default parameters. */
    if (call->argc <= 3) {
        return 0;
    }
    if (call->command->opcode == OPCODE_bf_loadchunk) {
        return header_growth(call).item_bytes;
    }
    struct bloom_request request;
    struct bloom_shape first;
    if (bloom_request_read(call, &request) != NULL || request.first_item == 2 ||
        !request.may_create ||
        !bloom_shape_first(&request.rules, request.capacity, request.rate, &first)) {
        return 0;
    }
    const struct bloom *bloom = filter_of(entry);
    return bloom != NULL && began_as(bloom, &request.rules, &first)
               ? 0
               : item_growth(&request.rules, &first);
}

static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    if (call->command->opcode == OPCODE_bf_loadchunk) {
        return header_growth(call).full_bytes;
    }
    struct bloom_request request;
    if (bloom_request_read(call, &request) != NULL) {
        return 0;
    }
    uint64_t items = call->argc - request.first_item;
    uint64_t bytes = 0;
    const struct bloom *bloom = filter_of(entry);
    if (bloom != NULL) {
        bytes = growth_from(&bloom->rules, &bloom->layers[bloom->count - 1], items, fresh_bytes);
    } else if (fresh_bytes > 0) {
        /* A write that is not applied yet may create the filter. */
        bytes = min_u64(pages_for(items, USUAL_HASHES), BLOOM_BYTES_MAX);
    }
    /* The key may be gone by the time the command runs.  If a new filter is likely to be created,
     * its full size is counted. */
    bool may_be_missing =
        bloom == NULL ||
        (request.first_item > 2 && (fresh_bytes > 0 || kv_entry_expiry(entry) != KV_NO_EXPIRY));
    struct bloom_layer first = { .items = 0 };
    if (may_be_missing && request.may_create &&
        bloom_shape_first(&request.rules, request.capacity, request.rate, &first.shape)) {
        bytes += growth_from(&request.rules, &first, items, 0);
        bytes += bloom == NULL || items == 0 ? sparse_array_memory_max(first.shape.bytes) : 0;
    }
    return bytes;
}

const struct type_ops bloom_type_ops = {
    .rdb_read = bloom_rdb_read,
    .rdb_write = bloom_rdb_write,
    .rdb_bytes = bloom_rdb_bytes,
    .emit = emit,
    .is_emitted_whole = true,
    .length_command = "BF.CARD",
    .length_unit = "items",
    .word_growth_of_value = word_growth_of_value,
    .word_growth_of_call = word_growth_of_call,
    .growth = growth,
};
