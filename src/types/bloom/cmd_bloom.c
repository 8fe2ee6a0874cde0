/*
 * cmd_bloom.c — the Bloom filter commands (BF.*), with the replies and errors of Redis 8.
 *
 * Writes are logged as they were sent.  As in Redis, they raise no keyspace event of their own.
 */
#include "base/mem.h"
#include "base/text.h"
#include "command/args.h"
#include "db/request_memory_limit.h"
#include "storage/values/bloom_encoding.h"
#include "types/bloom/bloom_request_parser.h"
#include "types/bloom/commands.h"

#include <inttypes.h>

static const char not_found[] = "ERR not found";
static const char bad_data[] = "ERR received bad data";
static const char no_room[] =
    "OOM the node has no room for a filter of this capacity and error rate";
static const char too_many_steps[] =
    "ERR too many items for this filter in one command: send this item and the rest again";

/* Returns the Bloom filter at the command's key.  Replies with an error and returns NULL if the key
 * is missing or has another type. */
static const struct bloom *filter_to_read(struct command_ctx *ctx)
{
    struct items value;
    if (!db_items(ctx, ctx->argv[1], KV_BLOOM, &value)) {
        return NULL;
    }
    if (items_is_empty(&value)) {
        reply_error(ctx->reply, not_found);
        return NULL;
    }
    return bloom_of(value.large);
}

static struct bloom *blank_filter(struct items *value)
{
    if (value->large == NULL) {
        value->large = items_large_new(KV_BLOOM, value->heap);
        value->is_new = true;
    }
    return bloom_of(value->large);
}

static void note(const struct command_ctx *ctx, struct items *value, struct bloom_record record)
{
    bloom_note(bloom_of(value->large), ctx->effects != NULL, &record);
    value->is_changed = true;
}

static void reply_outcome(struct command_ctx *ctx, const char *error)
{
    if (error == NULL) {
        reply_ok(ctx->reply);
    } else if (error == bloom_wrong_arity) {
        command_reply_arity(ctx->reply, ctx->command);
    } else {
        reply_error(ctx->reply, error);
    }
}

/* ── creating ────────────────────────────────────────────────────────────────────────────────── */

static bool request_read(struct command_ctx *ctx, struct bloom_request *out)
{
    struct call call = { .command = ctx->command, .argc = ctx->argc, .argv = ctx->argv };
    const char *error = bloom_request_read(&call, out);
    if (error != NULL) {
        reply_outcome(ctx, error);
    }
    return error == NULL;
}

int bf_prepare(struct command_ctx *ctx)
{
    struct bloom_request request;
    return !request_read(ctx, &request);
}

/* Creates the filter that the request describes in the empty `value`.  Returns an error message, or
 * NULL on success. */
static const char *create(const struct command_ctx *ctx, const struct bloom_request *request,
                          struct items *value)
{
    struct bloom *bloom = blank_filter(value);
    struct bloom_shape shape;
    if (!request->may_create) {
        return not_found;
    }
    if (bloom_set_rules(bloom, &request->rules) &&
        bloom_shape_first(&request->rules, request->capacity, request->rate, &shape)) {
        if (!room_for_filling(ctx, sparse_array_memory_max(shape.bytes))) {
            return no_room;
        }
        value->is_changed = bloom_add_layer(bloom, &shape, /* items= */ 0);
    }
    return value->is_changed ? NULL
                             : "ERR could not create filter: lower the capacity or raise the error "
                               "rate (a filter has at most 512 MiB)";
}

void bf_reserve_command(struct command_ctx *ctx)
{
    struct bloom_request request;
    struct items value;
    if (request_read(ctx, &request) && db_items_edit(ctx, ctx->argv[1], KV_BLOOM, &value)) {
        reply_outcome(ctx,
                      items_is_empty(&value) ? create(ctx, &request, &value) : "ERR item exists");
        db_items_end(ctx, ctx->argv[1], &value);
    }
}

