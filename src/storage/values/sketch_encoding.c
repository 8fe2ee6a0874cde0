/*
 * sketch_encoding.c — see sketch_encoding.h.
 */
#include "storage/values/sketch_encoding.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/mem.h"
#include "storage/values/value_history.h"

bool sketch_record_next(struct wire *in, struct sketch_record *out)
{
    if (in->left.size == 0) {
        return false;
    }
    out->kind = (unsigned)wire_fixed(in, 1);
    out->number = wire_number(in);
    out->text = wire_text(in);
    return !in->has_failed;
}

static void record_begin(struct buffer *out, unsigned kind, uint64_t number, size_t size)
{
    buffer_append_byte(out, (char)kind);
    buffer_append_varint(out, number);
    buffer_append_varint(out, size);
}

static void record_append(struct buffer *out, const void *untyped)
{
    const struct sketch_record *record = untyped;
    record_begin(out, record->kind, record->number, record->text.size);
    buffer_append_slice(out, record->text);
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

void sketch_note(struct sketch *sketch, bool is_over_overlay, const struct sketch_record *record)
{
    sketch_seal(sketch);
    history_note(&sketch->history, sketch->large.heap, is_over_overlay, record_append, record);
}

bool sketch_descends(const struct sketch *from, const struct sketch *to)
{
    return from == to || history_descends(from->history, to->history);
}

bool sketch_diff(const struct items_large *from, const struct items_large *to, size_t size_max,
                 struct items_lent *lent, struct buffer *out)
{
    (void)lent;
    return from == to
               ? out->size <= size_max
               : history_diff(sketch_of(from)->history, sketch_of(to)->history, size_max, out);
}

bool sketch_apply_diff(struct items_large *large, struct slice untrusted)
{
    struct sketch *sketch = sketch_of(large);
    if (sketch->count == 0) {
        return false;
    }
    if (!sketch_is_whole(sketch)) {
        /* The diff is not at fault, and the wrong checksum has been counted. */
        return true;
    }
    struct wire in = wire_of(untrusted);
    bool is_good = true;
    for (struct sketch_record record; is_good && sketch_record_next(&in, &record);) {
        is_good = record.kind >= SKETCH_FIRST_CHANGE &&
                  sketch_kind_of(large->type)->apply(sketch, &record);
        record.kind = is_good ? record.kind : SKETCH_REWRITTEN;
        sketch_note(sketch, /* is_over_overlay= */ false, &record);
    }
    return is_good && !in.has_failed;
}

/* ── pieces ──────────────────────────────────────────────────────────────────────────────────── */

uint64_t sketch_units(const struct items_large *large)
{
    const struct sketch *sketch = sketch_of(large);
    return sketch->count > 0 ? 1 + sketch_pages(sketch) + tree_count(&large->ranked) : 0;
}

uint64_t sketch_data_bytes(const struct items_large *large)
{
    const struct sketch *sketch = sketch_of(large);
    uint64_t bytes = sketch->count > 0 ? sketch_kind_of(large->type)->header_bytes : 0;
    for (uint32_t i = 0; i < sketch->count; i++) {
        const struct sparse_array *array = &sketch->arrays[i];
        bytes += min_u64((uint64_t)array->pages * SPARSE_PAGE_BYTES, array->size);
    }
    return bytes + tree_bytes(&large->ranked);
}

/* Writes one record that begins with the unit `rank`.  A run of pages ends after about `size_max`
 * bytes.  Returns the number of units in the record. */
static uint32_t write_units(const struct sketch *sketch, uint64_t rank, size_t size_max,
                            struct buffer *out)
{
    if (rank-- == 0) {
        size_t size = sketch_kind_of(sketch->large.type)->header_bytes;
        (void)sketch_is_whole(sketch);
        record_append(
            out, &(struct sketch_record){ SKETCH_HEADER, 0, slice_make(sketch->header, size) });
        return 1;
    }
    for (uint64_t i = 0; i < sketch->count; rank -= sketch->arrays[i++].pages) {
        if (rank < sketch->arrays[i].pages) {
            struct sparse_run run = sparse_array_run(&sketch->arrays[i], (uint32_t)rank, size_max);
            record_begin(out, SKETCH_CELLS, i << 32 | run.offset, run.size);
            sparse_array_read(&sketch->arrays[i], run.offset, run.size, out);
            return run.pages;
        }
    }
    struct tree_item row;
    bool is_there = tree_at(&sketch->large.ranked, rank, &row);
    ASSERT(is_there);
    record_append(out, &(struct sketch_record){ SKETCH_TEXT, row.order, row.value });
    return 1;
}

uint32_t sketch_write_piece(const struct items_large *large, uint64_t rank, size_t bytes_target,
                            struct buffer *out)
{
    uint64_t at = rank;
    uint64_t units = sketch_units(large);
    for (size_t begin = out->size;
         at < units && (at == rank || out->size - begin < bytes_target);) {
        at += write_units(sketch_of(large), at, bytes_target - (out->size - begin), out);
    }
    return (uint32_t)(at - rank);
}

/* Copies a record's header to an aligned place.  Returns false if it has the wrong size. */
static bool header_read(const struct sketch_kind *kind, struct slice text, uint64_t *out)
{
    ASSERT(kind->header_bytes <= SKETCH_HEADER_BYTES_MAX);
    if (text.size == kind->header_bytes) {
        memcpy(out, text.data, text.size);
    }
    return text.size == kind->header_bytes;
}

static bool record_is_good(const struct sketch_kind *kind, const struct sketch_record *record)
{
    uint64_t header[SKETCH_HEADER_BYTES_MAX / sizeof(uint64_t)];
    uint64_t memory = 0;
    if (record->kind == SKETCH_HEADER) {
        return header_read(kind, record->text, header) &&
               sketch_judge(kind, header, &memory) == SKETCH_FITS;
    }
    return record->kind == SKETCH_CELLS ||
           (record->kind == SKETCH_TEXT && record->number <= UINT32_MAX &&
            record->text.size <= SKETCH_TEXT_BYTES_MAX);
}

bool sketch_check_piece(enum kv_type type, struct slice piece)
{
    struct wire in = wire_of(piece);
    bool is_good = piece.size > 0;
    for (struct sketch_record record; is_good && sketch_record_next(&in, &record);) {
        is_good = record_is_good(sketch_kind_of(type), &record);
    }
    return is_good && !in.has_failed;
}

/* Adds a part to the sketch, unless it does not fit the earlier ones. */
static void read_part(struct sketch *sketch, const struct sketch_record *record)
{
    uint64_t header[SKETCH_HEADER_BYTES_MAX / sizeof(uint64_t)];
    uint64_t array = record->number >> 32;
    uint32_t offset = (uint32_t)record->number;
    if (record->kind == SKETCH_HEADER && sketch->count == 0) {
        (void)(header_read(sketch_kind_of(sketch->large.type), record->text, header) &&
               sketch_shape(sketch, header) == SKETCH_FITS);
    } else if (record->kind == SKETCH_CELLS && array < sketch->count &&
               offset + record->text.size <= sketch->arrays[array].size) {
        sparse_array_write(sketch->large.heap, &sketch->arrays[array], offset, record->text,
                           /* is_sparse= */ false);
    } else if (record->kind == SKETCH_TEXT && sketch->count > 0) {
        sketch_set_text(sketch, (uint32_t)record->number, record->text);
    }
}

void sketch_read_piece(struct items_large *large, struct slice piece)
{
    struct wire in = wire_of(piece);
    for (struct sketch_record record; sketch_record_next(&in, &record);) {
        read_part(sketch_of(large), &record);
    }
    history_note(&sketch_of(large)->history, large->heap, /* is_over_overlay= */ false,
                 record_append, &(struct sketch_record){ .kind = SKETCH_REWRITTEN });
}

uint64_t sketch_digest(const struct items_large *large, uint64_t salt, uint32_t *cost)
{
    uint64_t units = sketch_units(large);
    if (units == 0) {
        return 0;
    }
    uint64_t first = 1 + salt % ((units - 1) / SKETCH_DIGEST_UNITS + 1) * SKETCH_DIGEST_UNITS;
    uint64_t end = min_u64(first + SKETCH_DIGEST_UNITS, units);
    struct buffer text = { 0 };
    (void)write_units(sketch_of(large), 0, 0, &text);
    for (uint64_t at = first; at < end;) {
        at += write_units(sketch_of(large), at, (end - at) * SPARSE_PAGE_BYTES, &text);
    }
    uint64_t sum = hash_bytes(text.data, text.size, 0);
    *cost += (uint32_t)(text.size >> 10);
    buffer_free(&text);
    return sum;
}

/* ── memory ──────────────────────────────────────────────────────────────────────────────────── */

static size_t list_bytes(const struct sketch *sketch)
{
    return sketch->count * sizeof(sketch->arrays[0]);
}

void sketch_share(struct items_large *blank, const struct items_large *from)
{
    struct sketch *copy = sketch_of(blank), *original = sketch_of(from);
    if (original->count == 0) {
        return;
    }
    copy->history = history_share(&original->history);
    copy->count = original->count;
    copy->seal = original->seal;
    memcpy(copy->header, original->header, sketch_kind_of(from->type)->header_bytes);
    copy->arrays = mem_alloc(list_bytes(copy));
    tree_heap_count(blank->heap, (int64_t)list_bytes(copy));
    for (uint32_t i = 0; i < copy->count; i++) {
        copy->arrays[i] = sparse_array_share(&original->arrays[i]);
    }
}

void sketch_release(struct items_large *large)
{
    struct sketch *sketch = sketch_of(large);
    history_drop(&sketch->history, large->heap);
    for (uint32_t i = 0; i < sketch->count; i++) {
        sparse_array_free(large->heap, &sketch->arrays[i]);
    }
    tree_heap_count(large->heap, -(int64_t)list_bytes(sketch));
    mem_free(sketch->arrays);
}

uint64_t sketch_memory(const struct items_large *large)
{
    const struct sketch *sketch = sketch_of(large);
    uint64_t memory = list_bytes(sketch);
    for (uint32_t i = 0; i < sketch->count; i++) {
        memory += sketch->arrays[i].memory;
    }
    return memory;
}

/* The rank is an array's number times 2^32, plus an offset in it. */
bool sketch_defrag(struct items_large *large, struct mover *mover, uint64_t *rank)
{
    struct sketch *sketch = sketch_of(large);
    bool is_shared = large->shared.refs > 1;
    if (*rank == 0 && sketch->count > 0) {
        sketch->arrays = mover_offer(mover, sketch->arrays, list_bytes(sketch), is_shared);
    }
    for (uint64_t i = *rank >> 32; i < sketch->count; *rank = ++i << 32) {
        struct sparse_array *array = &sketch->arrays[i];
        uint32_t offset = (uint32_t)*rank;
        if (offset < array->size &&
            (offset = sparse_array_defrag(mover, array, offset, is_shared)) < array->size) {
            *rank = i << 32 | offset;
            return false;
        }
    }
    return true;
}
