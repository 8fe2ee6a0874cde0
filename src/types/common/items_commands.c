/*
 * items_commands.c — see items_commands.h.
 */
#include "types/common/items_commands.h"

#include "base/text.h"
#include "command/args.h"

void items_count_run(struct command_ctx *ctx, enum kv_type type)
{
    struct items items;
    if (db_items(ctx, ctx->argv[1], type, &items)) {
        reply_integer(ctx->reply, (int64_t)items_count(&items));
    }
}

void items_remove_run(struct command_ctx *ctx, enum kv_type type, enum key_event event)
{
    struct items items;
    if (!db_items_edit(ctx, ctx->argv[1], type, &items)) {
        return;
    }
    int64_t removed = 0;
    for (uint32_t i = 2; i < ctx->argc; i++) {
        removed += items_remove(&items, ctx->argv[i]);
    }
    db_items_end(ctx, ctx->argv[1], &items);
    if (removed > 0) {
        notify_removal(ctx, event, ctx->argv[1]);
    }
    reply_integer(ctx->reply, removed);
}

bool pop_count_read(struct command_ctx *ctx, int64_t *out)
{
    *out = 1;
    if (ctx->argc > 3) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    if (ctx->argc == 3 && (!text_to_i64(ctx->argv[2], out) || *out < 0)) {
        return args_refuse(ctx, "ERR value is out of range, must be positive");
    }
    return true;
}

bool mpop_read(struct command_ctx *ctx, const char *first, const char *last, struct mpop *out)
{
    int64_t keys = 0;
    int64_t count = 1;
    if (!text_to_i64(ctx->argv[1], &keys) || keys <= 0) {
        return args_refuse(ctx, "ERR numkeys should be greater than 0");
    }
    if (keys >= ctx->argc - 2) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    uint32_t at = (uint32_t)keys + 2;
    out->is_last = args_is(ctx, at, last);
    if (!out->is_last && !args_is(ctx, at, first)) {
        return args_refuse(ctx, SYNTAX_ERROR);
    }
    for (uint32_t i = at + 1; i < ctx->argc; i += 2) {
        if (i > at + 1 || i + 1 == ctx->argc || !args_is(ctx, i, "count")) {
            return args_refuse(ctx, SYNTAX_ERROR);
        }
        if (!text_to_i64(ctx->argv[i + 1], &count) || count <= 0) {
            return args_refuse(ctx, "ERR count should be greater than 0");
        }
    }
    out->keys = (uint32_t)keys;
    out->count = (uint64_t)count;
    return true;
}

void items_end_write(struct command_ctx *ctx, struct slice key, struct items *items,
                     enum key_event event)
{
    db_items_end(ctx, key, items);
    if (items->is_changed) {
        notify(ctx, event, key);
    }
}

void items_end_removal(struct command_ctx *ctx, struct slice key, struct items *items,
                       enum key_event event)
{
    db_items_end(ctx, key, items);
    if (items->is_changed) {
        notify_removal(ctx, event, key);
    }
}
