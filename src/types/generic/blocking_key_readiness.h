/*
 * blocking_key_readiness.h — determines what a blocking command waits for, and whether a key can
 * satisfy it.
 *
 * The commands themselves never wait.  They run like their non-blocking variants, and reply nil if
 * there is no data, which is all that they do in a transaction or a script.  Otherwise
 * request/exec/block/block.h parks the client, and runs the command when one of its keys has data.
 */
#pragma once

#include "command/command.h"
#include "types/common/blocking_wait_condition.h"

/* Parses a blocking command's keys, timeout and condition.  Returns false if the request never
 * blocks (XREAD without BLOCK), or after replying with an error. */
[[nodiscard]] bool blocking_read(struct command_ctx *ctx, struct blocking *out);
struct wait_condition blocking_condition(const struct blocking *blocking, const struct slice *argv,
                                         uint32_t nth);
/* Returns true for a pop that takes from the first non-empty of its keys, and so can be rewritten
 * to name only that key. */
bool blocking_chooses_key(const struct command *command);

/* The most arguments that a blocking pop with one key has, as in BLMPOP timeout 1 key LEFT COUNT
 * n. */
enum { BLOCKING_NARROWED_MAX = 7 };
/* Rewrites a multi-key blocking pop into `out` so that it names only its `nth` key.  Returns the
 * new number of arguments. */
uint32_t blocking_narrow(const struct blocking *blocking, uint32_t nth, uint32_t argc,
                         const struct slice *argv, struct slice out[BLOCKING_NARROWED_MAX]);

/* Describes the data that a key has available for clients that wait with the same kind, consumer
 * group and min_idle_ms. */
struct wait_offer {
    /* The number of elements that the key has for blocked clients, or UINT64_MAX if an error ends
     * all waits on the key. */
    uint64_t count;
    /* For WAIT_STREAM, the id of the stream's newest entry, or 0-0 if it has none. */
    struct stream_id top;
    /* For WAIT_STREAM, the stream's last generated id, which "$" stands for. */
    struct stream_id last;
    /* True if pending entries will become claimable just by staying idle for longer. */
    bool grows_with_time;
    /* True if a newly arrived command must run before it blocks, because it will reply with an
     * error or has to create its consumer. */
    bool needs_run;
};
/* Returns what the condition's key has available for blocked clients.  `effects` holds uncommitted
 * writes to take into account, or is NULL. */
struct wait_offer blocking_offer(struct keyspace *keyspace, struct effects *effects,
                                 uint64_t now_ms, const struct wait_condition *condition);
/* Returns true if any key of the blocking pop has data available for it. */
bool blocking_has_data(struct keyspace *keyspace, struct effects *effects, uint64_t now_ms,
                       const struct blocking *blocking, const struct slice *argv);
