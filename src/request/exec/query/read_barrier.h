/*
 * read_barrier.h — a read barrier for searches: waits until this node has applied every
 * acknowledged write of some partitions.
 *
 * First, each of their groups needs a lease, or a read index that has been applied.  A transaction
 * across groups is acknowledged before its groups apply it, but after all have prepared it.  So the
 * barrier then waits for the writes that are prepared by that time.  Writes that are prepared later
 * do not delay it.
 */
#pragma once

#include "replication/consensus.h"
#include "wire/search_query_wire.h"

struct shard;

/* The state of one search's wait for acknowledged writes.  Initialise it with zeros. */
struct barrier {
    /* The time by which keys count as expired, valid once the barrier is passed.  It is the time of
     * the leaders' confirmations, because a key may have been renewed since. */
    uint64_t now_ms;

    /* The consensus module at the start of the wait, or NULL before the start.  It is never
     * dereferenced, only compared to detect a replacement. */
    const struct consensus *consensus;
    /* The generation of the layout of groups at the start of the wait.  A split or merge restarts
     * the barrier. */
    uint64_t generation;
    /* The deadline after which a follower stops waiting, and refuses its group. */
    uint64_t until_ms;
    /* The groups and the prepared transactions that the barrier still waits for. */
    struct buffer groups, prepared;
};

/* Returns true if the replica has a complete and trusted copy of its group's keys, however stale it
 * may be. */
bool barrier_has_keys(const struct replica *replica);
/* Returns the next replica whose group has some of `partitions`, or NULL at the end.  Set *slot to
 * 0 before the first call. */
struct replica *barrier_next_replica(const struct shard *shard,
                                     const struct index_partitions *partitions, uint32_t *slot);

/* Returns true once the barrier is passed.  Until then it adds to `refused` the partitions of
 * groups that this node should stop waiting for.  The caller must have checked barrier_has_keys. */
[[nodiscard]] bool barrier_step(struct barrier *barrier, struct shard *shard,
                                const struct index_partitions *partitions,
                                struct index_partitions *refused);
void barrier_free(struct barrier *barrier);
