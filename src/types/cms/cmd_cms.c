/*
 * cmd_cms.c — the commands of count-min sketches (CMS.*), with the replies and errors of Redis 8.
 */
#include "base/compare.h"
#include "base/mem.h"
#include "types/cms/cms_dimensions.h"
#include "types/cms/commands.h"
#include "types/common/sketch_commands.h"

static const char missing[] = "CMS: key does not exist";
static const char too_large[] = "CMS: Insufficient memory to create the key: a sketch has at most "
                                "128 MiB of counters, in 16384 rows";

void cms_init_command(struct command_ctx *ctx)
{
    struct call call = { .command = ctx->command, .argc = ctx->argc, .argv = ctx->argv };
    struct cms header;
    const char *error = db_peek_head(ctx, ctx->argv[1]) != NULL
                            ? "CMS: key already exists"
                            : cms_dimensions_read(&call, &header);
    if (error != NULL) {
        reply_error(ctx->reply, error);
        return;
    }
    struct items value;
    (void)sketch_to_replace(ctx, KV_CMS, &value);
    if (sketch_create(ctx, &value, &header, too_large)) {
        reply_ok(ctx->reply);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void cms_info_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_CMS, missing);
    if (sketch != NULL) {
        const struct cms *cms = cms_of(sketch);
        const struct sketch_figure figures[] = { { "width", (int64_t)cms->width },
                                                 { "depth", (int64_t)cms->depth },
                                                 { "count", (int64_t)cms->total } };
        sketch_reply_figures(ctx->reply, figures, ARRAY_COUNT(figures));
    }
}

/* ── items ───────────────────────────────────────────────────────────────────────────────────── */

/* The items are every `stride`-th argument after the key.  Returns false after replying with an
 * error. */
static bool allows_items(struct command_ctx *ctx, const struct sketch *sketch, uint32_t stride)
{
    uint64_t steps = 0;
    for (uint32_t at = 2; at < ctx->argc; at += stride) {
        steps += cms_steps(cms_of(sketch), ctx->argv[at]);
    }
    return sketch_allows_steps(ctx, steps);
}

void cms_query_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_CMS, missing);
    if (sketch != NULL && allows_items(ctx, sketch, /* stride= */ 1)) {
        reply_array(ctx->reply, ctx->argc - 2);
        for (uint32_t at = 2; at < ctx->argc; at++) {
            reply_integer(ctx->reply, cms_estimate(sketch, ctx->argv[at]));
        }
    }
}

static bool increments_check(struct command_ctx *ctx)
{
    for (uint32_t at = 3; at < ctx->argc; at += 2) {
        int64_t increment = 0;
        if (!text_to_i64(ctx->argv[at], &increment)) {
            return args_refuse(ctx, "CMS: Cannot parse number");
        }
        if (increment < 0) {
            return args_refuse(ctx, "CMS: Number cannot be negative");
        }
    }
    return true;
}

/* Counts the item argv[at], and replies with its estimate. */
static void count_item(struct command_ctx *ctx, struct items *value, uint32_t at)
{
    struct sketch *sketch = sketch_of(value->large);
    struct sketch_record record = { CMS_INCREMENT, .text = ctx->argv[at] };
    uint32_t estimate = 0;
    if (!room_for_item(ctx, value)) {
        reply_error(ctx->reply, room_lacking);
        return;
    }
    if (text_to_u64(ctx->argv[at + 1], &record.number) && record.number > 0) {
        estimate = cms_increment(sketch, record.text, record.number);
        sketch_changed(ctx, value, record);
    } else {
        estimate = cms_estimate(sketch, record.text);
    }
    if (estimate == CMS_SATURATED && !sketch_is_repeated(ctx)) {
        reply_error(ctx->reply, "CMS: INCRBY overflow");
    } else {
        reply_integer(ctx->reply, estimate);
    }
}

