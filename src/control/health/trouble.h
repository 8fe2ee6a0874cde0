/*
 * trouble.h — what needs a person and would show nowhere else: replicas that stand still although
 * their leader has more for them, replicas that are far behind, and groups without a majority.
 *
 * Which replicas stand still, only their leaders see: each node tells all others what it sees, so
 * that every node can name them (NODES, INFO, the log).  That a group has no leader every node sees
 * by itself.  Nothing is decided by any of this.
 *
 * A node that is not ALIVE is not counted: its state says enough.  Neither is one that waits for
 * snapshots while some arrive.
 *
 * Read next: trouble_wire.h, liveness.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "control/health/disk_watch.h"
#include "control/health/trouble_wire.h"

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct peer_event;
struct replica;
struct trouble;

enum { PEER_FRAME_TROUBLE = 8 }; /* RAFT channel */

struct trouble *trouble_new(uint32_t replicas);
void trouble_free(struct trouble *trouble); /* NULL is allowed */
/* A few times a second. */
void trouble_step(struct cluster *cluster);
/* What this node says of itself has changed: the others are told at once. */
void trouble_hurry(struct cluster *cluster);
/* Events of the RAFT links.  True: the frame was for us. */
bool trouble_on_frame(struct cluster *cluster, const struct peer_event *event);

/* For reports: what this node says, borrowed; what another one says (false: malformed). */
struct slice trouble_own(const struct cluster *cluster);
MUST_USE bool trouble_take(struct cluster *cluster, uint64_t from, struct slice bytes);

/* Sums up what all leaders say of the node's replicas.  One stands still if it has not moved for
 * ten seconds although its leader has more for it. */
struct trouble_item trouble_of(const struct cluster *cluster, uint64_t node);

/* What the node says of its disk, and whether things go wrong on it on purpose (FAULT). */
enum disk_state trouble_disk(const struct cluster *cluster, uint64_t node);
bool trouble_has_faults(const struct cluster *cluster, uint64_t node);

/* Somebody leads the group, as far as this node knows. */
bool trouble_has_leader(const struct cluster *cluster, const struct replica *replica);

struct trouble_quorum {
    uint32_t groups;     /* without a leader for a while, as a majority does not answer */
    uint32_t partitions; /* of these */
    bool is_meta;        /* the cluster itself is without one, too */
    uint64_t since_ms;   /* of raft's clock: the first of them; 0: all have one */
};
/* Of the groups that the node holds; node 0: of all. */
struct trouble_quorum trouble_quorum(const struct cluster *cluster, uint64_t node);

/* The groups are others now. */
void trouble_regroup(struct cluster *cluster);
