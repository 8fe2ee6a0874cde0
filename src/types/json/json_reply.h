/*
 * json_reply.h — answers with JSON text.  A long one is written while the client reads (gap.h).
 */
#pragma once

#include "command/command.h"
#include "document/indent.h"
#include "types/json/json_value.h"

/* `text` has the references of the document in `value` (document/print.h).  `size` is its
 * size when they are expanded. */
void json_reply_text(struct command_ctx *ctx, const struct items *value, struct slice text,
                     uint64_t size, const struct doc_indenter *format);
