/*
 * sketch_type_ops.c — see sketch_type_ops.h.
 */
#include "types/common/sketch_type_ops.h"

#include "base/compare.h"
#include "base/memory_checksum.h"
#include "rdb/rdb_dump_payload.h"

/* ── RDB ─────────────────────────────────────────────────────────────────────────────────────── */

struct sketch *sketch_rdb_begin(struct rdb_reader *reader, struct items *value, const void *header)
{
    value->large = items_large_new(value->type, value->heap);
    value->is_new = true;
    enum sketch_verdict verdict = sketch_shape(sketch_of(value->large), header);
    reader->is_too_large |= verdict == SKETCH_TOO_LARGE;
    return verdict == SKETCH_FITS ? sketch_of(value->large) : NULL;
}

bool sketch_rdb_take_array(struct rdb_reader *reader, struct sketch *sketch, uint32_t array)
{
    CLEANUP(buffer_free) struct buffer room = { 0 };
    struct slice cells;
    bool is_good = rdb_take_bytes(reader, &room, &cells) &&
                   cells.size == sketch->arrays[array].size &&
                   rdb_spend(reader, sparse_array_memory_max(cells.size));
    if (is_good) {
        sparse_array_write(sketch->large.heap, &sketch->arrays[array], 0, cells,
                           /* is_sparse= */ true);
    }
    return is_good;
}

static uint64_t plain_bytes(const struct sketch_writer *writer, const struct sketch *sketch)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < sketch->count && i < writer->plain_arrays; i++) {
        bytes += sketch->arrays[i].size;
    }
    return bytes;
}

/* Writes up to `bytes` of the array in which `offset` lies, counted through all arrays.  Returns
 * how many it has written. */
static size_t put_cells(const struct sketch_writer *writer, struct buffer *out,
                        const struct sketch *sketch, uint64_t offset, size_t bytes)
{
    uint32_t number = 0;
    while (offset >= sketch->arrays[number].size) {
        offset -= sketch->arrays[number++].size;
    }
    const struct sparse_array *array = &sketch->arrays[number];
    if (offset == 0) {
        if (writer->put_array_fields != NULL) {
            writer->put_array_fields(out, sketch, number);
        }
        rdb_put_bytes_head(out, array->size);
    }
    size_t size = min_u64(max_u64(bytes, 1), array->size - offset);
    sparse_array_read(array, (uint32_t)offset, size, out);
    return size;
}

/* The cursor counts the bytes of the plain arrays, and beyond them the cursor of put_rest. */
uint64_t sketch_rdb_write(const struct sketch_writer *writer, struct buffer *out,
                          const struct items *value, uint64_t cursor, size_t bytes)
{
    const struct sketch *sketch = sketch_of(value->large);
    if (!sketch_is_whole(sketch)) {
        return 0;
    }
    if (cursor == 0) {
        rdb_put_module(out, writer->module);
        writer->put_fields(out, sketch);
    }
    uint64_t plain = plain_bytes(writer, sketch);
    if (cursor < plain) {
        cursor += put_cells(writer, out, sketch, cursor, bytes);
        return cursor < plain || writer->put_rest != NULL ? cursor : 0;
    }
    cursor = writer->put_rest != NULL ? writer->put_rest(out, sketch, cursor - plain, bytes) : 0;
    return cursor != 0 ? plain + cursor : 0;
}

uint64_t sketch_rdb_bytes(const struct items *value)
{
    const struct sketch *sketch = sketch_of(value->large);
    const struct tree *texts = &value->large->ranked;
    return SKETCH_HEADER_BYTES_MAX + sketch_bytes(sketch) + tree_bytes(texts) +
           (sketch->count + tree_count(texts)) * RDB_UNIT_BYTES_MAX;
}

/* ── as commands ─────────────────────────────────────────────────────────────────────────────── */

