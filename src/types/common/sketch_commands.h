/*
 * sketch_commands.h — how commands open, create and change sketches (storage/values/sketch.h).
 *
 * Writes are logged as they were sent.  Redis's module looks at the key before most arguments, so
 * commands check those when they run, and not in a `prepare`.  As in Redis, they raise no keyspace
 * event of their own.
 */
#pragma once

#include "command/args.h"
#include "db/request_memory_limit.h"
#include "storage/values/sketch_encoding.h"
#include "types/common/module_arguments.h"

/* Returns the sketch at `key` for reading; it is valid until any key changes.  Returns NULL after
 * replying with WRONGTYPE, or with the error `missing`. */
const struct sketch *sketch_to_read(struct command_ctx *ctx, struct slice key, enum kv_type type,
                                    const char *missing);
/* Opens the sketch at the command's first key for changing.  Unless it returns NULL, after replying
 * as sketch_to_read does, db_items_end must follow.  If `missing` is NULL, a missing key gives a
 * blank sketch, whose `count` is 0, and which sketch_create can initialise. */
struct sketch *sketch_to_change(struct command_ctx *ctx, enum kv_type type, const char *missing,
                                struct items *out_value);
/* Opens a blank sketch for sketch_create, which then replaces the value at the command's first key,
 * and keeps its expiry.  db_items_end must follow; it stores nothing if is_changed is cleared. */
struct sketch *sketch_to_replace(struct command_ctx *ctx, enum kv_type type,
                                 struct items *out_value);
/* Initialises a blank sketch.  Returns false after replying with an error: `refusal` if the header
 * is invalid or too large, or OOM if the node could not hold the sketch once it is full. */
[[nodiscard]] bool sketch_create(struct command_ctx *ctx, struct items *value, const void *header,
                                 const char *refusal);

/* Records a change that the command has just made. */
static inline void sketch_changed(const struct command_ctx *ctx, struct items *value,
                                  struct sketch_record record)
{
    sketch_note(sketch_of(value->large), ctx->effects != NULL, &record);
    value->is_changed = true;
}

/* Returns false, after replying with an error, if `steps` exceed SKETCH_STEPS_MAX. */
[[nodiscard]] bool sketch_allows_steps(struct command_ctx *ctx, uint64_t steps);

/* Returns true if the command repeats on a standby cluster what its source has done.  Any error in
 * the reply would stop the standby, so an item that takes effect must not get one. */
static inline bool sketch_is_repeated(const struct command_ctx *ctx)
{
    return ctx->keeps_expired;
}

struct sketch_figure {
    const char *name;
    int64_t value;
};
/* Replies with a map whose keys are status replies, as the INFO commands do. */
void sketch_reply_figures(struct reply *reply, const struct sketch_figure *figures, uint32_t count);
