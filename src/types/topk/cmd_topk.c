/*
 * cmd_topk.c — the commands of top-k sketches (TOPK.*), with the replies and errors of Redis 8.
 */
#include "base/mem.h"
#include "base/sort.h"
#include "types/common/sketch_commands.h"
#include "types/topk/commands.h"
#include "types/topk/topk_dimensions.h"

static const char missing[] = "TopK: key does not exist";
static const char too_large[] = "ERR Insufficient memory to create topk data structure: a sketch "
                                "has at most 128 MiB, 16384 rows and a k of 262144";
static const char bad_increment[] = "TopK: increment must be an integer greater or equal to 0"
                                    "                            and smaller or equal to 100,000";

void topk_reserve_command(struct command_ctx *ctx)
{
    if (ctx->argc != TOPK_RESERVE_SHORT && ctx->argc != TOPK_RESERVE_LONG) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    struct call call = { .command = ctx->command, .argc = ctx->argc, .argv = ctx->argv };
    struct topk header;
    const char *error = db_peek_head(ctx, ctx->argv[1]) != NULL
                            ? "TopK: key already exists"
                            : topk_dimensions_read(&call, &header);
    if (error != NULL) {
        reply_error(ctx->reply, error);
        return;
    }
    struct items value;
    (void)sketch_to_replace(ctx, KV_TOPK, &value);
    if (sketch_create(ctx, &value, &header, too_large)) {
        reply_ok(ctx->reply);
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void topk_info_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TOPK, missing);
    if (sketch == NULL) {
        return;
    }
    const struct topk *topk = topk_of(sketch);
    reply_map(ctx->reply, 4);
    reply_status(ctx->reply, "k");
    reply_integer(ctx->reply, (int64_t)topk->k);
    reply_status(ctx->reply, "width");
    reply_integer(ctx->reply, (int64_t)topk->width);
    reply_status(ctx->reply, "depth");
    reply_integer(ctx->reply, (int64_t)topk->depth);
    reply_status(ctx->reply, "decay");
    reply_double(ctx->reply, topk->decay);
}

/* ── TOPK.ADD and TOPK.INCRBY: the items are every `stride`-th argument after the key ────────── */

/* Reads the increment of the item argv[at].  Returns false if it is invalid. */
static bool increment_read(const struct command_ctx *ctx, uint32_t at, uint32_t stride,
                           uint32_t *out)
{
    int64_t increment = 1;
    bool is_good =
        stride == 1 || argument_within(ctx->argv[at + 1], 0, TOPK_INCREMENT_MAX, &increment);
    *out = (uint32_t)increment;
    return is_good;
}

/* Returns false after replying with an error. */
static bool allows_additions(struct command_ctx *ctx, const struct topk *topk, uint32_t stride)
{
    uint64_t steps = 0;
    for (uint32_t at = 2, increment = 0;
         at < ctx->argc && increment_read(ctx, at, stride, &increment); at += stride) {
        if (ctx->argv[at].size > SKETCH_TEXT_BYTES_MAX) {
            return args_refuse(ctx, "ERR an item of a top-k sketch has at most 64 KiB");
        }
        steps += topk_steps(topk, ctx->argv[at], increment);
    }
    return sketch_allows_steps(ctx, steps);
}

/* Counts an item, and replies with the one that it expels.  `expelled` is scratch space. */
static void add_item(struct command_ctx *ctx, struct items *value, struct slice item,
                     uint32_t increment, struct buffer *expelled)
{
    if (!room_for_item(ctx, value)) {
        reply_error(ctx->reply, room_lacking);
        return;
    }
    enum topk_outcome outcome = topk_add(sketch_of(value->large), item, increment, expelled);
    sketch_changed(ctx, value, (struct sketch_record){ TOPK_INCREMENT, increment, item });
    if (outcome == TOPK_EXPELLED) {
        reply_bulk(ctx->reply, expelled->size > 0 ? buffer_slice(expelled) : slice_from(""));
    } else if (outcome == TOPK_TEXTS_FULL && !sketch_is_repeated(ctx)) {
        reply_error(ctx->reply, "ERR the item is counted, but the list would exceed 128 MiB");
    } else {
        reply_null(ctx->reply);
    }
}

