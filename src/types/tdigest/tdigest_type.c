/*
 * tdigest_type.c — the type_ops of t-digests.
 *
 *   TDIS-TYPE   compression, min, max; capacity, merged nodes, unmerged nodes, compressions; merged
 *               and unmerged weight; the means of the merged nodes, and then their weights
 *
 * The format has no place for unmerged values, but a standby needs them to compress as its source
 * does.  So they stand among the merged nodes, with a weight from 1 to 2.  Redis cuts that to 1.
 *
 * Redis interpolates between neighbouring nodes, so a value close to a heavy centroid would squeeze
 * half of that centroid's weight into the gap.  Such a value is *moved* to the border between the
 * centroids around it, where it bends nothing.  Its own bits lie in the lowest ones of the node's
 * mean and weight.
 */
#include "base/text.h"
#include "storage/values/tdigest.h"
#include "types/common/module_arguments.h"
#include "types/common/sketch_type_ops.h"
#include "types/tdigest/commands.h"

#include <math.h>

/* The weight of an unmerged value, and the least weight of one that has been moved. */
static const double unmerged_mark = 1 + 0x1p-52, moved_mark = 1.5;

/* The weight of a moved value has its low bits.  The mean has the rest, so the means ascend. */
enum { WEIGHT_BITS = 51, MEAN_MASK = (1 << (64 - WEIGHT_BITS)) - 1 };

/* A double and its tag. */
enum { FIELD_BYTES = 1 + sizeof(double) };

