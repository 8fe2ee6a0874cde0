/*
 * node_capacity_check.h — decides whether a node has enough memory and disk space to take a Raft
 * group.  The module is pure.
 *
 * A full replica stops the writes of its whole group, or makes a cache evict on all replicas.  So a
 * node takes a group only if it is at most FIT_PERCENT full afterwards, by each limit that it has.
 * These exceptions keep that rule from leaving groups short of replicas:
 *
 * - A new node takes as much data as any node holds that is no larger.  If no node is larger, it
 *   also takes every group that would otherwise lack a voter.
 * - A cache is always full, so it refuses nothing for lack of memory.  It evicts instead.
 * - A node whose final share fits may be a little fuller while replicas are still moving.
 *
 * A node is *too small* if it has no data yet, is smaller than the nodes that have data, and its
 * share does not fit.  It takes nothing at all, because its size would limit every group that it
 * took.
 *
 * Read next: control/status/capacity_check.h, where a node applies this to itself.
 */
#pragma once

#include <stdint.h>

enum resource {
    /* The memory of the data with its tables and indexes, which counts against `maxmemory`. */
    RESOURCE_MEMORY,
    /* The size of the data alone, which counts against `max-data` if that option is set. */
    RESOURCE_DATA,
    /* The memory that cannot be moved to disk, which counts against `maxmemory` if `max-data` is
     * set. */
    RESOURCE_RESIDENT,
    /* The disk space taken by two generations of snapshots. */
    RESOURCE_DISK,
    RESOURCES,
};

/* The number of bytes of each resource, such as memory and disk, that some data takes. */
struct footprint {
    uint64_t bytes[RESOURCES];
};

static inline void footprint_add(struct footprint *sum, const struct footprint *more)
{
    for (enum resource r = 0; r < RESOURCES; r++) {
        sum->bytes[r] += more->bytes[r];
    }
}

struct fit_node {
    /* The node's limit for each resource.  0 means unlimited. */
    struct footprint limit;
    /* The resources that the node would use without any data. */
    struct footprint fixed;
    /* The resources that the node's data takes now. */
    struct footprint held;
    uint32_t weight;
    /* True if the node's eviction policy may evict any key. */
    bool is_cache;
};

enum fit_stage {
    /* The node was found too small for its share of the data, so no Raft groups are assigned to
     * it. */
    FIT_LEFT_OUT,
    /* The node is not a voter in any group that has data. */
    FIT_EMPTY,
    /* The node started empty, and has received only part of the data that is assigned to it so
     * far. */
    FIT_FILLING,
    FIT_SERVING,
};

struct fit_question {
    struct fit_node node;
    enum fit_stage stage;
    /* The total size of all groups that the placement assigns to the node. */
    struct footprint share;
    /* True if groups are already being copied to the node.  These copies are not abandoned because
     * the data grows a little. */
    bool has_begun;
    /* True if the node may evict keys to make room, provided that its eviction policy covers all
     * keys (is_cache). */
    bool may_evict;
    /* The limits and usage of the other nodes that have data. */
    const struct fit_node *holders;
    uint32_t holders_count;
};

struct fit {
    struct fit_node node;
    bool is_too_small;
    /* The highest usage of each resource that the node may reach, or UINT64_MAX for no bound. */
    struct footprint ceiling;
    /* For each resource, whether the node's limit is as large as that of at least one node with
     * data, and of all nodes with data. */
    bool matches_one[RESOURCES], matches_all[RESOURCES];
};

/* The reason why a node is asked to take a replica of a group. */
enum fit_claim {
    FIT_NEW_COPY,
    /* The group is already being copied to the node, and the copy is not abandoned because the data
     * grows a little. */
    FIT_BEGUN_COPY,
    /* The node is new, and the group would lack a voter without it. */
    FIT_REPLACEMENT,
    /* The group is no part of the node's share, so none of the exceptions applies. */
    FIT_SUBSTITUTE,
};

struct fit fit_judge(const struct fit_question *question);
/* Returns whether the node may take a group, given that all its data would then take `after`. */
bool fit_takes(const struct fit *fit, const struct footprint *after, enum fit_claim claim);
/* Returns by how much each limit would have to rise for the node to hold `after`. */
struct footprint fit_lack(const struct fit *fit, const struct footprint *after,
                          enum fit_stage stage);