/* As in Redis, the items before an invalid increment are counted, and no others. */
static void add_items(struct command_ctx *ctx, uint32_t stride)
{
    struct items value;
    const struct sketch *sketch = sketch_to_change(ctx, KV_TOPK, missing, &value);
    if (sketch == NULL) {
        return;
    }
    if (allows_additions(ctx, topk_of(sketch), stride)) {
        CLEANUP(buffer_free) struct buffer expelled = { 0 };
        uint32_t at = 2, increment = 0;
        reply_array(ctx->reply, (ctx->argc - 2) / stride);
        for (; at < ctx->argc && increment_read(ctx, at, stride, &increment); at += stride) {
            add_item(ctx, &value, ctx->argv[at], increment, &expelled);
        }
        for (; at < ctx->argc; at += stride) {
            reply_error(ctx->reply, bad_increment);
        }
    }
    db_items_end(ctx, ctx->argv[1], &value);
}

void topk_add_command(struct command_ctx *ctx)
{
    add_items(ctx, /* stride= */ 1);
}

void topk_incrby_command(struct command_ctx *ctx)
{
    if (ctx->argc % 2 != 0) {
        command_reply_arity(ctx->reply, ctx->command);
    } else {
        add_items(ctx, /* stride= */ 2);
    }
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

/* Returns the sketch, and begins a reply with an element for each item.  Returns NULL after
 * replying with an error. */
static const struct sketch *lookups_begin(struct command_ctx *ctx)
{
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TOPK, missing);
    uint64_t steps = 0;
    for (uint32_t at = 2; sketch != NULL && at < ctx->argc; at++) {
        steps += topk_steps(topk_of(sketch), ctx->argv[at], /* increment= */ 0);
    }
    if (sketch == NULL || !sketch_allows_steps(ctx, steps)) {
        return NULL;
    }
    reply_array(ctx->reply, ctx->argc - 2);
    return sketch;
}

void topk_query_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = lookups_begin(ctx);
    for (uint32_t at = 2; sketch != NULL && at < ctx->argc; at++) {
        reply_boolean(ctx->reply, topk_has(sketch, ctx->argv[at]));
    }
}

void topk_count_command(struct command_ctx *ctx)
{
    const struct sketch *sketch = lookups_begin(ctx);
    for (uint32_t at = 2; sketch != NULL && at < ctx->argc; at++) {
        reply_integer(ctx->reply, topk_estimate(sketch, ctx->argv[at]));
    }
}

/* Replies with the items by falling count.  Equal counts keep the order of the heap. */
static void reply_list(struct reply *reply, const struct sketch *sketch, bool has_counts)
{
    uint32_t k = (uint32_t)topk_of(sketch)->k, listed = 0;
    uint64_t *order = mem_alloc(k * sizeof(*order));
    for (uint32_t position = 0; position < k; position++) {
        uint32_t count = topk_entry_at(sketch, position).count;
        if (count > 0) {
            order[listed++] = (uint64_t)~count << 32 | position;
        }
    }
    sort_numbers(order, listed, NULL);
    reply_array(reply, has_counts ? 2 * listed : listed);
    for (uint32_t i = 0; i < listed; i++) {
        struct topk_entry entry = topk_entry_at(sketch, (uint32_t)order[i]);
        reply_bulk(reply, sketch_text(sketch, entry.slot));
        if (has_counts) {
            reply_integer(reply, entry.count);
        }
    }
    mem_free(order);
}

/* Redis takes any beginning of the word. */
static bool is_withcount(struct slice word)
{
    char whole[] = "withcount";
    if (word.size >= sizeof(whole)) {
        return false;
    }
    whole[word.size] = '\0';
    return slice_equal_nocase(word, whole);
}

void topk_list_command(struct command_ctx *ctx)
{
    if (ctx->argc > 3) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    if (ctx->argc == 3 && !is_withcount(ctx->argv[2])) {
        reply_error(ctx->reply, "WITHCOUNT keyword expected");
        return;
    }
    const struct sketch *sketch = sketch_to_read(ctx, ctx->argv[1], KV_TOPK, missing);
    if (sketch != NULL && !room_for_result(ctx, tree_bytes(&sketch->large.ranked))) {
        reply_error(ctx->reply, room_lacking);
    } else if (sketch != NULL) {
        reply_list(ctx->reply, sketch, /* has_counts= */ ctx->argc == 3);
    }
}
