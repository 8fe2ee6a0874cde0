/*
 * json_sliced.h — a read that takes many steps runs in slices, as a gap of its reply (gap.h).
 *
 * It runs on a fiber over a frozen copy, so it answers for the moment of its command.
 */
#pragma once

#include "command/command.h"
#include "types/json/json_value.h"

enum {
    JSON_UNSLICED_STEPS = DOCUMENT_STEPS_MAX / 8, /* a read that can be sliced gets so many first */
    JSON_SLICED_STEPS = DOCUMENT_STEPS_MAX * 8,   /* in the place of DOCUMENT_STEPS_MAX */
};

/* Answers for `doc`, which is that of `value`.  Of the context it may use the arguments, the seed,
 * the version and the reply. */
typedef void json_read_fn(struct command_ctx *ctx, const struct items *value,
                          const struct doc *doc);

static inline bool json_may_slice(const struct command_ctx *ctx, const struct items *value)
{
    return value->large != NULL && ctx->reply->gaps_left > 0;
}

void json_reply_sliced(struct command_ctx *ctx, const struct items *value, json_read_fn *read);
