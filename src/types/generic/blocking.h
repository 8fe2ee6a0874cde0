/*
 * blocking.h — what a blocking command waits for, and whether a key has it.
 *
 * The commands themselves never wait: they run like their plain twins, and answer nil when there is
 * nothing.  That is all they do in a transaction or a script.  Otherwise request/exec/block/block.h
 * keeps the client, and runs the command when one of its keys has something to offer.
 */
#pragma once

#include "command/command.h"
#include "types/common/wait_condition.h"

/* False: the request never waits (XREAD without BLOCK), or is wrong and has written why. */
MUST_USE bool blocking_read(struct command_ctx *ctx, struct blocking *out);
struct wait_condition blocking_condition(const struct blocking *blocking, const struct slice *argv,
                                         uint32_t nth);
/* True for a pop that takes from the first of its keys that has something: it can be sent with that
 * key alone. */
bool blocking_chooses_key(const struct command *command);

enum { BLOCKING_NARROWED_MAX = 7 }; /* BLMPOP timeout 1 key LEFT COUNT n */
/* Such a pop with only its n-th key; returns the number of arguments. */
uint32_t blocking_narrow(const struct blocking *blocking, uint32_t nth, uint32_t argc,
                         const struct slice *argv, struct slice out[BLOCKING_NARROWED_MAX]);

/* What a key has for those who wait with the same kind, group and min_idle_ms. */
struct wait_offer {
    uint64_t count;        /* elements; UINT64_MAX: an error ends all waits */
    struct stream_id top;  /* WAIT_STREAM: the newest entry; 0-0: none */
    struct stream_id last; /* WAIT_STREAM: what "$" stands for */
    bool grows_with_time;  /* pending entries are going to be idle for long enough */
    /* Of a command that has just come: it answers an error, or has to create its consumer. */
    bool needs_run;
};
/* `effects`: an overlay to look through, or NULL. */
struct wait_offer blocking_offer(struct keyspace *keyspace, struct effects *effects,
                                 uint64_t now_ms, const struct wait_condition *condition);
/* Whether any key of a pop offers it something. */
bool blocking_finds(struct keyspace *keyspace, struct effects *effects, uint64_t now_ms,
                    const struct blocking *blocking, const struct slice *argv);
