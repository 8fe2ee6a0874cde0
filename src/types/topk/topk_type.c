/*
 * topk_type.c — the type_ops of top-k sketches.
 *
 *   TopK-TYPE   k, width, depth, decay; the buckets by row, as one string; the heap, as one string
 *               of struct rdb_entry; the item of each entry, as a string that ends with a zero
 */
#include "base/compare.h"
#include "base/text.h"
#include "types/common/sketch_type_ops.h"
#include "types/topk/commands.h"
#include "types/topk/topk_dimensions.h"

#include <float.h>

struct rdb_entry {
    uint32_t fingerprint, length;
    /* Redis saves a pointer here, and ignores it when it loads.  Our first entry has DRAWS_MARK,
     * with which no pointer begins, above the sketch's `draws`. */
    uint64_t spare;
    uint32_t count, padding;
};

enum { DRAWS_MARK = 0xdeca };

/* ── reading RDB ─────────────────────────────────────────────────────────────────────────────── */

/* Redis cuts an item at its first zero byte when it saves, so a text may be shorter than its entry
 * says. */
static bool entry_read(struct rdb_reader *reader, struct sketch *sketch, uint32_t position,
                       const struct rdb_entry *saved, struct buffer *room)
{
    struct slice text;
    if (!rdb_take_bytes(reader, room, &text) || text.size == 0 ||
        text.data[text.size - 1] != '\0') {
        return false;
    }
    if (text.size == 1 && (saved->fingerprint | saved->length | saved->count) == 0) {
        return true;
    }
    text.size = min_u64(text.size - 1, saved->length);
    reader->is_too_large |= !sketch_text_fits(sketch, text);
    if (!rdb_spend(reader, RDB_ITEM_BYTES + text.size)) {
        return false;
    }
    sketch_set_text(sketch, position, text);
    topk_entry_put(sketch, position,
                   (struct topk_entry){ saved->fingerprint, saved->count, position,
                                        .span = (uint32_t)text.size + 1 });
    return true;
}

static bool heap_read(struct rdb_reader *reader, struct sketch *sketch)
{
    CLEANUP(buffer_free) struct buffer heap_room = { 0 };
    CLEANUP(buffer_free) struct buffer text_room = { 0 };
    struct topk *topk = topk_of(sketch);
    struct rdb_entry saved;
    struct slice heap;
    bool is_good = rdb_take_bytes(reader, &heap_room, &heap) &&
                   heap.size == topk->k * sizeof(saved) && rdb_spend(reader, heap.size);
    for (uint32_t position = 0; is_good && position < topk->k; position++) {
        memcpy(&saved, heap.data + position * sizeof(saved), sizeof(saved));
        if (position == 0 && saved.spare >> TOPK_DRAWS_BITS == DRAWS_MARK) {
            topk->draws = saved.spare % (UINT64_C(1) << TOPK_DRAWS_BITS);
            sketch_seal(sketch);
        }
        is_good = entry_read(reader, sketch, position, &saved, &text_room);
    }
    return is_good;
}

static bool rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    (void)form;
    struct topk topk = { 0 };
    struct sketch *sketch = NULL;
    return rdb_take_unsigned(reader, &topk.k) && rdb_take_unsigned(reader, &topk.width) &&
           rdb_take_unsigned(reader, &topk.depth) && rdb_take_double(reader, &topk.decay) &&
           (sketch = sketch_rdb_begin(reader, value, &topk)) != NULL &&
           sketch_rdb_take_array(reader, sketch, TOPK_BUCKETS) && heap_read(reader, sketch);
}

/* ── writing RDB and commands ────────────────────────────────────────────────────────────────── */

static void put_fields(struct buffer *out, const struct sketch *sketch)
{
    rdb_put_unsigned(out, topk_of(sketch)->k);
    rdb_put_unsigned(out, topk_of(sketch)->width);
    rdb_put_unsigned(out, topk_of(sketch)->depth);
    rdb_put_double(out, topk_of(sketch)->decay);
}

/* The cursor counts the entries, and then their items.  The empty item gets a second zero, because
 * Redis would take it for an unused entry, and crash when it lists that. */
