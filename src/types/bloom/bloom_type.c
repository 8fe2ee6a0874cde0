/*
 * bloom_type.c — the type_ops of Bloom filters: a filter as commands, and what a write may need.
 */
#include "base/order.h"
#include "db/emit.h"
#include "storage/values/bloom_records.h"
#include "types/bloom/bloom_rdb.h"
#include "types/bloom/bloom_request.h"

enum { USUAL_HASHES = 16 };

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
        struct bloom_run run = bloom_run_at(bloom, rank, BLOOM_CHUNK_BYTES);
        chunk.size = 0;
        (void)bloom_read(bloom, run.offset, run.size, &chunk);
        emit_chunk(out, run.offset + chunk.size, buffer_slice(&chunk));
        rank += run.pages;
    }
    buffer_free(&chunk);
}

/* No replica has a filter of Valkey's family, and one made of later items would deny the others. */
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

static void emit_records(const struct bloom *bloom, struct slice records, struct emitter *out)
{
    struct wire in = wire_of(records);
    for (struct bloom_record record; !out->is_lost && bloom_record_next(&in, &record);) {
        if (record.kind == BLOOM_ITEM) {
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

/* Each bit may need a page and the branches above it. */
static uint64_t pages_for(uint64_t items, uint64_t hashes)
{
    return items * hashes * 2 * BITMAP_PAGE_MEMORY;
}

/* What so many items may need in this layer, and in those that follow it when up to `earlier` items
 * come first. */
static uint64_t growth_from(const struct bloom_rules *rules, const struct bloom_layer *last,
                            uint64_t items, uint64_t earlier)
{
    struct bloom_shape shape = last->shape;
    uint64_t lacking = bitmap_memory_max(shape.bytes) - last->bitmap.memory;
    uint64_t left = (rules->options & BLOOM_NONSCALING) != 0 ? 0 : last->items + earlier + items;
    while (left > shape.capacity &&
           lacking < min_u64(pages_for(items, shape.hashes), BLOOM_BYTES_MAX)) {
        left -= shape.capacity;
        if (!bloom_shape_next(rules, &shape, &shape)) {
            break;
        }
        lacking += bitmap_memory_max(shape.bytes);
    }
    return min_u64(lacking, pages_for(items, shape.hashes));
}

static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    struct bloom_request request;
    if (bloom_request_read(call, &request) != NULL) {
        return 0;
    }
    uint64_t items = call->argc - request.first_item;
    uint64_t bytes = 0;
    const struct bloom *bloom = entry != NULL ? bloom_of(kv_entry_large(entry)) : NULL;
    if (bloom != NULL && bloom->count > 0) {
        bytes = growth_from(&bloom->rules, &bloom->layers[bloom->count - 1], items, fresh_bytes);
    } else if (fresh_bytes > 0) { /* an earlier write may make a filter of any shape */
        bytes = min_u64(pages_for(items, USUAL_HASHES), BLOOM_BYTES_MAX);
    }
    /* The key may be gone when the command runs.  A likely new filter counts in full. */
    bool may_be_missing =
        bloom == NULL ||
        (request.first_item > 2 && (fresh_bytes > 0 || kv_entry_expiry(entry) != KV_NO_EXPIRY));
    struct bloom_layer first = { .items = 0 };
    if (may_be_missing && request.may_create &&
        bloom_shape_first(&request.rules, request.capacity, request.rate, &first.shape)) {
        bytes += growth_from(&request.rules, &first, items, 0);
        bytes += bloom == NULL || items == 0 ? bitmap_memory_max(first.shape.bytes) : 0;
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
    .growth = growth,
};
