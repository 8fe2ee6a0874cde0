/*
 * replay.h — a start applies its log within the memory that the running node had.
 *
 * A running node frees deleted data and unloads saved values (tier/tier.h) between its writes.  A
 * start has no loop yet, so each thread that replays entries does both for its own partitions.
 * Otherwise memory would hold every value that an entry of the log has deleted, or only looked at.
 *
 * Saved values leave all at once, when the partitions take half of their share of the memory and
 * those values an eighth.  So a key that many entries need is seldom read again.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct entry;
struct shard;

/* Each thread's shard has one of these. */
struct replay {
    /* The thread owns the partitions with first <= number < end. */
    uint32_t first, end;
    /* This is their share of `maxmemory`. */
    uint64_t share_bytes;
    /* Entries have added so much to their memory since it was last summed. */
    uint64_t grown_bytes;
};

/* As shard_apply_recovered. */
MUST_USE bool replay_apply(struct shard *shard, const struct entry *entry);