/* ── items ───────────────────────────────────────────────────────────────────────────────────── */

/* Collects the per-item results of a command before the reply is written.  An error ends the
 * reply's array early, so its length is known only afterwards. */
struct answers {
    uint32_t count;
    const char *error;
    bool *all;
    bool few[64];
};

static void answers_begin(struct answers *answers, uint32_t most)
{
    answers->count = 0;
    answers->error = NULL;
    answers->all =
        most <= ARRAY_COUNT(answers->few) ? answers->few : mem_alloc(most * sizeof(bool));
}

static void answers_end(struct answers *answers, struct reply *reply, bool is_array)
{
    if (is_array) {
        reply_array(reply, answers->count + (answers->error != NULL));
    }
    for (uint32_t i = 0; i < answers->count; i++) {
        reply_boolean(reply, answers->all[i]);
    }
    if (answers->error != NULL) {
        reply_error(reply, answers->error);
    }
    if (answers->all != answers->few) {
        mem_free(answers->all);
    }
}

/* Adds the arguments from `first` on to the filter, and records each result.  Returns the error
 * that stopped it early, or NULL. */
static const char *add_items(struct command_ctx *ctx, struct items *value, uint32_t first,
                             struct answers *answers)
{
    struct bloom *bloom = bloom_of(value->large);
    uint64_t steps = 0;
    for (uint32_t at = first; at < ctx->argc; at++) {
        if (steps > BLOOM_STEPS_MAX || !room_for_item(ctx, value)) {
            return steps > BLOOM_STEPS_MAX ? too_many_steps : room_lacking;
        }
        enum bloom_outcome outcome = bloom_add(bloom, ctx->argv[at], &steps);
        if (outcome == BLOOM_FULL) {
            return (bloom->rules.options & BLOOM_NONSCALING) != 0
                       ? "ERR non scaling filter is full"
                       : "ERR problem inserting into filter: it is full, and too large to grow";
        }
        if (outcome == BLOOM_ADDED) {
            note(ctx, value, (struct bloom_record){ BLOOM_ITEM, .text = ctx->argv[at] });
        }
        answers->all[answers->count++] = outcome == BLOOM_ADDED;
    }
    return NULL;
}

