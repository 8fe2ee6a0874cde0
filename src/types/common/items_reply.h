/*
 * items_reply.h — answers made of many items.
 *
 * A collection may hold more than one answer may (REPLY_VALUES_BYTES_MAX): what is to be written is
 * measured first.
 */
#pragma once

#include "base/compiler.h"
#include "base/text.h"
#include "command/command.h"
#include "storage/values/stream.h"
#include "types/common/ranks.h"
#include "types/common/text_reply.h"

enum { ITEM_FRAME_BYTES = 8 }; /* around an element, about */

/* False, with the error written, when an answer of `count` elements with so many bytes together
 * would be too large. */
MUST_USE bool items_reply_fits(struct command_ctx *ctx, uint64_t count, uint64_t bytes);
/* The same for `count` items from this rank on; there are so many. */
MUST_USE bool items_reply_fits_range(struct command_ctx *ctx, const struct items *items,
                                     uint64_t rank, uint64_t count);
/* The same for the items of these ranks. */
MUST_USE bool items_reply_fits_ranks(struct command_ctx *ctx, const struct items *items,
                                     const struct ranks *ranks);
/* The same for the values of these members, as far as they are there: a short request may name a
 * long value many times. */
MUST_USE bool items_reply_fits_members(struct command_ctx *ctx, const struct items *items,
                                       const struct slice *members, uint32_t count);
/* The item of a rank that there is. */
struct item items_get(const struct items *items, uint64_t rank);
struct item items_get_lazily(const struct items *items, uint64_t rank);

/* For a write that answers with one element.  Every replica says the same. */
MUST_USE static inline bool items_reply_fits_text(struct command_ctx *ctx, struct slice text)
{
    return !tree_text_is_long(text) || items_reply_fits(ctx, 1, text.size);
}

/* A member or a value, which may have been read lazily, in a reply that has been measured. */
static inline void items_reply_text(struct reply *reply, const struct items *items,
                                    struct slice text)
{
    if (tree_text_is_long(text)) {
        text_reply_block(reply, items->large, tree_text_block(text), text);
    } else {
        reply_bulk(reply, text);
    }
}

/* The same for a read that has not measured long ones: an error may take its place. */
static inline void items_reply_read(struct command_ctx *ctx, const struct items *items,
                                    struct slice text)
{
    if (!tree_text_is_long(text) || ctx->reply->gaps_left > 0 ||
        items_reply_fits(ctx, 1, reply_size(ctx->reply) + text.size)) {
        items_reply_text(ctx->reply, items, text);
    }
}

/* A score's text (no NUL).  Integers up to 2^62 are their digits; with is_short only up to 2^52,
 * as before FEATURE_SCORE_DIGITS. */
size_t score_to_text(double score, bool is_short, char out[TEXT_DOUBLE_BYTES_MAX]);
void reply_score_as(struct reply *reply, double score, bool is_short);
static inline bool scores_are_short(const struct command_ctx *ctx)
{
    return !command_has(ctx, FEATURE_SCORE_DIGITS);
}
static inline void reply_score(struct command_ctx *ctx, double score)
{
    reply_score_as(ctx->reply, score, scores_are_short(ctx));
}

void reply_stream_id(struct reply *reply, struct stream_id id);
/* An entry: its id and its fields. */
void reply_stream_fields(struct reply *reply, struct stream_entry *entry);
/* The same two, in an array that has been begun. */
void reply_stream_pairs(struct reply *reply, struct stream_entry *entry);