void cms_incrby_command(struct command_ctx *ctx)
{
    if (ctx->argc % 2 != 0) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    struct items value;
    const struct sketch *sketch = sketch_to_change(ctx, KV_CMS, missing, &value);
    if (sketch == NULL) {
        return;
    }
    if (increments_check(ctx) && allows_items(ctx, sketch, /* stride= */ 2)) {
        reply_array(ctx->reply, (ctx->argc - 2) / 2);
        for (uint32_t at = 2; at < ctx->argc; at += 2) {
            count_item(ctx, &value, at);
        }
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

/* ── CMS.MERGE destination count source ... [WEIGHTS weight ...] ─────────────────────────────── */

enum { FIRST_SOURCE_AT = 3 };

/* Returns the number of sources, or 0 after replying with an error. */
static uint32_t sources_count(struct command_ctx *ctx)
{
    uint32_t weights_at = argument_find(ctx->argc, ctx->argv, FIRST_SOURCE_AT, "weights");
    uint32_t sources = weights_at - FIRST_SOURCE_AT;
    int64_t count = 0;
    const char *error = NULL;
    if (!text_to_i64(ctx->argv[2], &count)) {
        error = "CMS: invalid numkeys";
    } else if (count <= 0) {
        error = "CMS: Number of keys must be positive";
    } else if (weights_at == ctx->argc) {
        error = count == sources ? NULL : "CMS: wrong number of keys";
    } else if (count != sources || count != ctx->argc - weights_at - 1) {
        error = "CMS: wrong number of keys/weights";
    }
    return error == NULL || args_refuse(ctx, error) ? sources : 0;
}

/* Finds the sources and their weights.  Returns false after replying with an error. */
static bool terms_read(struct command_ctx *ctx, const struct cms *shape, uint32_t count,
                       struct cms_term *out)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t weight_at = FIRST_SOURCE_AT + count + 1 + i;
        out[i].weight = 1;
        if (weight_at < ctx->argc && !text_to_i64(ctx->argv[weight_at], &out[i].weight)) {
            return args_refuse(ctx, "CMS: invalid weight value");
        }
        out[i].sketch = sketch_to_read(ctx, ctx->argv[FIRST_SOURCE_AT + i], KV_CMS, missing);
        if (out[i].sketch == NULL) {
            return false;
        }
        const struct cms *source = cms_of(out[i].sketch);
        if (source->width != shape->width || source->depth != shape->depth) {
            return args_refuse(ctx, "CMS: width/depth is not equal");
        }
        bytes += sketch_bytes(out[i].sketch);
        if (bytes > CMS_MERGE_BYTES_MAX) {
            return args_refuse(ctx, "ERR the sources exceed 512 MiB: merge fewer at a time");
        }
    }
    return true;
}

/* The sum is a new value, so that the destination may be a source, and stays as it is after an
 * overflow. */
static void merge(struct command_ctx *ctx, const struct cms *shape, const struct cms_term *terms,
                  uint32_t count)
{
    uint64_t pages = 0;
    for (uint32_t i = 0; i < count; i++) {
        pages += sketch_pages(terms[i].sketch);
    }
    uint64_t bytes = min_u64(pages * SPARSE_PAGE_BYTES, sketch_bytes(terms[0].sketch));
    if (!room_for_result(ctx, sparse_array_memory_max(bytes))) {
        reply_error(ctx->reply, room_lacking);
        return;
    }
    struct items value;
    struct sketch *sum = sketch_to_replace(ctx, KV_CMS, &value);
    value.is_changed = sketch_shape(sum, shape) == SKETCH_FITS && cms_sum(sum, terms, count);
    if (value.is_changed) {
        reply_ok(ctx->reply);
    } else {
        reply_error(ctx->reply, "CMS: MERGE overflow");
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void cms_merge_command(struct command_ctx *ctx)
{
    const struct sketch *destination = sketch_to_read(ctx, ctx->argv[1], KV_CMS, missing);
    uint32_t count = destination != NULL ? sources_count(ctx) : 0;
    if (count == 0) {
        return;
    }
    struct cms shape = *cms_of(destination);
    struct cms_term *terms = mem_alloc(count * sizeof(*terms));
    if (terms_read(ctx, &shape, count, terms)) {
        merge(ctx, &shape, terms, count);
    }
    mem_free(terms);
}
