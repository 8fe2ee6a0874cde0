/*
 * bloom_rdb.c — see bloom_rdb.h.
 */
#include "types/bloom/bloom_rdb.h"

#include "base/wire_reader.h"
#include "rdb/rdb_module.h"
#include "storage/values/bloom.h"

enum {
    VALKEY_BITMAP_FORMAT = 1,
    VALKEY_HEAD_BYTES = 1 + 8 + 4 + BLOOM_SEED_BYTES,
    /* The most bytes that the RDB fields of a filter or of one layer take, not counting the
     * bitmap. */
    FIELDS_BYTES_MAX = 80,
};

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

struct reading {
    struct rdb_reader *reader;
    struct bloom *bloom;
    /* A scratch buffer into which a compressed bitmap is decompressed. */
    struct buffer room;
};

static bool take_u32(struct rdb_reader *reader, uint32_t *out)
{
    uint64_t number = 0;
    bool is_read = rdb_take_unsigned(reader, &number) && number <= UINT32_MAX;
    *out = (uint32_t)number;
    return is_read;
}

static bool put_layer(struct reading *reading, struct bloom_shape *shape, uint64_t items,
                      struct slice bits)
{
    uint64_t offset = bloom_bytes(reading->bloom);
    shape->bytes = bits.size;
    reading->reader->is_too_large |= offset + bits.size > BLOOM_BYTES_MAX;
    return rdb_spend(reading->reader, sparse_array_memory_max(bits.size)) &&
           bloom_add_layer(reading->bloom, shape, items) &&
           bloom_write(reading->bloom, offset, bits, /* is_sparse= */ true);
}

static bool read_redis_layer(struct reading *reading)
{
    struct rdb_reader *reader = reading->reader;
    struct bloom_shape shape;
    struct slice bitmap;
    uint64_t bits = 0, items = 0;
    return rdb_take_unsigned(reader, &shape.capacity) && rdb_take_double(reader, &shape.rate) &&
           rdb_take_unsigned(reader, &shape.hashes) &&
           rdb_take_double(reader, &shape.bits_per_item) && rdb_take_unsigned(reader, &bits) &&
           rdb_take_unsigned(reader, &shape.power) &&
           rdb_take_bytes(reader, &reading->room, &bitmap) && rdb_take_unsigned(reader, &items) &&
           bits == 8 * bitmap.size && put_layer(reading, &shape, items, bitmap);
}

static bool read_redis(struct reading *reading)
{
    struct rdb_reader *reader = reading->reader;
    struct bloom_rules rules = { .tightening = BLOOM_TIGHTENING };
    uint64_t items = 0, count = 0;
    bool is_good = rdb_take_unsigned(reader, &items) && rdb_take_unsigned(reader, &count) &&
                   take_u32(reader, &rules.options) && take_u32(reader, &rules.expansion) &&
                   (rules.options & BLOOM_VALKEY) == 0 && bloom_set_rules(reading->bloom, &rules);
    while (is_good && reading->bloom->count < count) {
        is_good = read_redis_layer(reading);
    }
    return is_good && items == bloom_items(reading->bloom);
}

static bool read_valkey_layer(struct reading *reading, struct bloom_rules *rules, double rate,
                              bool is_last)
{
    struct rdb_reader *reader = reading->reader;
    struct bloom_shape shape = { .rate = rate };
    struct slice bitmap = { 0 };
    uint64_t items = 0;
    bool is_early = reader->rest.size > 0 && reader->rest.data[0] == RDB_TAG_STRING;
    if ((is_early && !rdb_take_bytes(reader, &reading->room, &bitmap)) ||
        !rdb_take_unsigned(reader, &shape.capacity) ||
        (is_last && !rdb_take_unsigned(reader, &items)) ||
        (!is_early && !rdb_take_bytes(reader, &reading->room, &bitmap))) {
        return false;
    }
    struct wire in = wire_of(bitmap);
    uint64_t format = wire_fixed(&in, 1);
    uint64_t size = wire_fixed(&in, 8);
    shape.hashes = wire_fixed(&in, 4);
    struct slice seed = wire_bytes(&in, sizeof(rules->seed));
    if (reading->bloom->count == 0) {
        memcpy(rules->seed, seed.data, seed.size);
    }
    return format == VALKEY_BITMAP_FORMAT && size == in.left.size &&
           slice_equal(seed, slice_make(rules->seed, sizeof(rules->seed))) &&
           bloom_set_rules(reading->bloom, rules) &&
           put_layer(reading, &shape, is_last ? items : shape.capacity, in.left);
}

