/*
 * text_reply.h — how long a string may be, and a string as an answer.
 *
 * One that is longer than VALUE_BYTES_MAX leaves a gap in the reply where it may (gap.h), and is
 * sent slice by slice as it was when the command ran.
 */
#pragma once

#include "command/command.h"

/* What APPEND, SETRANGE and SETBIT can make of a string. */
static inline uint64_t text_bytes_max(const struct command_ctx *ctx)
{
    return command_has(ctx, FEATURE_LONG_STRINGS) ? STRING_BYTES_MAX : VALUE_BYTES_MAX;
}

/* `part`: of the entry's text, not checked yet. */
COLD void text_reply_long(struct command_ctx *ctx, const struct kv_entry *entry, struct slice part);
/* The same for a part of the block of a long item (storage/btree/tree.h), or with `large` NULL
 * of a message.  If the reply takes no gap it has been measured. */
COLD void text_reply_block(struct reply *reply, const struct items_large *large,
                           struct kv_block *block, struct slice part);
/* For a write that answers with the string it changes.  False: no reply takes it, and that was
 * answered.  Every replica says the same. */
MUST_USE bool text_reply_fits(struct command_ctx *ctx, const struct kv_entry *entry);
/* What DUMP answers, in slices.  False: it is no such long string, or the reply takes no gap. */
MUST_USE bool text_reply_payload(struct command_ctx *ctx, const struct kv_entry *entry);
/* The whole string of an entry. */
void text_reply(struct command_ctx *ctx, const struct kv_entry *entry);
