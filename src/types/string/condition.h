/*
 * condition.h — under which condition a write takes place: what SET, SETV and DELEX share.
 *
 *   NX, XX                 the key does not exist, exists
 *   IFEQ, IFNE value       its value is this one, another one
 *   IFDEQ, IFDNE digest    the same of its digest: XXH3 of the value, in 16 hexadecimal digits
 *   IFVERSION n            its last write was the one of that number; 0: the key does not exist
 *
 * IFEQ and IFDEQ want a key, IFNE and IFDNE are content without one.  A version is the index of the
 * log entry that wrote the key: it never comes twice for a key, so what was changed and changed
 * back is another version.
 *
 * Conditions are checked when the write is applied, on every replica alike: between check and write
 * there is nothing.  Read next: cmd_get_set.c, cmd_condition.c.
 */
#pragma once

#include "base/compiler.h"
#include "command/command.h"

enum condition_kind {
    CONDITION_NONE,
    CONDITION_NX,
    CONDITION_XX,
    CONDITION_IFEQ,
    CONDITION_IFNE,
    CONDITION_IFDEQ,
    CONDITION_IFDNE,
    CONDITION_IFVERSION,
};

struct condition {
    enum condition_kind kind;
    struct slice operand; /* as it was said */
    uint64_t version;     /* CONDITION_IFVERSION */
};

enum { DIGEST_BYTES = 16 };

enum condition_taken {
    CONDITION_TAKEN,
    CONDITION_OTHER, /* no condition stands here, or not with the one there is */
    CONDITION_WRONG, /* its operand is wrong: the error has been written */
};

/* Takes the condition at argv[*at] and moves *at behind it.  *condition holds what was taken before
 * (NX NX is allowed, as in Redis). */
MUST_USE enum condition_taken condition_take(struct command_ctx *ctx, uint32_t *at,
                                             struct condition *condition);
/* Adds it to the rewritten command (args.h). */
void condition_log(struct command_ctx *ctx, const struct condition *condition);
/* Whether it looks at the value, which must be a string then. */
bool condition_compares(const struct condition *condition);
/* entry NULL: the key does not exist. */
bool condition_holds(const struct command_ctx *ctx, const struct condition *condition,
                     struct slice key, const struct kv_entry *entry);
/* DIGEST's text of a value. */
void condition_digest(struct slice value, char out[DIGEST_BYTES]);
