/*
 * cmd_tdigest.c — the commands of t-digests (TDIGEST.*), with the replies and errors of Redis 8.
 */
#include "base/compare.h"
#include "base/mem.h"
#include "storage/values/tdigest_estimates.h"
#include "types/common/sketch_commands.h"
#include "types/tdigest/commands.h"

#include <math.h>

#define ERROR(TEXT) "ERR T-Digest: " TEXT

enum { DEFAULT_COMPRESSION = 100, FEW_NUMBERS = 16 };

static const char missing[] = ERROR("key does not exist");
static const char overflow[] = ERROR("overflow detected");
static const char wrong_keyword[] = ERROR("wrong keyword");

static bool refuse_arity(struct command_ctx *ctx)
{
    command_reply_arity(ctx->reply, ctx->command);
    return false;
}

static bool compression_read(struct command_ctx *ctx, uint32_t at, uint64_t *out)
{
    int64_t number = 0;
    if (!text_to_i64(ctx->argv[at], &number)) {
        return args_refuse(ctx, ERROR("error parsing compression parameter"));
    }
    *out = (uint64_t)number;
    return number > 0 ||
           args_refuse(ctx, ERROR("compression parameter needs to be a positive integer"));
}

/* ── the numbers after the key ───────────────────────────────────────────────────────────────── */

struct numbers {
    /* This points to `few`, or to memory that the struct owns. */
    double *all;
    uint32_t count;
    double few[FEW_NUMBERS];
};

/* Reads one argument.  Returns NULL, or the error. */
typedef const char *number_read_fn(struct slice text, double *out);

static void numbers_free(struct numbers *numbers)
{
    if (numbers->all != numbers->few) {
        mem_free(numbers->all);
    }
}

