/*
 * write_condition.h — the conditions of conditional writes, which SET, SETV and DELEX share.
 *
 *   NX, XX                 the key does not exist, or exists
 *   IFEQ, IFNE value       the key's value equals, or differs from, this value
 *   IFDEQ, IFDNE digest    the same test on the value's digest: XXH3, in 16 hexadecimal digits
 *   IFVERSION n            the key's version is n; 0 means that the key does not exist
 *
 * IFEQ and IFDEQ fail for a missing key, while IFNE and IFDNE hold.  A version is the index of the
 * log entry that wrote the key.  It never repeats for a key, so a value that was changed and
 * changed back has a new version.
 *
 * Conditions are checked when the write is applied, identically on every replica, so the check and
 * the write are atomic.  Read next: cmd_get_set.c, cmd_conditional_writes.c.
 */
#pragma once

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
    /* The condition's value, digest or version, exactly as the client sent it. */
    struct slice operand;
    /* For CONDITION_IFVERSION, the parsed version that the key must have. */
    uint64_t version;
};

enum { DIGEST_BYTES = 16 };

enum condition_taken {
    CONDITION_TAKEN,
    /* The argument is not a condition, lacks its operand, or conflicts with the condition already
     * parsed. */
    CONDITION_OTHER,
    /* The condition's operand is invalid, and an error has been written to the reply. */
    CONDITION_WRONG,
};

/* Parses the condition at argv[*at], and advances *at past it.  On entry *condition holds any
 * condition parsed earlier, since NX or XX may be repeated, as in Redis. */
[[nodiscard]] enum condition_taken condition_take(struct command_ctx *ctx, uint32_t *at,
                                                  struct condition *condition);
/* Appends the condition to the command that is being rewritten for the log (args.h). */
void condition_log(struct command_ctx *ctx, const struct condition *condition);
/* Returns true if the condition examines the key's value, which then has to be a string. */
bool condition_compares(const struct condition *condition);
/* Returns true if the condition holds for the key.  `entry` is NULL if the key does not exist. */
bool condition_holds(const struct command_ctx *ctx, const struct condition *condition,
                     struct slice key, const struct kv_entry *entry);
/* Computes a value's digest in hexadecimal, as the DIGEST command returns it. */
void condition_digest(struct slice value, char out[DIGEST_BYTES]);
