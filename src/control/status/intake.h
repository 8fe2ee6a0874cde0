/*
 * intake.h — which of the groups that the placement gives this node it has room for.
 *
 * Several leaders may want to send a group to one node at once, so that node decides, and tells
 * them (health/footprints.h).  A leader copies a group only to a node that has said that it takes
 * it, and removes a learner that no longer does (moves/rebalance.h).  No verdict concerns a voter.
 *
 * The node judges anew at each tick, by the rule in sharding/fit.h.  It counts the groups that it
 * has, then those that it has promised to take, then those that lack a replica, and then the rest.
 * The meta file remembers only whether the node is still new.
 *
 * An empty node also judges the share that it would get at a split, or if the placement did not
 * leave it out.  The leader of the meta group follows that verdict (meta/roster.h).
 *
 * Read next: moves/forecast.h.
 */
#pragma once

#include "control/health/footprint_wire.h"

struct cluster;
struct intake;

struct intake *intake_new(void);
/* NULL is allowed. */
void intake_free(struct intake *intake);

/* The coordinator calls this at each tick.  With `leads_moves`, others may wait for our sizes. */
void intake_step(struct cluster *cluster, bool leads_moves);

/* Returns what a node has said of a group.  Below cluster version 0.8 it takes any. */
enum intake_verdict intake_verdict_of(const struct cluster *cluster, uint64_t node, uint32_t group);
bool intake_is_too_small(const struct cluster *cluster, uint64_t node);

/* This is what the living members lack together. */
struct shortage {
    /* Members that the placement leaves out do not count here, because nothing waits for them. */
    uint64_t memory_bytes, disk_bytes;
    /* So many replicas of partitions are missing for lack of room. */
    uint32_t replicas;
    /* So many members are too small to get any data. */
    uint32_t small_nodes;
};
struct shortage intake_shortage(const struct cluster *cluster);
/* Appends what the node lacks, and returns true.  Returns false if it has said of no lack. */
bool intake_lack_write(const struct cluster *cluster, uint64_t node, struct buffer *out);
