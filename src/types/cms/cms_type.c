/*
 * cms_type.c — the type_ops of count-min sketches.
 *
 *   CMSk-TYPE   width, depth, total; the counters by row, as one string of u32
 */
#include "types/cms/cms_dimensions.h"
#include "types/cms/commands.h"
#include "types/common/sketch_type_ops.h"

static bool rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    (void)form;
    struct cms cms;
    struct sketch *sketch = NULL;
    return rdb_take_unsigned(reader, &cms.width) && rdb_take_unsigned(reader, &cms.depth) &&
           rdb_take_unsigned(reader, &cms.total) &&
           (sketch = sketch_rdb_begin(reader, value, &cms)) != NULL &&
           sketch_rdb_take_array(reader, sketch, 0);
}

static void put_fields(struct buffer *out, const struct sketch *sketch)
{
    rdb_put_unsigned(out, cms_of(sketch)->width);
    rdb_put_unsigned(out, cms_of(sketch)->depth);
    rdb_put_unsigned(out, cms_of(sketch)->total);
}

static bool emit_new(const struct sketch *sketch, struct emitter *out)
{
    const struct cms *cms = cms_of(sketch);
    bool is_empty = cms->total == 0 && sketch_pages(sketch) == 0;
    if (is_empty) {
        emit_command(out, "CMS.INITBYDIM");
        emit_number(out, (int64_t)cms->width);
        emit_number(out, (int64_t)cms->depth);
    }
    return is_empty;
}

static void emit_record(const struct sketch_record *record, struct emitter *out)
{
    (void)emit_batch(out, "CMS.INCRBY");
    emit_word(out, record->text);
    emit_number(out, (int64_t)record->number);
}

static const struct sketch_writer writer = {
    .module = RDB_MODULE_CMS,
    .put_fields = put_fields,
    .plain_arrays = 1,
    .emit_new = emit_new,
    .emit_record = emit_record,
};

static uint64_t rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect)
{
    (void)dialect;
    return sketch_rdb_write(&writer, out, value, cursor, bytes);
}

static bool emit(const struct items *before, const struct items *after, struct emitter *out)
{
    return sketch_emit(&writer, before, after, out);
}

/* ── growth ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if the call may create a sketch, whose header it then stores in `out`. */
static bool creates(const struct call *call, struct cms *out)
{
    uint32_t opcode = call->command->opcode;
    return (opcode == OPCODE_cms_initbydim || opcode == OPCODE_cms_initbyprob) &&
           cms_dimensions_read(call, out) == NULL;
}

static uint64_t word_growth_of_call(const struct kv_entry *entry, const struct call *call)
{
    (void)entry;
    struct cms cms;
    return creates(call, &cms) ? sketch_word_growth_of_new(KV_CMS, &cms) : 0;
}

/* A sketch that a pending write creates needs no thought here: that write has counted all of it,
 * and the two word_growth functions cover its items. */
static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    (void)fresh_bytes;
    struct cms cms;
    if (creates(call, &cms)) {
        return sketch_growth_of_new(KV_CMS, &cms);
    }
    const struct sketch *sketch = sketch_of_entry(entry);
    if (sketch != NULL && call->command->opcode == OPCODE_cms_merge) {
        return sketch_growth_of_new(KV_CMS, sketch->header);
    }
    return sketch_growth_by_items(sketch, (call->argc - 2) / 2);
}

const struct type_ops cms_type_ops = {
    .rdb_read = rdb_read,
    .rdb_write = rdb_write,
    .rdb_bytes = sketch_rdb_bytes,
    .emit = emit,
    .is_emitted_whole = true,
    .word_growth_of_value = sketch_word_growth_of_value,
    .word_growth_of_call = word_growth_of_call,
    .growth = growth,
};