static bool read_valkey(struct reading *reading)
{
    struct rdb_reader *reader = reading->reader;
    struct bloom_rules rules = { .options = BLOOM_VALKEY | BLOOM_WIDE };
    uint64_t count = 0, is_random = 0;
    double rate = 0;
    bool is_good = rdb_take_unsigned(reader, &count) && take_u32(reader, &rules.expansion) &&
                   rdb_take_double(reader, &rate) && rdb_take_double(reader, &rules.tightening) &&
                   rdb_take_unsigned(reader, &is_random) && is_random <= 1;
    rules.options |= rules.expansion == 0 ? BLOOM_NONSCALING : 0;
    rules.options |= is_random != 0 ? BLOOM_RANDOM_SEED : 0;
    for (uint64_t i = 0; is_good && i < count; i++) {
        is_good = read_valkey_layer(reading, &rules, rate, /* is_last= */ i + 1 == count);
        rate *= rules.tightening;
    }
    return is_good;
}

bool bloom_rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    value->large = items_large_new(KV_BLOOM, value->heap);
    value->is_new = true;
    struct reading reading = { .reader = reader, .bloom = bloom_of(value->large) };
    bool is_good =
        form.module == RDB_MODULE_VALKEY_BLOOM ? read_valkey(&reading) : read_redis(&reading);
    buffer_free(&reading.room);
    return is_good && reading.bloom->count > 0;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

/* Writes the RDB fields that precede a layer's bitmap in Redis's format, and before the first layer
 * also the filter's own fields. */
static void begin_redis_layer(struct buffer *out, const struct bloom *bloom, uint32_t number)
{
    const struct bloom_shape *shape = &bloom_layer(bloom, number)->shape;
    if (number == 0) {
        rdb_put_module(out, RDB_MODULE_REDIS_BLOOM);
        rdb_put_unsigned(out, bloom_items(bloom));
        rdb_put_unsigned(out, bloom->count);
        rdb_put_unsigned(out, bloom->rules.options);
        rdb_put_unsigned(out, bloom->rules.expansion);
    }
    rdb_put_unsigned(out, shape->capacity);
    rdb_put_double(out, shape->rate);
    rdb_put_unsigned(out, shape->hashes);
    rdb_put_double(out, shape->bits_per_item);
    rdb_put_unsigned(out, 8 * shape->bytes);
    rdb_put_unsigned(out, shape->power);
    rdb_put_bytes_head(out, shape->bytes);
}

static void begin_valkey_layer(struct buffer *out, const struct bloom *bloom, uint32_t number)
{
    const struct bloom_rules *rules = &bloom->rules;
    const struct bloom_layer *layer = bloom_layer(bloom, number);
    if (number == 0) {
        rdb_put_module(out, RDB_MODULE_VALKEY_BLOOM);
        rdb_put_unsigned(out, bloom->count);
        rdb_put_unsigned(out, (rules->options & BLOOM_NONSCALING) != 0 ? 0 : rules->expansion);
        rdb_put_double(out, layer->shape.rate);
        rdb_put_double(out, rules->tightening);
        rdb_put_unsigned(out, (rules->options & BLOOM_RANDOM_SEED) != 0);
    }
    rdb_put_unsigned(out, layer->shape.capacity);
    if (number + 1 == bloom->count) {
        rdb_put_unsigned(out, layer->items);
    }
    char head[VALKEY_HEAD_BYTES] = { VALKEY_BITMAP_FORMAT };
    store_u64(head + 1, layer->shape.bytes);
    store_u32(head + 1 + 8, (uint32_t)layer->shape.hashes);
    memcpy(head + 1 + 8 + 4, rules->seed, sizeof(rules->seed));
    rdb_put_bytes_head(out, sizeof(head) + layer->shape.bytes);
    buffer_append(out, head, sizeof(head));
}

/* Writes the next part of the filter.  The cursor is a byte offset into the concatenated bitmaps,
 * and one call never goes past the end of a layer. */
uint64_t bloom_rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                         size_t bytes, const struct rdb_dialect *dialect)
{
    (void)dialect;
    const struct bloom *bloom = bloom_of(value->large);
    uint32_t number = bloom_layer_at(bloom, cursor);
    if (number == bloom->count) {
        return 0;
    }
    bool is_of_valkey = (bloom_rules(bloom)->options & BLOOM_VALKEY) != 0;
    const struct bloom_layer *layer = bloom_layer(bloom, number);
    if (cursor == layer->offset) {
        (is_of_valkey ? begin_valkey_layer : begin_redis_layer)(out, bloom, number);
    }
    cursor += bloom_read(bloom, cursor, bytes > 0 ? bytes : 1, out);
    if (!is_of_valkey && cursor == layer->offset + layer->shape.bytes) {
        rdb_put_unsigned(out, layer->items);
    }
    return cursor < bloom_bytes(bloom) ? cursor : 0;
}

uint64_t bloom_rdb_bytes(const struct items *value)
{
    const struct bloom *bloom = bloom_of(value->large);
    return bloom_bytes(bloom) + (1 + (uint64_t)bloom->count) * FIELDS_BYTES_MAX;
}
