/*
 * request_memory_limit.h — checks whether the node has enough memory for what a single request
 * allocates.  The identifiers call the available memory `room`.
 *
 * Allocation does not fail (base/mem.h), and a short request can ask for any amount: a script that
 * writes in a loop, or a transaction of SETRANGEs.  So code whose memory use a request controls
 * asks here first, and the request is refused while that is still possible.
 *
 * Measuring free memory costs some tens of microseconds.  Small amounts are therefore granted
 * without measuring, and each measurement grants a share of the free memory in advance.
 *
 * The results differ between nodes, so nothing that is applied from the log may depend on them.
 *
 * Read next: node/container_limits.c (the measurement), overlay/overlay.c.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct command_ctx;
struct items;

enum {
    ROOM_UNASKED_BYTES = 4 << 20,
    /* A request that has begun to write may finish, as in Redis, if it exceeds maxmemory by at most
     * this many bytes. */
    ROOM_OVERDRAFT_BYTES = 16 << 20,
    /* A request may use 1/ROOM_ASSURED_SHARE of the spare memory before it is measured again.  The
     * share is small because each counted byte may really cost several. */
    ROOM_ASSURED_SHARE = 8,
};

/* The error reply to a request that is refused because the node lacks the memory for it. */
extern const char room_lacking[];
/* Returns the error for a request that needs too much memory: room_lacking, with a hint at
 * `request-margin` if that option limits this node (room_exceeds_tier). */
const char *room_refusal(const struct keyspace *keyspace);
/* Returns true if `error` is one of the pointers that room_refusal returns. */
bool room_is_refusal(const char *error);

struct room room_measure(const struct keyspace *keyspace, uint32_t partition);
/* Returns how many bytes of address space can be allocated if their pages stay untouched.  This is
 * cheap to measure. */
uint64_t room_addresses(const struct keyspace *keyspace);

/* Returns true if `bytes` more can be allocated and used.  A caller that asks repeatedly as its
 * need grows passes `assured`, initially 0, to save measurements; others pass NULL. */
bool room_has(const struct keyspace *keyspace, uint64_t bytes, uint64_t *assured);

/* Returns true if `bytes` exceed `request-margin` plus the free part of `maxmemory`, however much
 * the machine has free.  This matters with `max-data`, where a request can reach more data than
 * memory holds. */
bool room_exceeds_tier(const struct keyspace *keyspace, uint64_t bytes);

/* Returns true if a request that has loaded *loaded_bytes from disk synchronously may load `bytes`
 * more, and counts them.  No value is unloaded within an event loop iteration, so all its requests
 * share one limit, and a refused request stays refused until it ends. */
bool room_for_load(const struct keyspace *keyspace, uint64_t bytes, uint64_t *loaded_bytes);
/* Returns false if the node lacks the memory for a result of `bytes`; the command must then stop,
 * and its request is refused.  For a command that is logged before it runs (without an overlay) it
 * returns true, because the leader checked before logging it (write_memory_estimate.h). */
bool room_for_result(const struct command_ctx *ctx, uint64_t bytes);
/* Returns false if the node lacks the memory for a new collection to keep growing, so the command
 * must stop.  Call it before adding each item. */
bool room_for_item(const struct command_ctx *ctx, const struct items *items);

/* Returns false if a new value that allocates lazily would not fit once it has all its `bytes`, so
 * that it is refused at once.  This is checked only if the command runs before it is logged; an
 * estimate of `bytes` from type_ops.growth makes the leader run it that way. */
bool room_for_filling(const struct command_ctx *ctx, uint64_t bytes);
/* Returns true if the key is being copied into a standby cluster, or by a restore.  These must
 * accept whatever their source held, such as a huge but empty filter. */
bool room_is_owed(const struct command_ctx *ctx, struct slice key);
