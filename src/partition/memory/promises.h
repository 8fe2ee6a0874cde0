/*
 * promises.h — memory that logged writes are going to take when they are applied.
 *
 * A measurement of the node's room (db/room.h) does not show it yet.  So the leader adds up
 * the growth of what it logs (types/generic/growth.h), and forgets it when that has been applied.
 *
 *   a plain write    is logged as it is while all promises fit into a quarter of the room;
 *                    otherwise it runs over an overlay
 *   an overlay       is logged if its exact growth fits beside the promises; otherwise its request
 *                    gets OOM
 *
 * Replicas only apply what the leader has logged, so they need no decision of their own.  With
 * several groups, each replica's node may lead others and promise the same room there; so a leader
 * counts its promises once for each replica.  Its own writes may be applied before those of the
 * other leaders arrive, so it also keeps room for each of them to match its recent growth.
 *
 * Read next: request/exec/leader/attempt.c, partition/overlay.c.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct evict;
struct growth;
struct replica;
struct shard;

struct promises {
    struct evict *evict;           /* borrowed; NULL: the shard belongs to no node */
    struct group_promises *groups; /* owned, by first partition; NULL until there is a promise */
    uint64_t ever_bytes;           /* the sum of all that were made */
    uint64_t pieces_bytes;         /* the growth of changes whose pieces are being logged */
};

/* The growth of what the group has logged and not applied. */
struct growth promises_open(struct shard *shard, const struct replica *replica);
/* Whether a write with this estimate may be logged as it is. */
bool promises_are_safe(struct shard *shard, const struct replica *replica, uint64_t bytes);
/* Whether effects that make the data grow by `bytes` may be logged.  `brought_bytes` is the size of
 * their requests if one of those pads, copies or unpacks, and else 0.  `is_single`: they are those
 * of one request. */
bool promises_can_be_kept(struct shard *shard, const struct replica *replica, uint64_t bytes,
                          uint64_t brought_bytes, bool is_single);
/* To be called a few times a second: notes the sizes from which recent growth is measured. */
void promises_sample(struct shard *shard);
/* To be called after the write was logged. */
void promises_make(struct shard *shard, const struct replica *replica, const struct growth *growth);
