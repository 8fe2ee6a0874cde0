/*
 * reservations.h — reserves the memory that logged writes are going to take when they are applied.
 * The identifiers call the reservations `promises`.
 *
 * A measurement of the node's free memory (db/request_memory_limit.h) does not show that memory
 * yet.  So the leader adds up the growth of what it logs (types/generic/write_memory_estimate.h) as
 * reservations, and releases them when the writes have been applied.
 *
 * - A plain write is logged as a command while all reservations fit into a quarter of the free
 *   memory.  Otherwise it runs over an overlay.
 * - An overlay's effects are logged if their exact growth fits beside the reservations.  Otherwise
 *   the request gets an OOM error.
 *
 * Replicas only apply what the leader has logged, so they need no decision of their own.  With
 * several groups, each replica's node may lead other groups and reserve the same free memory there,
 * so a leader counts its reservations once for each replica.  Its own writes may be applied before
 * those of the other leaders arrive, so it also leaves room for each of them to match its own
 * recent growth.
 *
 * Read next: request/exec/leader/run_request.c, partition/overlay.c.
 */
#pragma once

#include <stdint.h>

struct evict;
struct growth;
struct replica;
struct shard;

struct promises {
    /* The node's eviction state (not owned), or NULL if the store belongs to no node. */
    struct evict *evict;
    /* The memory reservations of each group, indexed by its first partition.  The array is owned by
     * this struct, and is NULL until first used. */
    struct group_promises *groups;
    /* The sum of all memory reservations ever made, including those that have been released. */
    uint64_t ever_bytes;
    /* The memory that is reserved for large changes whose chunks are still being logged. */
    uint64_t chunked_change_bytes;
};

/* Returns the memory growth that is reserved for the writes that the group has logged but not yet
 * applied. */
struct growth promises_open(struct shard *shard, const struct replica *replica);
/* Returns true if a write whose estimated memory growth is `bytes` may be logged as a command,
 * without first being executed on the leader (over an overlay) to learn its exact growth. */
bool promises_are_safe(struct shard *shard, const struct replica *replica, uint64_t bytes);
/* Returns true if there is memory for a write set (effects) that grows the data by `bytes`.
 * `brought_bytes` is the size of the requests that made it if one of them pads, copies or unpacks
 * data, and otherwise 0.  `is_single` says that one request made it. */
bool promises_can_be_kept(struct shard *shard, const struct replica *replica, uint64_t bytes,
                          uint64_t brought_bytes, bool is_single);
/* Records the partition sizes from which recent growth is measured.  Call it a few times a
 * second. */
void promises_sample(struct shard *shard);
/* Reserves memory for the growth of a write that has just been logged, until the write is
 * applied. */
void promises_make(struct shard *shard, const struct replica *replica, const struct growth *growth);
