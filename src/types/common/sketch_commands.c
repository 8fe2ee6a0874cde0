/*
 * sketch_commands.c — see sketch_commands.h.
 */
#include "types/common/sketch_commands.h"

#include "db/db.h"

/* No client sees this error, because the node withholds a reply that has met a wrong checksum. */
static const char damaged[] = "ERR the sketch is damaged in memory";

const struct sketch *sketch_to_read(struct command_ctx *ctx, struct slice key, enum kv_type type,
                                    const char *missing)
{
    struct items value;
    if (!db_items(ctx, key, type, &value)) {
        return NULL;
    }
    const struct sketch *sketch = sketch_of(value.large);
    if (sketch == NULL || !sketch_is_whole(sketch)) {
        reply_error(ctx->reply, sketch == NULL ? missing : damaged);
        return NULL;
    }
    return sketch;
}

static struct sketch *blank_sketch(struct items *value)
{
    value->large = items_large_new(value->type, value->heap);
    value->is_new = true;
    value->is_changed = false;
    return sketch_of(value->large);
}

struct sketch *sketch_to_change(struct command_ctx *ctx, enum kv_type type, const char *missing,
                                struct items *out_value)
{
    if (!db_items_edit(ctx, ctx->argv[1], type, out_value)) {
        return NULL;
    }
    struct sketch *sketch = sketch_of(out_value->large);
    if (sketch == NULL && missing == NULL) {
        return blank_sketch(out_value);
    }
    if (sketch == NULL || !sketch_is_whole(sketch)) {
        reply_error(ctx->reply, sketch == NULL ? missing : damaged);
        db_items_end(ctx, ctx->argv[1], out_value);
        return NULL;
    }
    return sketch;
}

struct sketch *sketch_to_replace(struct command_ctx *ctx, enum kv_type type,
                                 struct items *out_value)
{
    const struct kv_entry *entry = db_peek_head(ctx, ctx->argv[1]);
    uint64_t expire_ms = entry != NULL ? kv_entry_expire_ms(entry) : KV_NO_EXPIRY;
    db_items_new(ctx, ctx->argv[1], type, out_value);
    out_value->expire_ms = expire_ms;
    return blank_sketch(out_value);
}

bool sketch_create(struct command_ctx *ctx, struct items *value, const void *header,
                   const char *refusal)
{
    uint64_t memory = 0;
    if (sketch_judge(sketch_kind_of(value->type), header, &memory) != SKETCH_FITS) {
        return args_refuse(ctx, refusal);
    }
    if (!room_for_filling(ctx, memory) && !room_is_owed(ctx, ctx->argv[1])) {
        return args_refuse(ctx, "OOM the node has no room for a sketch of this size");
    }
    value->is_changed = sketch_shape(sketch_of(value->large), header) == SKETCH_FITS;
    return value->is_changed;
}

bool sketch_allows_steps(struct command_ctx *ctx, uint64_t steps)
{
    return steps <= SKETCH_STEPS_MAX ||
           args_refuse(ctx, "ERR too much work for this sketch in one command: send fewer or "
                            "shorter items");
}

void sketch_reply_figures(struct reply *reply, const struct sketch_figure *figures, uint32_t count)
{
    reply_map(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_status(reply, figures[i].name);
        reply_integer(reply, figures[i].value);
    }
}