/* Returns false after replying with an error. */
static bool numbers_read(struct command_ctx *ctx, number_read_fn *read, struct numbers *out)
{
    out->count = ctx->argc - 2;
    out->all = out->count <= FEW_NUMBERS ? out->few : mem_alloc(out->count * sizeof(double));
    for (uint32_t i = 0; i < out->count; i++) {
        const char *error = read(ctx->argv[2 + i], &out->all[i]);
        if (error != NULL) {
            return args_refuse(ctx, error);
        }
    }
    return true;
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

void tdigest_create_command(struct command_ctx *ctx)
{
    if (ctx->argc != 2 && ctx->argc != 4) {
        (void)refuse_arity(ctx);
        return;
    }
    struct items value;
    const struct sketch *sketch = sketch_to_change(ctx, KV_TDIGEST, NULL, &value);
    if (sketch == NULL) {
        return;
    }
    struct tdigest digest = tdigest_empty(DEFAULT_COMPRESSION);
    if (sketch->count > 0) {
        reply_error(ctx->reply, ERROR("key already exists"));
    } else if (ctx->argc == 4 && argument_find(ctx->argc, ctx->argv, 2, "compression") == 4) {
        reply_error(ctx->reply, wrong_keyword);
    } else if ((ctx->argc == 2 || compression_read(ctx, 3, &digest.compression)) &&
               sketch_create(ctx, &value, &digest,
                             ERROR("allocation failed: the compression is at most 100000"))) {
        reply_ok(ctx->reply);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void tdigest_reset_command(struct command_ctx *ctx)
{
    struct items value;
    struct sketch *sketch = sketch_to_change(ctx, KV_TDIGEST, missing, &value);
    if (sketch != NULL) {
        tdigest_reset(sketch);
        sketch_changed(ctx, &value, (struct sketch_record){ TDIGEST_RESET, 0, slice_from("") });
        reply_ok(ctx->reply);
        db_items_end(ctx, ctx->argv[1], &value);
    }
}

static const char *observation_read(struct slice text, double *out)
{
    if (!text_to_double(text, out)) {
        return ERROR("error parsing val parameter");
    }
    *out = *out == 0 ? 0 : *out;
    return isfinite(*out) ? NULL : ERROR("val parameter needs to be a finite number");
}

void tdigest_add_command(struct command_ctx *ctx)
{
    struct items value;
    struct sketch *sketch = sketch_to_change(ctx, KV_TDIGEST, missing, &value);
    if (sketch == NULL) {
        return;
    }
    const struct tdigest *digest = tdigest_of(sketch);
    CLEANUP(numbers_free) struct numbers numbers = { 0 };
    if (sketch_allows_steps(ctx, tdigest_add_steps(digest, ctx->argc - 2)) &&
        numbers_read(ctx, observation_read, &numbers) &&
        (numbers.count <= TDIGEST_WEIGHT_MAX - tdigest_weight(digest) ||
         args_refuse(ctx, overflow))) {
        struct slice values = slice_make(numbers.all, numbers.count * sizeof(double));
        tdigest_add(sketch, values);
        sketch_changed(ctx, &value, (struct sketch_record){ TDIGEST_ADD, .text = values });
        reply_ok(ctx->reply);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

/* ── TDIGEST.MERGE destination count source ... [COMPRESSION compression] [OVERRIDE] ─────────── */

enum { FIRST_SOURCE_AT = 3 };

struct merge {
    /* The index of the argument after the sources. */
    uint32_t options_at;
    bool overrides;
    /* This is 0 if the sources decide. */
    uint64_t compression;
    /* The header of the result so far, with the largest compression of its sources. */
    struct tdigest sum;
    struct buffer centroids;
};

static void merge_free(struct merge *merge)
{
    buffer_free(&merge->centroids);
}

/* As in Redis, unknown words are passed over if there is a known one. */
static bool merge_read(struct command_ctx *ctx, struct merge *out)
{
    int64_t count = 0;
    if (!text_to_i64(ctx->argv[2], &count)) {
        return args_refuse(ctx, ERROR("error parsing numkeys"));
    }
    if (count <= 0) {
        return args_refuse(ctx, ERROR("numkeys needs to be a positive integer"));
    }
    if (count > ctx->argc - FIRST_SOURCE_AT) {
        return refuse_arity(ctx);
    }
    out->options_at = FIRST_SOURCE_AT + (uint32_t)count;
    out->overrides = argument_find(ctx->argc, ctx->argv, out->options_at, "override") < ctx->argc;
    uint32_t at = argument_find(ctx->argc, ctx->argv, out->options_at, "compression");
    if (at < ctx->argc) {
        return at + 1 < ctx->argc ? compression_read(ctx, at + 1, &out->compression)
                                  : refuse_arity(ctx);
    }
    return out->overrides || out->options_at == ctx->argc || args_refuse(ctx, wrong_keyword);
}

/* Gathers the digest at a key.  Returns false after replying with an error. */
static bool merge_take(struct command_ctx *ctx, struct slice key, struct merge *merge)
{
    const struct sketch *sketch = sketch_to_read(ctx, key, KV_TDIGEST, missing);
    if (sketch == NULL) {
        return false;
    }
    const struct tdigest *source = tdigest_of(sketch);
    struct tdigest *sum = &merge->sum;
    if (merge->centroids.size / sizeof(struct centroid) + source->centroids + source->unmerged >
        TDIGEST_MERGE_NODES_MAX) {
        return args_refuse(ctx, ERROR("the sources exceed 1048576 nodes: merge fewer at a time"));
    }
    sum->compression = max_u64(sum->compression, source->compression);
    sum->merged_weight += tdigest_weight(source);
    sum->min = source->min < sum->min ? source->min : sum->min;
    sum->max = source->max > sum->max ? source->max : sum->max;
    struct tdigest_walk walk = tdigest_walk_from(sketch, 0, 0);
    for (struct centroid next; tdigest_walk_next(&walk, &next);) {
        buffer_append(&merge->centroids, &next, sizeof(next));
    }
    return sum->merged_weight <= TDIGEST_WEIGHT_MAX || args_refuse(ctx, overflow);
}

static void merge_store(struct command_ctx *ctx, struct merge *merge)
{
    struct tdigest empty =
        tdigest_empty(merge->compression > 0 ? merge->compression : merge->sum.compression);
    size_t count = merge->centroids.size / sizeof(struct centroid);
    struct items value;
    struct sketch *sketch = sketch_to_replace(ctx, KV_TDIGEST, &value);
    /* Redis drops the expiry, and the commands in its AOF rely on that. */
    value.expire_ms = KV_NO_EXPIRY;
    if (sketch_create(ctx, &value, &empty,
                      ERROR("allocation of destination digest failed: the compression is at most "
                            "100000"))) {
        merge->sum.compression = empty.compression;
        *tdigest_of(sketch) = merge->sum;
        tdigest_fill(sketch, (void *)merge->centroids.data, count);
        value.is_changed = room_for_result(ctx, sketch_memory(value.large));
        if (value.is_changed) {
            reply_ok(ctx->reply);
        } else {
            reply_error(ctx->reply, room_lacking);
        }
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void tdigest_merge_command(struct command_ctx *ctx)
{
    CLEANUP(merge_free) struct merge merge = { .sum = tdigest_empty(0) };
    struct items old;
    if (!db_items(ctx, ctx->argv[1], KV_TDIGEST, &old) || !merge_read(ctx, &merge)) {
        return;
    }
    if (old.large != NULL && !merge.overrides) {
        if (!merge_take(ctx, ctx->argv[1], &merge)) {
            return;
        }
        merge.compression = merge.compression > 0 ? merge.compression : merge.sum.compression;
    }
    for (uint32_t at = FIRST_SOURCE_AT; at < merge.options_at; at++) {
        if (!merge_take(ctx, ctx->argv[at], &merge)) {
            return;
        }
    }
    merge_store(ctx, &merge);
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

static bool is_empty(const struct sketch *sketch)
{
    return tdigest_weight(tdigest_of(sketch)) == 0;
}

void tdigest_info_command(struct command_ctx *ctx)
{
    /* What Redis allocates for a digest, and for each node of its capacity. */
    enum { REDIS_HEADER_BYTES = 80, REDIS_NODE_BYTES = 16 };
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TDIGEST, missing);
    if (sketch == NULL) {
        return;
    }
    const struct tdigest *digest = tdigest_of(sketch);
    int64_t capacity = (int64_t)tdigest_capacity(digest);
    const struct sketch_figure figures[] = {
        { "Compression", (int64_t)digest->compression },
        { "Capacity", capacity },
        { "Merged nodes", (int64_t)digest->centroids },
        { "Unmerged nodes", (int64_t)digest->unmerged },
        { "Merged weight", (int64_t)digest->merged_weight },
        { "Unmerged weight", (int64_t)digest->unmerged },
        { "Observations", (int64_t)tdigest_weight(digest) },
        { "Total compressions", (int64_t)digest->compressions },
        { "Memory usage", REDIS_HEADER_BYTES + capacity * REDIS_NODE_BYTES },
    };
    sketch_reply_figures(ctx->reply, figures, ARRAY_COUNT(figures));
}

void tdigest_extreme_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TDIGEST, missing);
    if (sketch != NULL) {
        bool is_min = ctx->command->opcode == OPCODE_tdigest_min;
        double extreme = is_min ? tdigest_of(sketch)->min : tdigest_of(sketch)->max;
        reply_double(ctx->reply, is_empty(sketch) ? (double)NAN : extreme);
    }
}

void tdigest_trimmed_mean_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TDIGEST, missing);
    if (sketch == NULL) {
        return;
    }
    double low = 0, high = 0;
    if (!text_to_double(ctx->argv[2], &low)) {
        reply_error(ctx->reply, ERROR("error parsing low_cut_percentile"));
    } else if (!text_to_double(ctx->argv[3], &high)) {
        reply_error(ctx->reply, ERROR("error parsing high_cut_percentile"));
    } else if (low < 0 || low > 1 || high < 0 || high > 1) {
        reply_error(ctx->reply,
                    ERROR("low_cut_percentile and high_cut_percentile should be in [0,1]"));
    } else if (low >= high) {
        reply_error(ctx->reply,
                    ERROR("low_cut_percentile should be lower than high_cut_percentile"));
    } else {
        reply_double(ctx->reply,
                     is_empty(sketch) ? (double)NAN : tdigest_trimmed_mean(sketch, low, high));
    }
}

typedef void answer_fn(struct command_ctx *ctx, const struct sketch *sketch, double number);

/* Replies with an array that has an answer for each argument after the key. */
static void answer_each(struct command_ctx *ctx, number_read_fn *read, answer_fn *answer)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TDIGEST, missing);
    CLEANUP(numbers_free) struct numbers numbers = { 0 };
    if (sketch != NULL &&
        sketch_allows_steps(ctx, (uint64_t)(ctx->argc - 2) * TDIGEST_ESTIMATE_STEPS) &&
        numbers_read(ctx, read, &numbers)) {
        reply_array(ctx->reply, numbers.count);
        for (uint32_t i = 0; i < numbers.count; i++) {
            answer(ctx, sketch, numbers.all[i]);
        }
    }
}

static const char *quantile_read(struct slice text, double *out)
{
    return !text_to_double(text, out) ? ERROR("error parsing quantile")
           : *out < 0 || *out > 1     ? ERROR("quantile should be in [0,1]")
                                      : NULL;
}

static void quantile_answer(struct command_ctx *ctx, const struct sketch *sketch, double quantile)
{
    reply_double(ctx->reply, is_empty(sketch) ? (double)NAN : tdigest_value_at(sketch, quantile));
}

void tdigest_quantile_command(struct command_ctx *ctx)
{
    answer_each(ctx, quantile_read, quantile_answer);
}

static const char *cdf_read(struct slice text, double *out)
{
    return text_to_double(text, out) ? NULL : ERROR("error parsing cdf");
}

static void cdf_answer(struct command_ctx *ctx, const struct sketch *sketch, double value)
{
    reply_double(ctx->reply, is_empty(sketch) ? (double)NAN : tdigest_fraction(sketch, value));
}

void tdigest_cdf_command(struct command_ctx *ctx)
{
    answer_each(ctx, cdf_read, cdf_answer);
}

static const char *rank_read(struct slice text, double *out)
{
    return text_to_double(text, out) ? NULL : ERROR("error parsing value");
}

/* A half is rounded towards the end from which the rank is counted. */
static void rank_answer(struct command_ctx *ctx, const struct sketch *sketch, double value)
{
    const struct tdigest *digest = tdigest_of(sketch);
    bool is_reverse = ctx->command->opcode == OPCODE_tdigest_revrank;
    int64_t total = (int64_t)tdigest_weight(digest);
    if (total == 0) {
        reply_integer(ctx->reply, -2);
    } else if (value < digest->min || value > digest->max) {
        reply_integer(ctx->reply, (value < digest->min) == is_reverse ? total : -1);
    } else {
        double rank = tdigest_fraction(sketch, value) * (double)total;
        int64_t whole = (int64_t)rank;
        double rest = rank - (double)whole;
        reply_integer(ctx->reply,
                      is_reverse ? total - whole - (rest >= 0.5) : whole + (rest > 0.5));
    }
}

void tdigest_rank_command(struct command_ctx *ctx)
{
    answer_each(ctx, rank_read, rank_answer);
}

static const char *byrank_read(struct slice text, double *out)
{
    int64_t rank = 0;
    if (!text_to_i64(text, &rank)) {
        return ERROR("error parsing rank");
    }
    *out = (double)rank;
    return rank >= 0 ? NULL : ERROR("rank needs to be non negative");
}

/* The detour through a fraction keeps Redis's roundings. */
static void byrank_answer(struct command_ctx *ctx, const struct sketch *sketch, double rank)
{
    const struct tdigest *digest = tdigest_of(sketch);
    bool is_reverse = ctx->command->opcode == OPCODE_tdigest_byrevrank;
    double total = (double)tdigest_weight(digest);
    if (total == 0) {
        reply_double(ctx->reply, (double)NAN);
    } else if (rank >= total) {
        reply_double(ctx->reply, is_reverse ? -HUGE_VAL : HUGE_VAL);
    } else if (rank == 0) {
        reply_double(ctx->reply, is_reverse ? digest->max : digest->min);
    } else {
        reply_double(ctx->reply,
                     tdigest_value_at(sketch, (is_reverse ? total - rank - 1 : rank) / total));
    }
}

void tdigest_byrank_command(struct command_ctx *ctx)
{
    answer_each(ctx, byrank_read, byrank_answer);
}
