/*
 * cmd_cuckoo.c — the commands of cuckoo filters (CF.*), with the replies and errors of Redis 8.
 */
#include "db/db.h"
#include "types/common/sketch_commands.h"
#include "types/cuckoo/commands.h"
#include "types/cuckoo/cuckoo_request_parser.h"

#include <inttypes.h>

static const char not_found[] = "ERR not found";
static const char exists[] = "ERR item exists";
static const char bad_position[] = "Invalid position";
static const char too_large[] =
    "ERR Insufficient memory to create filter: a filter has at most 512 MiB";

/* Returns false after replying with an error. */
static bool request_read(struct command_ctx *ctx, struct cuckoo_request *out)
{
    struct call call = { .command = ctx->command, .argc = ctx->argc, .argv = ctx->argv };
    const char *error = cuckoo_request_read(&call, out);
    if (error == cuckoo_wrong_arity) {
        command_reply_arity(ctx->reply, ctx->command);
    } else if (error != NULL) {
        reply_error(ctx->reply, error);
    }
    return error == NULL;
}

int cf_prepare(struct command_ctx *ctx)
{
    struct cuckoo_request request;
    return !request_read(ctx, &request);
}

void cf_reserve_command(struct command_ctx *ctx)
{
    struct cuckoo_request request;
    struct items value;
    const struct sketch *sketch = NULL;
    if (!request_read(ctx, &request) ||
        (sketch = sketch_to_change(ctx, KV_CUCKOO, NULL, &value)) == NULL) {
        return;
    }
    if (sketch->count > 0) {
        reply_error(ctx->reply, exists);
    } else if (sketch_create(ctx, &value, &request.header, too_large)) {
        reply_ok(ctx->reply);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

/* ── adding ──────────────────────────────────────────────────────────────────────────────────── */

static enum cuckoo_outcome add_item(struct command_ctx *ctx, struct items *value, struct slice item,
                                    uint64_t *steps)
{
    struct sketch *sketch = sketch_of(value->large);
    uint32_t opcode = ctx->command->opcode;
    unsigned kind = cuckoo_is_closed(sketch) ? CUCKOO_ADD_TO_CLOSED : CUCKOO_ADD;
    enum cuckoo_outcome outcome =
        cuckoo_add(sketch, item, opcode == OPCODE_cf_addnx || opcode == OPCODE_cf_insertnx, steps);
    if (outcome == CUCKOO_ADDED) {
        sketch_changed(ctx, value, (struct sketch_record){ kind, .text = item });
    }
    return outcome;
}

static const char cannot_grow[] = "ERR Insufficient memory: the filter is too large to grow";

static void add_one(struct command_ctx *ctx, struct items *value)
{
    uint64_t steps = 0;
    enum cuckoo_outcome outcome = add_item(ctx, value, ctx->argv[2], &steps);
    if (outcome == CUCKOO_FULL || outcome == CUCKOO_TOO_LARGE) {
        reply_error(ctx->reply, outcome == CUCKOO_FULL ? "Filter is full" : cannot_grow);
    } else {
        reply_boolean(ctx->reply, outcome == CUCKOO_ADDED);
    }
}

/* Replies for one item of CF.INSERT, which has booleans in RESP3, or of CF.INSERTNX. */
static void reply_outcome(struct command_ctx *ctx, enum cuckoo_outcome outcome)
{
    if (ctx->command->opcode == OPCODE_cf_insertnx) {
        reply_integer(ctx->reply, outcome == CUCKOO_FULL ? -1 : outcome == CUCKOO_ADDED);
    } else if (outcome == CUCKOO_ADDED) {
        reply_boolean(ctx->reply, true);
    } else {
        struct reply_shapes shapes = reply_either(ctx->reply);
        if (shapes.has_resp2) {
            reply_integer(ctx->reply, -1);
        }
        if (shapes.has_resp3) {
            reply_boolean(ctx->reply, false);
        }
    }
}

/* An error ends the reply's array early, so the outcomes are collected first. */
static void add_many(struct command_ctx *ctx, struct items *value, uint32_t first)
{
    CLEANUP(buffer_free) struct buffer outcomes = { 0 };
    const char *error = NULL;
    uint64_t steps = 0;
    for (uint32_t at = first; at < ctx->argc && error == NULL; at++) {
        enum cuckoo_outcome outcome = CUCKOO_ADDED;
        if (steps > SKETCH_STEPS_MAX) {
            error = "ERR too many items for this filter in one command: send this item and the "
                    "rest again";
        } else if (!room_for_item(ctx, value)) {
            error = room_lacking;
        } else if ((outcome = add_item(ctx, value, ctx->argv[at], &steps)) == CUCKOO_TOO_LARGE) {
            error = cannot_grow;
        } else {
            buffer_append_byte(&outcomes, (char)outcome);
        }
    }
    reply_array(ctx->reply, (uint32_t)outcomes.size + (error != NULL));
    for (size_t i = 0; i < outcomes.size; i++) {
        reply_outcome(ctx, (enum cuckoo_outcome)outcomes.data[i]);
    }
    if (error != NULL) {
        reply_error(ctx->reply, error);
    }
}

/* Implements CF.ADD, CF.ADDNX, CF.INSERT and CF.INSERTNX.  As in Redis, a command that finds the
 * filter open goes on after it has closed it. */
void cf_add_command(struct command_ctx *ctx)
{
    struct cuckoo_request request;
    if (!request_read(ctx, &request)) {
        return;
    }
    struct items value;
    const struct sketch *sketch =
        sketch_to_change(ctx, KV_CUCKOO, request.may_create ? NULL : not_found, &value);
    if (sketch == NULL) {
        return;
    }
    if (cuckoo_is_closed(sketch)) {
        reply_error(ctx->reply, "Maximum expansions reached");
    } else if (sketch->count > 0 || sketch_create(ctx, &value, &request.header, too_large)) {
        if (request.first_item == 2) {
            add_one(ctx, &value);
        } else {
            add_many(ctx, &value, request.first_item);
        }
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

/* ── asking and deleting: as in Redis, a key of another type counts as missing ───────────────── */

/* Returns the filter at the command's key, or NULL.  A damaged one gives NULL too, because the node
 * withholds a reply that has met a wrong checksum. */
static const struct sketch *filter_to_ask(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_read(ctx, ctx->argv[1]);
    const struct sketch *sketch = entry != NULL && kv_entry_type(entry) == KV_CUCKOO
                                      ? sketch_of(kv_entry_large(entry))
                                      : NULL;
    return sketch != NULL && sketch_is_whole(sketch) ? sketch : NULL;
}

/* Implements CF.EXISTS and CF.MEXISTS. */
void cf_exists_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = filter_to_ask(ctx);
    if (ctx->command->opcode == OPCODE_cf_mexists) {
        uint64_t steps = sketch != NULL ? cuckoo_search_steps(cuckoo_of(sketch)) : 0;
        if (!sketch_allows_steps(ctx, (ctx->argc - 2) * steps)) {
            return;
        }
        reply_array(ctx->reply, ctx->argc - 2);
    }
    for (uint32_t at = 2; at < ctx->argc; at++) {
        reply_boolean(ctx->reply, sketch != NULL && cuckoo_has(sketch, ctx->argv[at]));
    }
}

void cf_count_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = filter_to_ask(ctx);
    reply_integer(ctx->reply, sketch != NULL ? (int64_t)cuckoo_count(sketch, ctx->argv[2]) : 0);
}

/* This is sketch_to_change, but it replies with `missing` for a key of another type too. */
static struct sketch *filter_to_shrink(struct command_ctx *ctx, const char *missing,
                                       struct items *out_value)
{
    const struct kv_entry *entry = db_peek_head(ctx, ctx->argv[1]);
    if (entry != NULL && kv_entry_type(entry) != KV_CUCKOO) {
        reply_error(ctx->reply, missing);
        return NULL;
    }
    return sketch_to_change(ctx, KV_CUCKOO, missing, out_value);
}

void cf_del_command(struct command_ctx *ctx)
{
    struct items value;
    struct sketch *sketch = filter_to_shrink(ctx, "Not found", &value);
    if (sketch == NULL) {
        return;
    }
    bool is_deleted = cuckoo_delete(sketch, ctx->argv[2]);
    if (is_deleted) {
        sketch_changed(ctx, &value, (struct sketch_record){ CUCKOO_DELETE, .text = ctx->argv[2] });
    }
    reply_boolean(ctx->reply, is_deleted);
    db_items_end(ctx, ctx->argv[1], &value);
}

void cf_compact_command(struct command_ctx *ctx)
{
    struct items value;
    struct sketch *sketch = filter_to_shrink(ctx, "Cuckoo filter was not found", &value);
    if (sketch != NULL) {
        cuckoo_compact(sketch);
        sketch_changed(ctx, &value, (struct sketch_record){ .kind = CUCKOO_COMPACT });
        reply_ok(ctx->reply);
        db_items_end(ctx, ctx->argv[1], &value);
    }
}

/* ── figures ─────────────────────────────────────────────────────────────────────────────────── */

void cf_info_command(struct command_ctx *ctx)
{
    /* `Size` reports the memory that Redis would use, so these are the sizes of Redis's structs. */
    enum { REDIS_FILTER_BYTES = 40, REDIS_LAYER_BYTES = 16 };
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_CUCKOO, not_found);
    if (sketch == NULL) {
        return;
    }
    const struct cuckoo *cuckoo = cuckoo_of(sketch);
    uint64_t size = REDIS_FILTER_BYTES + cuckoo->layers * REDIS_LAYER_BYTES + sketch_bytes(sketch);
    const struct sketch_figure figures[] = {
        { "Size", (int64_t)size },
        { "Number of buckets", (int64_t)cuckoo->buckets },
        { "Number of filters", (int64_t)cuckoo->layers },
        { "Number of items inserted", (int64_t)cuckoo->items },
        { "Number of items deleted", (int64_t)cuckoo->deletions },
        { "Bucket size", (int64_t)cuckoo->bucket_cells },
        { "Expansion rate", (int64_t)cuckoo->expansion },
        { "Max iterations", (int64_t)cuckoo->evictions_max },
    };
    sketch_reply_figures(ctx->reply, figures, ARRAY_COUNT(figures));
}

void cf_debug_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_CUCKOO, not_found);
    if (sketch == NULL) {
        return;
    }
    const struct cuckoo *cuckoo = cuckoo_of(sketch);
    CLEANUP(buffer_free) struct buffer line = { 0 };
    buffer_printf(&line,
                  "bktsize:%" PRIu64 " buckets:%" PRIu64 " items:%" PRIu64 " deletes:%" PRIu64
                  " filters:%" PRIu64 " max_iterations:%" PRIu64 " expansion:%" PRIu64,
                  cuckoo->bucket_cells, cuckoo->buckets, cuckoo->items, cuckoo->deletions,
                  cuckoo->layers, cuckoo->evictions_max, cuckoo->expansion);
    reply_bulk(ctx->reply, buffer_slice(&line));
}

