/*
 * barrier.h — waits until this node has applied every acknowledged write of some partitions.
 *
 * First each of their groups needs a lease, or a read index that is applied.  A transaction across
 * groups is acknowledged before its groups apply it, but after all have prepared it.  So the
 * barrier then waits for the writes that are prepared by that time.  Later ones do not hold it up.
 */
#pragma once

#include "replication/consensus.h"
#include "wire/query_wire.h"

struct shard;

/* Begins with zeros. */
struct barrier {
    /* Once it is passed: the time by which keys expire.  It is that of the leaders' confirmations,
     * because a key may have been renewed since. */
    uint64_t now_ms;

    const struct consensus *consensus; /* only compared; NULL: it has not begun */
    uint64_t generation;               /* of the groups */
    uint64_t until_ms;                 /* a follower waits no longer */
    struct buffer groups, prepared;    /* what it still waits for */
};

/* Whether the replica has all of its group's keys, however old they are. */
bool barrier_has_keys(const struct replica *replica);
/* The next replica with some of the partitions, or NULL; *slot is 0 to begin. */
struct replica *barrier_next_replica(const struct shard *shard,
                                     const struct index_partitions *partitions, uint32_t *slot);

/* True: it is passed.  Else it adds to `refused` the groups that this node should not wait for.
 * The caller has checked barrier_has_keys. */
MUST_USE bool barrier_step(struct barrier *barrier, struct shard *shard,
                           const struct index_partitions *partitions,
                           struct index_partitions *refused);
void barrier_free(struct barrier *barrier);
