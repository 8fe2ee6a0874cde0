/*
 * room.h — whether the node has memory for what one request is piling up.
 *
 * Allocation does not fail (base/mem.h), and a short request can ask for any amount: a script that
 * writes in a loop, a transaction of SETRANGEs.  So whatever grows at a request's word asks here
 * first, and the request is refused while that is still possible.
 *
 * Measuring costs some tens of microseconds.  Small amounts are therefore granted unasked, and each
 * measurement assures a part of what it has found.
 *
 * The answers differ between nodes, so nothing that is applied from the log may depend on them.
 *
 * Read next: node/container.c (the measurement), overlay/overlay.c.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct command_ctx;
struct items;

enum {
    ROOM_UNASKED_BYTES = 4 << 20,
    /* A request that has begun to write may finish, as in Redis, if it ends no further than this
     * above maxmemory. */
    ROOM_OVERDRAFT_BYTES = 16 << 20,
    /* Of what is spare, this part may be taken before the next measurement: a byte that is counted
     * may cost several. */
    ROOM_ASSURED_SHARE = 8,
};

/* The reply to a request that is refused for this reason. */
extern const char room_lacking[];
/* Returns room_lacking; on a node with a margin (room_exceeds_tier) the text goes on to name it. */
const char *room_refusal(const struct keyspace *keyspace);
/* Whether room_refusal has returned this pointer. */
bool room_is_refusal(const char *error);

struct room room_measure(const struct keyspace *keyspace, uint32_t partition);
/* How many bytes can be allocated if their pages stay untouched.  That is quick to tell. */
uint64_t room_addresses(const struct keyspace *keyspace);

/* Whether so many bytes more can be allocated and used.  `assured` is for a caller who asks again
 * and again as its need grows, and begins at 0; it may be NULL. */
bool room_has(const struct keyspace *keyspace, uint64_t bytes, uint64_t *assured);

/* With `max-data` a request can reach more data than memory holds.  True: so many bytes exceed
 * `request-margin` and what is free of `maxmemory` together, whatever the machine has free. */
bool room_exceeds_tier(const struct keyspace *keyspace, uint64_t bytes);

/* Whether a request that has loaded *loaded_bytes on the spot may load a cold value too, which is
 * then counted.  No value leaves memory within a turn, so its requests share one bound.  A request
 * that is refused once is refused for the rest of the turn. */
bool room_for_load(const struct keyspace *keyspace, uint64_t bytes, uint64_t *loaded_bytes);
/* For a command that is building a result of so many bytes.  False: it is to stop, and its request
 * is refused.  Without an overlay the answer is yes, because the leader has decided before it
 * logged the command (growth.h). */
bool room_for_result(const struct command_ctx *ctx, uint64_t bytes);
/* The same before each item that is added to a new collection. */
bool room_for_item(const struct command_ctx *ctx, const struct items *items);
