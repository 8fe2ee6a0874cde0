/*
 * cuckoo_type.c — the type_ops of cuckoo filters.
 *
 *   MBbloomCF   layers, buckets, items, deletions, bucket size, evictions, expansion
 *               each layer: buckets, and its cells as one string
 */
#include "base/compare.h"
#include "base/text.h"
#include "types/common/sketch_type_ops.h"
#include "types/cuckoo/commands.h"
#include "types/cuckoo/cuckoo_request_parser.h"

/* ── RDB ─────────────────────────────────────────────────────────────────────────────────────── */

static uint64_t layer_buckets(const struct sketch *sketch, uint32_t layer)
{
    return sketch->arrays[layer].size / cuckoo_of(sketch)->bucket_cells;
}

static bool rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    (void)form;
    struct cuckoo header;
    struct sketch *sketch = NULL;
    bool is_good =
        rdb_take_unsigned(reader, &header.layers) && rdb_take_unsigned(reader, &header.buckets) &&
        rdb_take_unsigned(reader, &header.items) && rdb_take_unsigned(reader, &header.deletions) &&
        rdb_take_unsigned(reader, &header.bucket_cells) &&
        rdb_take_unsigned(reader, &header.evictions_max) &&
        rdb_take_unsigned(reader, &header.expansion) &&
        (sketch = sketch_rdb_begin(reader, value, &header)) != NULL;
    for (uint32_t layer = 0; is_good && layer < sketch->count; layer++) {
        uint64_t buckets = 0;
        is_good = rdb_take_unsigned(reader, &buckets) && buckets == layer_buckets(sketch, layer) &&
                  sketch_rdb_take_array(reader, sketch, layer);
    }
    return is_good;
}

static void put_fields(struct buffer *out, const struct sketch *sketch)
{
    const struct cuckoo *cuckoo = cuckoo_of(sketch);
    rdb_put_unsigned(out, cuckoo->layers);
    rdb_put_unsigned(out, cuckoo->buckets);
    rdb_put_unsigned(out, cuckoo->items);
    rdb_put_unsigned(out, cuckoo->deletions);
    rdb_put_unsigned(out, cuckoo->bucket_cells);
    rdb_put_unsigned(out, cuckoo->evictions_max);
    rdb_put_unsigned(out, cuckoo->expansion);
}

static void put_layer_fields(struct buffer *out, const struct sketch *sketch, uint32_t layer)
{
    rdb_put_unsigned(out, layer_buckets(sketch, layer));
}

/* ── as commands ─────────────────────────────────────────────────────────────────────────────── */

static void emit_chunk(struct emitter *out, uint64_t end, struct slice chunk)
{
    emit_command(out, "CF.LOADCHUNK");
    emit_number(out, (int64_t)end + 1);
    emit_word(out, chunk);
}

/* Writes the header, and the pages that are allocated. */
static bool emit_new(const struct sketch *sketch, struct emitter *out)
{
    CLEANUP(buffer_free) struct buffer chunk = { 0 };
    (void)emit_has_room(out, sketch_data_bytes(&sketch->large));
    cuckoo_header_write(cuckoo_of(sketch), &chunk);
    emit_chunk(out, 0, buffer_slice(&chunk));
    uint64_t offset = 0;
    for (uint32_t layer = 0; layer < sketch->count; offset += sketch->arrays[layer++].size) {
        const struct sparse_array *cells = &sketch->arrays[layer];
        for (uint32_t rank = 0; rank < cells->pages && !out->is_lost;) {
            struct sparse_run run = sparse_array_run(cells, rank, CUCKOO_CHUNK_BYTES);
            chunk.size = 0;
            sparse_array_read(cells, run.offset, run.size, &chunk);
            emit_chunk(out, offset + run.offset + run.size, buffer_slice(&chunk));
            rank += run.pages;
        }
    }
    return true;
}

static void emit_record(const struct sketch_record *record, struct emitter *out)
{
    struct slice text = record->text;
    if (record->kind == CUCKOO_ADD) {
        if (emit_batch(out, "CF.INSERT")) {
            emit_text(out, "ITEMS");
        }
        emit_word(out, text);
    } else if (record->kind == CUCKOO_DELETE) {
        emit_command(out, "CF.DEL");
        emit_word(out, text);
    } else if (record->kind == CUCKOO_COMPACT) {
        emit_command(out, "CF.COMPACT");
    } else {
        for (size_t at = 0; at < text.size; at += CUCKOO_CHUNK_BYTES) {
            size_t size = min_u64(text.size - at, CUCKOO_CHUNK_BYTES);
            emit_chunk(out, record->number + at + size, slice_make(text.data + at, size));
        }
    }
}