void bf_add_command(struct command_ctx *ctx)
{
    struct bloom_request request;
    struct items value;
    if (!request_read(ctx, &request) || !db_items_edit(ctx, ctx->argv[1], KV_BLOOM, &value)) {
        return;
    }
    const char *error = items_is_empty(&value) ? create(ctx, &request, &value) : NULL;
    if (error != NULL) {
        reply_error(ctx->reply, error);
    } else {
        struct answers answers;
        answers_begin(&answers, ctx->argc);
        answers.error = add_items(ctx, &value, request.first_item, &answers);
        answers_end(&answers, ctx->reply, ctx->command->opcode != OPCODE_bf_add);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

/* Implements BF.EXISTS and BF.MEXISTS.  As in Redis, a key of another type is treated as an empty
 * filter. */
void bf_exists_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_read(ctx, ctx->argv[1]);
    bool is_filter = entry != NULL && kv_entry_type(entry) == KV_BLOOM;
    const struct bloom *bloom = is_filter ? bloom_of(kv_entry_large(entry)) : NULL;
    struct answers answers;
    uint64_t steps = 0;
    answers_begin(&answers, ctx->argc);
    for (uint32_t at = 2; at < ctx->argc && steps <= BLOOM_STEPS_MAX; at++) {
        answers.all[answers.count++] =
            bloom != NULL && bloom->count > 0 && bloom_has(bloom, ctx->argv[at], &steps);
    }
    answers.error = answers.count < ctx->argc - 2 ? too_many_steps : NULL;
    answers_end(&answers, ctx->reply, ctx->command->opcode != OPCODE_bf_exists);
}

/* ── figures ─────────────────────────────────────────────────────────────────────────────────── */

void bf_card_command(struct command_ctx *ctx)
{
    struct items value;
    if (db_items(ctx, ctx->argv[1], KV_BLOOM, &value)) {
        reply_integer(ctx->reply,
                      items_is_empty(&value) ? 0 : (int64_t)bloom_items(bloom_of(value.large)));
    }
}

struct figure {
    const char *option, *name;
    /* The number that BF.INFO reports.  A negative value is reported as null. */
    int64_t value;
};

static void reply_figure(struct reply *reply, const struct figure *figure)
{
    if (figure->value < 0) {
        reply_null(reply);
    } else {
        reply_integer(reply, figure->value);
    }
}

static void reply_figures(struct reply *reply, const struct figure *figures, uint32_t count)
{
    reply_map(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_status(reply, figures[i].name);
        reply_figure(reply, &figures[i]);
    }
}

static void reply_one_figure(struct reply *reply, const struct figure *figure)
{
    struct reply_shapes shapes = reply_either(reply);
    if (shapes.has_resp2) {
        reply_array(reply, 1);
        reply_figure(reply, figure);
    }
    if (shapes.has_resp3) {
        reply_figures(reply, figure, 1);
    }
}

static void reply_info(struct command_ctx *ctx, const struct bloom *bloom)
{
    /* BF.INFO's `Size` reports the memory that Redis would use, so these are the sizes of Redis's
     * structs. */
    enum { REDIS_FILTER_BYTES = 32, REDIS_LAYER_BYTES = 64 };
    const struct bloom_rules *rules = bloom_rules(bloom);
    uint64_t capacity = 0;
    for (uint32_t i = 0; i < bloom->count; i++) {
        capacity += bloom_layer(bloom, i)->shape.capacity;
    }
    const struct figure figures[] = {
        { "capacity", "Capacity", (int64_t)capacity },
        { "size", "Size",
          REDIS_FILTER_BYTES + (int64_t)bloom->count * REDIS_LAYER_BYTES + bloom_bytes(bloom) },
        { "filters", "Number of filters", bloom->count },
        { "items", "Number of items inserted", (int64_t)bloom_items(bloom) },
        { "expansion", "Expansion rate",
          (rules->options & BLOOM_NONSCALING) != 0 ? -1 : (int64_t)rules->expansion },
    };
    if (ctx->argc == 2) {
        reply_figures(ctx->reply, figures, ARRAY_COUNT(figures));
        return;
    }
    for (size_t i = 0; i < ARRAY_COUNT(figures); i++) {
        if (args_is(ctx, 2, figures[i].option)) {
            reply_one_figure(ctx->reply, &figures[i]);
            return;
        }
    }
    reply_error(ctx->reply, "Invalid information value");
}

void bf_info_command(struct command_ctx *ctx)
{
    if (ctx->argc > 3) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    const struct bloom *bloom = filter_to_read(ctx);
    if (bloom != NULL) {
        reply_info(ctx, bloom);
    }
}

void bf_debug_command(struct command_ctx *ctx)
{
    const struct bloom *bloom = filter_to_read(ctx);
    if (bloom == NULL) {
        return;
    }
    struct buffer line = { 0 };
    reply_array(ctx->reply, 1 + bloom->count);
    buffer_printf(&line, "size:%" PRIu64, bloom_items(bloom));
    reply_bulk(ctx->reply, buffer_slice(&line));
    for (uint32_t i = 0; i < bloom->count; i++) {
        const struct bloom_layer *layer = bloom_layer(bloom, i);
        const struct bloom_shape *shape = &layer->shape;
        line.size = 0;
        buffer_printf(&line,
                      "bytes:%" PRIu64 " bits:%" PRIu64 " hashes:%" PRIu64
                      " hashwidth:64 capacity:%" PRIu64 " size:%" PRIu64 " ratio:%g",
                      shape->bytes, 8 * shape->bytes, shape->hashes, shape->capacity, layer->items,
                      shape->rate);
        reply_bulk(ctx->reply, buffer_slice(&line));
    }
    buffer_free(&line);
}

/* ── chunks: the iterator of one is 1 more than the offset of its end ────────────────────────── */

void bf_scandump_command(struct command_ctx *ctx)
{
    const struct bloom *bloom = filter_to_read(ctx);
    int64_t iterator = 0;
    if (bloom == NULL) {
        return;
    }
    if (!text_to_i64(ctx->argv[2], &iterator)) {
        reply_error(ctx->reply, "Second argument must be numeric");
        return;
    }
    struct buffer chunk = { 0 };
    if (iterator == 0) {
        bloom_header_write(bloom, &chunk);
        iterator = 1;
    } else {
        size_t size = bloom_read(bloom, (uint64_t)iterator - 1, BLOOM_CHUNK_BYTES, &chunk);
        iterator = size > 0 ? iterator + (int64_t)size : 0;
    }
    reply_array(ctx->reply, 2);
    reply_integer(ctx->reply, iterator);
    reply_bulk(ctx->reply, iterator > 0 ? buffer_slice(&chunk) : slice_from(""));
    buffer_free(&chunk);
}

static bool loadchunk_read(struct command_ctx *ctx, int64_t *out_iterator)
{
    const char *error = !text_to_i64(ctx->argv[2], out_iterator)
                            ? "ERR Second argument must be numeric"
                        : ctx->argv[3].size > BLOOM_CHUNK_BYTES_MAX
                            ? "ERR invalid chunk - it exceeds maximum allowed size (16 MiB)"
                            : NULL;
    if (error != NULL) {
        reply_error(ctx->reply, error);
    }
    return error == NULL;
}

int bf_loadchunk_prepare(struct command_ctx *ctx)
{
    int64_t iterator = 0;
    return !loadchunk_read(ctx, &iterator);
}

/* Creates a filter from the header chunk of BF.LOADCHUNK.  Returns an error message, or NULL on
 * success. */
static const char *load_header(const struct command_ctx *ctx, struct items *value,
                               struct slice header)
{
    struct bloom *bloom = blank_filter(value);
    if (!bloom_header_read(bloom, header)) {
        return bad_data;
    }
    if (!room_for_filling(ctx, sparse_array_memory_max(bloom_bytes(bloom))) &&
        !room_is_owed(ctx, ctx->argv[1])) {
        bloom_clear(bloom);
        return no_room;
    }
    value->is_changed = true;
    return NULL;
}

static const char *load(struct command_ctx *ctx, struct items *value, int64_t iterator,
                        struct slice chunk)
{
    if (items_is_empty(value)) {
        return iterator == 1 ? load_header(ctx, value, chunk) : not_found;
    }
    if (iterator <= 0 || (uint64_t)iterator < chunk.size) {
        return bad_data;
    }
    struct bloom *bloom = bloom_of(value->large);
    uint64_t offset = (uint64_t)iterator - 1 - chunk.size;
    if (offset >= bloom_bytes(bloom)) {
        return "ERR invalid offset - no link found";
    }
    if (!bloom_write(bloom, offset, chunk, /* is_sparse= */ true)) {
        return "ERR invalid chunk - Too big for current filter";
    }
    note(ctx, value, (struct bloom_record){ BLOOM_BYTES, offset, chunk });
    return NULL;
}

void bf_loadchunk_command(struct command_ctx *ctx)
{
    int64_t iterator = 0;
    struct items value;
    if (loadchunk_read(ctx, &iterator) && db_items_edit(ctx, ctx->argv[1], KV_BLOOM, &value)) {
        reply_outcome(ctx, load(ctx, &value, iterator, ctx->argv[3]));
        db_items_end(ctx, ctx->argv[1], &value);
    }
}