/* The inverse of tdigest_order. */
static double number_at(uint64_t order)
{
    uint64_t bits = order >> 63 != 0 ? order ^ UINT64_C(1) << 63 : ~order;
    double number = 0;
    memcpy(&number, &bits, sizeof(number));
    return number;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static bool is_count(double number)
{
    return number >= 0 && number <= 0x1p63 && number == floor(number);
}

struct nodes {
    struct buffer cells, unmerged;
};

static void nodes_free(struct nodes *nodes)
{
    buffer_free(&nodes->cells);
    buffer_free(&nodes->unmerged);
}

/* Reads `count` nodes, and counts them in the header. */
static bool nodes_read(struct rdb_reader *reader, uint64_t count, struct tdigest *digest,
                       struct nodes *out)
{
    struct rdb_reader means = { 0 };
    if (count > reader->rest.size || !rdb_take(&reader->rest, count * FIELD_BYTES, &means.rest)) {
        return false;
    }
    double last = digest->min;
    for (uint64_t i = 0; i < count; i++) {
        double mean = 0, weight = 0;
        if (!rdb_take_double(&means, &mean) || !rdb_take_double(reader, &weight)) {
            return false;
        }
        if (weight >= moved_mark && weight < 2) {
            mean = number_at(tdigest_order(mean) << WEIGHT_BITS |
                             (tdigest_order(weight) - tdigest_order(moved_mark)));
            weight = unmerged_mark;
        } else if (weight != unmerged_mark && !is_count(weight)) {
            return false;
        }
        if (weight == 0) {
            continue;
        }
        if (!(mean >= last && mean <= digest->max)) {
            return false;
        }
        last = mean;
        if (weight == unmerged_mark) {
            buffer_append(&out->unmerged, &mean, sizeof(mean));
            digest->unmerged += 1;
            continue;
        }
        digest->merged_weight += (uint64_t)weight;
        if (digest->merged_weight > TDIGEST_WEIGHT_MAX) {
            reader->is_too_large = true;
            return false;
        }
        struct tdigest_cell cell = { mean, (double)digest->merged_weight };
        buffer_append(&out->cells, &cell, sizeof(cell));
        digest->centroids += 1;
    }
    return true;
}

static bool store(struct rdb_reader *reader, struct sketch *sketch, uint32_t array,
                  const struct buffer *cells)
{
    bool fits = rdb_spend(reader, sparse_array_memory_max(cells->size));
    if (fits) {
        sparse_array_write(sketch->large.heap, &sketch->arrays[array], 0, buffer_slice(cells),
                           /* is_sparse= */ false);
    }
    return fits;
}

/* Redis saves no node for a digest of one value, which is then known only as its minimum.  If Redis
 * has loaded such a digest, it goes on with a node of weight 0, and with a total that is 1 too
 * high. */
static bool rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    (void)form;
    struct tdigest digest = { 0 };
    double compression = 0, merged_weight = 0, unmerged_weight = 0;
    uint64_t capacity = 0, merged = 0, unmerged = 0;
    if (!rdb_take_double(reader, &compression) || !rdb_take_double(reader, &digest.min) ||
        !rdb_take_double(reader, &digest.max) || !rdb_take_unsigned(reader, &capacity) ||
        !rdb_take_unsigned(reader, &merged) || !rdb_take_unsigned(reader, &unmerged) ||
        !rdb_take_unsigned(reader, &digest.compressions) ||
        !rdb_take_double(reader, &merged_weight) || !rdb_take_double(reader, &unmerged_weight) ||
        !is_count(compression)) {
        return false;
    }
    digest.compression = (uint64_t)compression;
    reader->is_too_large |= digest.compression > TDIGEST_COMPRESSION_MAX;
    CLEANUP(nodes_free) struct nodes nodes = { 0 };
    if (digest.compression > TDIGEST_COMPRESSION_MAX || capacity != tdigest_capacity(&digest) ||
        merged > capacity || !nodes_read(reader, merged, &digest, &nodes)) {
        return false;
    }
    if (merged == 0 && unmerged == 1 && unmerged_weight == 1 && digest.min == digest.max) {
        buffer_append(&nodes.unmerged, &digest.min, sizeof(digest.min));
        digest.unmerged = 1;
    } else if (unmerged != 0 || unmerged_weight != 0) {
        return false;
    }
    double excess = merged_weight + unmerged_weight - (double)tdigest_weight(&digest);
    if (tdigest_weight(&digest) == 0) {
        digest = tdigest_empty(digest.compression);
    }
    struct sketch *sketch = NULL;
    return (excess == 0 || excess == 1) &&
           (sketch = sketch_rdb_begin(reader, value, &digest)) != NULL &&
           store(reader, sketch, TDIGEST_CENTROIDS, &nodes.cells) &&
           store(reader, sketch, TDIGEST_UNMERGED, &nodes.unmerged);
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void put_fields(struct buffer *out, const struct sketch *sketch)
{
    const struct tdigest *digest = tdigest_of(sketch);
    rdb_put_double(out, (double)digest->compression);
    rdb_put_double(out, digest->min);
    rdb_put_double(out, digest->max);
    rdb_put_unsigned(out, tdigest_capacity(digest));
    rdb_put_unsigned(out, digest->centroids + digest->unmerged);
    rdb_put_unsigned(out, 0);
    rdb_put_unsigned(out, digest->compressions);
    rdb_put_double(out, (double)tdigest_weight(digest));
    rdb_put_double(out, 0);
}

/* Returns the node for the unmerged value that the walk has just passed.  All values between two
 * centroids are moved, or none: they stay if they outweigh the halves of those centroids. */
static struct centroid unmerged_node(const struct tdigest_walk *walk, double value)
{
    const struct centroid in_place = { value, unmerged_mark };
    if (walk->centroids == 0 || walk->cell == NULL) {
        return in_place;
    }
    const struct sketch *sketch = walk->sketch;
    struct tdigest_cell left = tdigest_cell_at(sketch, walk->centroids - 1), right = *walk->cell;
    double start = tdigest_weight_before(sketch, walk->centroids - 1);
    double share = (left.end - start) / (right.end - start);
    uint64_t border = tdigest_order(left.mean * (1 - share) + right.mean * share) | MEAN_MASK;
    uint32_t between = tdigest_unmerged_below(sketch, right.mean, /* is_inclusive= */ false) -
                       tdigest_unmerged_below(sketch, left.mean, /* is_inclusive= */ false);
    if (!(number_at(border - MEAN_MASK) > left.mean && number_at(border) < right.mean &&
          2 * between < right.end - start)) {
        return in_place;
    }
    uint64_t high = tdigest_order(value) >> WEIGHT_BITS;
    uint64_t low = tdigest_order(value) - (high << WEIGHT_BITS);
    return (struct centroid){ number_at(border - MEAN_MASK + high),
                              number_at(tdigest_order(moved_mark) + low) };
}

/* The cursor has the walk's centroids in its upper half.  Its lower half is twice the walk's
 * unmerged values, plus 1 once the means are done. */
static uint64_t put_nodes(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                          size_t bytes, bool has_marks)
{
    bool is_at_weights = cursor % 2 != 0;
    struct tdigest_walk walk =
        tdigest_walk_from(sketch, (uint32_t)(cursor >> 32), (uint32_t)cursor / 2);
    for (size_t left = bytes / FIELD_BYTES + 1; left > 0; left--) {
        uint32_t unmerged = walk.unmerged;
        struct centroid node;
        if (!tdigest_walk_next(&walk, &node)) {
            return is_at_weights ? 0 : 1;
        }
        node = walk.unmerged > unmerged ? unmerged_node(&walk, node.mean) : node;
        node.weight = has_marks ? node.weight : floor(node.weight);
        rdb_put_double(out, is_at_weights ? node.weight : node.mean);
    }
    return (uint64_t)walk.centroids << 32 | (2 * walk.unmerged + is_at_weights);
}

static uint64_t put_marked_nodes(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                                 size_t bytes)
{
    return put_nodes(out, sketch, cursor, bytes, /* has_marks= */ true);
}

static uint64_t put_plain_nodes(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                                size_t bytes)
{
    return put_nodes(out, sketch, cursor, bytes, /* has_marks= */ false);
}

static bool emit_new(const struct sketch *sketch, struct emitter *out)
{
    bool is_empty = tdigest_weight(tdigest_of(sketch)) == 0;
    if (is_empty) {
        emit_command(out, "TDIGEST.CREATE");
        emit_text(out, "COMPRESSION");
        emit_number(out, (int64_t)tdigest_of(sketch)->compression);
    }
    return is_empty;
}

static void emit_record(const struct sketch_record *record, struct emitter *out)
{
    if (record->kind == TDIGEST_RESET) {
        emit_command(out, "TDIGEST.RESET");
        return;
    }
    for (size_t at = 0; at < record->text.size && !out->is_lost; at += sizeof(double)) {
        char text[TEXT_DOUBLE_BYTES_MAX];
        double value = 0;
        memcpy(&value, record->text.data + at, sizeof(value));
        (void)emit_batch(out, "TDIGEST.ADD");
        emit_word(out, slice_make(text, text_from_double(value, text)));
    }
}

static const struct sketch_writer writer = {
    .module = RDB_MODULE_TDIGEST,
    .put_fields = put_fields,
    .put_rest = put_marked_nodes,
    .emit_new = emit_new,
    .emit_record = emit_record,
};

/* A comparison leaves out the marks, because a copy in Redis does not keep them. */
static uint64_t rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect)
{
    struct sketch_writer chosen = writer;
    chosen.put_rest = dialect->is_for_comparison ? put_plain_nodes : put_marked_nodes;
    return sketch_rdb_write(&chosen, out, value, cursor, bytes);
}