static const struct sketch_writer writer = {
    .module = RDB_MODULE_CUCKOO,
    .put_fields = put_fields,
    .plain_arrays = SKETCH_ARRAYS_MAX,
    .put_array_fields = put_layer_fields,
    .emit_new = emit_new,
    .emit_record = emit_record,
};

static uint64_t rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect)
{
    (void)dialect;
    return sketch_rdb_write(&writer, out, value, cursor, bytes);
}

static bool adds_to_closed(struct slice records)
{
    struct wire in = wire_of(records);
    bool does = false;
    for (struct sketch_record record; !does && sketch_record_next(&in, &record);) {
        does = record.kind == CUCKOO_ADD_TO_CLOSED;
    }
    return does;
}

/* The receiver would refuse a batch that begins after the filter has closed, so such a filter is
 * written anew. */
static bool emit(const struct items *before, const struct items *after, struct emitter *out)
{
    return !(before != NULL && out->is_edit && adds_to_closed(change_journal(out->change))) &&
           sketch_emit(&writer, before, after, out);
}

/* ── growth ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the memory of the pages that a compaction may allocate in all layers but the newest. */
static uint64_t compaction_growth(const struct sketch *sketch)
{
    uint64_t lacking = 0;
    for (uint32_t layer = 0; sketch != NULL && layer + 1 < sketch->count; layer++) {
        const struct sparse_array *cells = &sketch->arrays[layer];
        if ((uint64_t)cells->pages * SPARSE_PAGE_BYTES < cells->size) {
            lacking += sparse_array_memory_max(cells->size) - cells->memory;
        }
    }
    return lacking;
}

/* A pending write may bring a filter whose compaction allocates more than the stored one's. */
static uint64_t word_growth_of_value(const struct kv_entry *entry, const struct kv_entry *value)
{
    uint64_t bytes = compaction_growth(sketch_of_entry(value));
    return bytes > compaction_growth(sketch_of_entry(entry)) ? bytes : 0;
}

/* The call that creates a filter counts all of its memory. */
static uint64_t word_growth_of_call(const struct kv_entry *entry, const struct call *call)
{
    (void)entry;
    (void)call;
    return 0;
}

static uint64_t chunk_growth(const struct kv_entry *entry, const struct call *call)
{
    struct cuckoo header;
    int64_t iterator = 0;
    return text_to_i64(call->argv[2], &iterator) && iterator == 1 &&
                   cuckoo_header_read(call->argv[3], &header)
               ? sketch_growth_of_new(KV_CUCKOO, &header)
               : sketch_growth_by_items(sketch_of_entry(entry), 1);
}

/* A few copies of one item add a layer, so each item may allocate a page and the branches above it,
 * whatever the filter is like. */
static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    (void)fresh_bytes;
    uint32_t opcode = call->command->opcode;
    if (opcode == OPCODE_cf_del || opcode == OPCODE_cf_compact) {
        return compaction_growth(sketch_of_entry(entry));
    }
    if (opcode == OPCODE_cf_loadchunk) {
        return chunk_growth(entry, call);
    }
    struct cuckoo_request request;
    if (cuckoo_request_read(call, &request) != NULL) {
        return 0;
    }
    uint64_t items = call->argc - request.first_item;
    bool creates = request.may_create && (entry == NULL || items == 0);
    return max_u64(items * 2 * SPARSE_PAGE_MEMORY,
                   creates ? sketch_growth_of_new(KV_CUCKOO, &request.header) : 0);
}

const struct type_ops cuckoo_type_ops = {
    .rdb_read = rdb_read,
    .rdb_write = rdb_write,
    .rdb_bytes = sketch_rdb_bytes,
    .emit = emit,
    .is_emitted_whole = true,
    .word_growth_of_value = word_growth_of_value,
    .word_growth_of_call = word_growth_of_call,
    .growth = growth,
};