static uint64_t put_heap(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                         size_t bytes, uint64_t draws)
{
    uint64_t k = topk_of(sketch)->k;
    size_t begin = out->size;
    if (cursor == 0) {
        rdb_put_bytes_head(out, k * sizeof(struct rdb_entry));
    }
    do {
        struct topk_entry entry = topk_entry_at(sketch, (uint32_t)(cursor % k));
        struct slice text = sketch_text(sketch, entry.slot);
        if (cursor < k) {
            struct rdb_entry saved = { entry.fingerprint, (uint32_t)text.size,
                                       .count = entry.count };
            saved.spare =
                cursor == 0 && draws > 0 ? (uint64_t)DRAWS_MARK << TOPK_DRAWS_BITS | draws : 0;
            buffer_append(out, &saved, sizeof(saved));
        } else {
            size_t zeros = entry.span == 1 ? 2 : 1;
            rdb_put_bytes_head(out, text.size + zeros);
            buffer_append_slice(out, text);
            buffer_append(out, "\0", zeros);
        }
    } while (++cursor < 2 * k && out->size - begin < bytes);
    return cursor < 2 * k ? cursor : 0;
}

static uint64_t put_heap_with_draws(struct buffer *out, const struct sketch *sketch,
                                    uint64_t cursor, size_t bytes)
{
    return put_heap(out, sketch, cursor, bytes, topk_of(sketch)->draws);
}

static uint64_t put_heap_alone(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                               size_t bytes)
{
    return put_heap(out, sketch, cursor, bytes, /* draws= */ 0);
}

/* No command can name a subnormal decay. */
static bool emit_new(const struct sketch *sketch, struct emitter *out)
{
    const struct topk *topk = topk_of(sketch);
    bool is_empty = topk->draws == 0 && sketch_pages(sketch) == 0 && topk->decay >= DBL_MIN;
    if (is_empty) {
        char decay[TEXT_DOUBLE_BYTES_MAX];
        emit_command(out, "TOPK.RESERVE");
        emit_number(out, (int64_t)topk->k);
        emit_number(out, (int64_t)topk->width);
        emit_number(out, (int64_t)topk->depth);
        emit_word(out, slice_make(decay, text_from_double(topk->decay, decay)));
    }
    return is_empty;
}

static void emit_record(const struct sketch_record *record, struct emitter *out)
{
    (void)emit_batch(out, record->number == 1 ? "TOPK.ADD" : "TOPK.INCRBY");
    emit_word(out, record->text);
    if (record->number != 1) {
        emit_number(out, (int64_t)record->number);
    }
}

static const struct sketch_writer writer = {
    .module = RDB_MODULE_TOPK,
    .put_fields = put_fields,
    .plain_arrays = 1,
    .put_rest = put_heap_with_draws,
    .emit_new = emit_new,
    .emit_record = emit_record,
};

/* A comparison leaves out the draws, because a copy in Redis does not keep them. */
static uint64_t rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect)
{
    struct sketch_writer chosen = writer;
    chosen.put_rest = dialect->is_for_comparison ? put_heap_alone : put_heap_with_draws;
    return sketch_rdb_write(&chosen, out, value, cursor, bytes);
}

/* An entry takes up to eight bytes more than in memory, if it has no text. */
static uint64_t rdb_bytes(const struct items *value)
{
    return sketch_rdb_bytes(value) + 8 * min_u64(topk_of(sketch_of(value->large))->k, TOPK_K_MAX);
}

static bool emit(const struct items *before, const struct items *after, struct emitter *out)
{
    return sketch_emit(&writer, before, after, out);
}

/* ── growth: the texts are arguments, which count anyway ─────────────────────────────────────── */

/* Returns true if the call may create a sketch, whose header it then stores in `out`. */
static bool creates(const struct call *call, struct topk *out)
{
    return call->command->opcode == OPCODE_topk_reserve && topk_dimensions_read(call, out) == NULL;
}

static uint64_t word_growth_of_call(const struct kv_entry *entry, const struct call *call)
{
    (void)entry;
    struct topk topk;
    return creates(call, &topk) ? sketch_word_growth_of_new(KV_TOPK, &topk) : 0;
}

static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    (void)fresh_bytes;
    struct topk topk;
    return creates(call, &topk) ? sketch_growth_of_new(KV_TOPK, &topk)
                                : sketch_growth_by_items(sketch_of_entry(entry), call->argc - 2);
}

const struct type_ops topk_type_ops = {
    .rdb_read = rdb_read,
    .rdb_write = rdb_write,
    .rdb_bytes = rdb_bytes,
    .emit = emit,
    .is_emitted_whole = true,
    .word_growth_of_value = sketch_word_growth_of_value,
    .word_growth_of_call = word_growth_of_call,
    .growth = growth,
};
