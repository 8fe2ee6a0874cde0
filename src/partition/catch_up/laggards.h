/*
 * laggards.h — what a leader does for followers that are far behind, so that they arrive.
 *
 * It pins the segments that such a follower needs: while the follower is away, gets a copy, or
 * replays the log.  The pin ends when the disk gets short, or the follower stops gaining.  Only
 * if the pin may not last does a copy keep the log in memory too (replication/retention.c).
 *
 * After two copies in vain, the group's writers are slowed to a share of the follower's progress.
 * What they write during the third copy then fits into memory, so that it needs no log on disk.  A
 * follower that makes no progress, or whose copies keep failing, slows nobody.
 *
 * Safety depends on none of this, and another leader begins anew.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct catch_up;
struct replica;

struct laggard_view {
    /* The follower has to fetch about so many bytes of data and log. */
    uint64_t behind_bytes;
    /* It is no nearer than a minute before, or its copy has begun again. */
    bool is_not_gaining;
};

/* Returns zeros for a follower that keeps up. */
struct laggard_view laggard_view(const struct replica *replica, uint64_t node);

/* This node leads, and its Raft has forgotten entries that the follower lacks. */
bool laggard_is_offered_snapshot(const struct replica *replica, uint64_t node);

/* The follower asks for the log after `index`.  Returns false if it is to take a copy. */
MUST_USE bool laggard_gets_log(struct catch_up *catch_up, struct replica *replica, uint64_t node,
                               uint64_t index);

/* A partition begins to be sent.  All partitions of one copy have the same `asked_index`. */
void laggard_gets_partition(struct catch_up *catch_up, struct replica *replica, uint64_t node,
                            uint64_t asked_index);

/* The follower is still copying, and has got so many bytes of this copy. */
void laggard_has_copied(const struct catch_up *catch_up, struct replica *replica, uint64_t node,
                        uint64_t bytes);

/* The caller waits for catch_up->look_ms. */
void laggards_look(struct catch_up *catch_up);