/* ── chunks: the iterator of one is 1 more than the offset of its end; the header's is 1 ─────── */

/* As in Redis, a filter without items has no chunks, not even a header. */
void cf_scandump_command(struct command_ctx *ctx)
{
    int64_t iterator = 0;
    if (!argument_within(ctx->argv[2], 0, INT64_MAX, &iterator)) {
        reply_error(ctx->reply, bad_position);
        return;
    }
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_CUCKOO, not_found);
    if (sketch == NULL) {
        return;
    }
    CLEANUP(buffer_free) struct buffer chunk = { 0 };
    if (cuckoo_of(sketch)->items > 0 && iterator == 0) {
        cuckoo_header_write(cuckoo_of(sketch), &chunk);
        iterator = 1;
    } else if (cuckoo_of(sketch)->items > 0) {
        uint64_t offset = (uint64_t)iterator - 1;
        iterator += (int64_t)cuckoo_read(sketch, offset, CUCKOO_CHUNK_BYTES, &chunk);
    }
    reply_array(ctx->reply, 2);
    if (chunk.size > 0) {
        reply_integer(ctx->reply, iterator);
        reply_bulk(ctx->reply, buffer_slice(&chunk));
    } else {
        reply_integer(ctx->reply, 0);
        reply_null(ctx->reply);
    }
}

