/*
 * replay.h — applies log entries during recovery without using more memory than the running node
 * had.
 *
 * A running node frees deleted data and unloads saved values (disk_tier/tier.h) between its writes.
 * Recovery has no event loop yet, so each thread that replays entries does both for its own
 * partitions.  Otherwise memory would hold every value that an entry of the log has deleted, or
 * only looked at.
 *
 * Saved values are unloaded all at once, when the partitions take half of their share of the memory
 * and those values an eighth.  So a key that many entries need is seldom read from disk again.
 */
#pragma once

#include <stdint.h>

struct entry;
struct shard;

/* The memory accounting of one thread that replays the log.  Each thread's struct shard has its
 * own. */
struct replay {
    /* The replaying thread owns the partitions with first <= number < end. */
    uint32_t first, end;
    /* The share of `maxmemory` that this thread's partitions may use. */
    uint64_t share_bytes;
    /* The bytes that replayed entries have added to the partitions since their memory was last
     * summed up. */
    uint64_t grown_bytes;
};

/* Applies one log entry during recovery, and frees or unloads memory as needed.  Returns false if
 * the entry's body is malformed. */
[[nodiscard]] bool replay_apply(struct shard *shard, const struct entry *entry);