static void emit_restore(const struct sketch_writer *writer, const struct items *value,
                         struct emitter *out)
{
    if (!emit_has_room(out, plain_bytes(writer, sketch_of(value->large)))) {
        return;
    }
    CLEANUP(buffer_free) struct buffer payload = { 0 };
    uint64_t cursor = 0;
    (void)buffer_reserve(&payload,
                         plain_bytes(writer, sketch_of(value->large)) + SPARSE_PAGE_BYTES);
    buffer_append_byte(&payload, RDB_FORM_MODULE);
    do {
        cursor = sketch_rdb_write(writer, &payload, value, cursor, SIZE_MAX);
    } while (cursor != 0);
    rdb_put_length(&payload, RDB_TAG_END);
    rdb_payload_end(&payload, 0);
    emit_command(out, "RESTORE");
    emit_number(out, 0);
    emit_word(out, buffer_slice(&payload));
    emit_text(out, "REPLACE");
}

static bool are_all_changes(struct slice records)
{
    struct wire in = wire_of(records);
    bool are_all = true;
    for (struct sketch_record record; are_all && sketch_record_next(&in, &record);) {
        are_all = record.kind >= SKETCH_FIRST_CHANGE;
    }
    return are_all;
}

/* The records may come from many commands, so a batch ends before it is too much work for one. */
static void emit_records(const struct sketch_writer *writer, const struct sketch *sketch,
                         struct slice records, struct emitter *out)
{
    struct wire in = wire_of(records);
    uint64_t sum = 0;
    for (struct sketch_record record; !out->is_lost && sketch_record_next(&in, &record);) {
        uint64_t steps = sketch_kind_of(sketch->large.type)->steps(sketch->header, &record);
        sum += steps;
        if (sum > SKETCH_STEPS_MAX) {
            emit_close(out);
            sum = steps;
        }
        writer->emit_record(&record, out);
    }
}

bool sketch_emit(const struct sketch_writer *writer, const struct items *before,
                 const struct items *after, struct emitter *out)
{
    const struct sketch *sketch = sketch_of(after->large);
    if (!sketch_is_whole(sketch)) {
        out->is_lost = true;
    } else if (before == NULL) {
        if (!writer->emit_new(sketch, out)) {
            emit_restore(writer, after, out);
        }
    } else if (out->is_edit && are_all_changes(change_journal(out->change))) {
        emit_records(writer, sketch, change_journal(out->change), out);
    } else {
        return false;
    }
    return true;
}

/* ── growth ──────────────────────────────────────────────────────────────────────────────────── */

/* The caller only estimates, so a wrong checksum is left for the command itself to count. */
const struct sketch *sketch_of_entry(const struct kv_entry *entry)
{
    const struct sketch *sketch = entry != NULL ? sketch_of(kv_entry_large(entry)) : NULL;
    uint64_t broken = seals_broken;
    bool is_whole = sketch != NULL && sketch_is_whole(sketch);
    seals_broken = broken;
    return is_whole ? sketch : NULL;
}

/* Each new page may also need the branches above it. */
static uint64_t item_memory(enum kv_type type, const void *header)
{
    return sketch_kind_of(type)->item_pages(header) * 2 * SPARSE_PAGE_MEMORY;
}

uint64_t sketch_growth_by_items(const struct sketch *sketch, uint64_t items)
{
    uint64_t lacking = 0;
    for (uint32_t i = 0; sketch != NULL && i < sketch->count; i++) {
        const struct sparse_array *array = &sketch->arrays[i];
        if ((uint64_t)array->pages * SPARSE_PAGE_BYTES < array->size) {
            lacking += sparse_array_memory_max(array->size) - array->memory;
        }
    }
    return lacking == 0 ? 0
                        : min_u64(lacking, items * item_memory(sketch->large.type, sketch->header));
}

uint64_t sketch_growth_of_new(enum kv_type type, const void *header)
{
    uint64_t memory = 0;
    (void)sketch_judge(sketch_kind_of(type), header, &memory);
    return memory;
}

uint64_t sketch_word_growth_of_new(enum kv_type type, const void *header)
{
    return sketch_growth_of_new(type, header) > 0 ? item_memory(type, header) : 0;
}

uint64_t sketch_word_growth_of_value(const struct kv_entry *entry, const struct kv_entry *value)
{
    const struct sketch *old = sketch_of_entry(entry), *sketch = sketch_of_entry(value);
    return sketch == NULL || (old != NULL && sketch_descends(old, sketch))
               ? 0
               : item_memory(sketch->large.type, sketch->header);
}