static uint64_t rdb_bytes(const struct items *value)
{
    const struct tdigest *digest = tdigest_of(sketch_of(value->large));
    return SKETCH_HEADER_BYTES_MAX + (digest->centroids + digest->unmerged) * 2 * FIELD_BYTES;
}

static bool emit(const struct items *before, const struct items *after, struct emitter *out)
{
    return sketch_emit(&writer, before, after, out);
}

/* ── growth ──────────────────────────────────────────────────────────────────────────────────── */

/* A value takes at most a centroid and a place among the unmerged ones.  The size of a merged
 * digest follows from its sources, which are not known here. */
static uint64_t growth(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes)
{
    (void)entry;
    (void)fresh_bytes;
    if (call->command->opcode == OPCODE_tdigest_add) {
        return (call->argc - 2) * (sizeof(struct tdigest_cell) + sizeof(double));
    }
    struct tdigest digest = tdigest_empty(TDIGEST_COMPRESSION_MAX);
    if (call->command->opcode == OPCODE_tdigest_create) {
        int64_t compression = 0;
        if (call->argc != 4 || !argument_within(call->argv[3], 1, INT64_MAX, &compression)) {
            return 0;
        }
        digest.compression = (uint64_t)compression;
    }
    return sketch_growth_of_new(KV_TDIGEST, &digest);
}

const struct type_ops tdigest_type_ops = {
    .rdb_read = rdb_read,
    .rdb_write = rdb_write,
    .rdb_bytes = rdb_bytes,
    .emit = emit,
    .is_emitted_whole = true,
    .growth = growth,
};