/* Returns false after replying with an error, as do the two functions that load. */
static bool loadchunk_read(struct command_ctx *ctx, int64_t *out_iterator)
{
    if (!text_to_i64(ctx->argv[2], out_iterator) || *out_iterator == 0) {
        return args_refuse(ctx, bad_position);
    }
    return ctx->argv[3].size <= CUCKOO_CHUNK_BYTES_MAX ||
           args_refuse(ctx, "ERR a chunk has at most 16 MiB");
}

int cf_loadchunk_prepare(struct command_ctx *ctx)
{
    int64_t iterator = 0;
    return !loadchunk_read(ctx, &iterator);
}

static bool load_header(struct command_ctx *ctx, struct items *value)
{
    struct cuckoo header;
    if (sketch_of(value->large)->count > 0) {
        return args_refuse(ctx, exists);
    }
    return cuckoo_header_read(ctx->argv[3], &header)
               ? sketch_create(ctx, value, &header, "Couldn't create filter!")
               : args_refuse(ctx, "Invalid header");
}

static bool load_cells(struct command_ctx *ctx, struct items *value, int64_t iterator)
{
    struct slice chunk = ctx->argv[3];
    uint64_t offset = (uint64_t)iterator - 1 - chunk.size;
    if (iterator <= (int64_t)chunk.size || !cuckoo_write(sketch_of(value->large), offset, chunk)) {
        return args_refuse(ctx, "Couldn't load chunk!");
    }
    sketch_changed(ctx, value, (struct sketch_record){ CUCKOO_CHUNK, offset, chunk });
    return true;
}

void cf_loadchunk_command(struct command_ctx *ctx)
{
    int64_t iterator = 0;
    struct items value;
    if (loadchunk_read(ctx, &iterator) &&
        sketch_to_change(ctx, KV_CUCKOO, iterator == 1 ? NULL : not_found, &value) != NULL) {
        if (iterator == 1 ? load_header(ctx, &value) : load_cells(ctx, &value, iterator)) {
            reply_ok(ctx->reply);
        }
        db_items_end(ctx, ctx->argv[1], &value);
    }
}
