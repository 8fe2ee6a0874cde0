/*
 * fit.h — whether data fits on a node.  Pure.
 *
 * A full replica stops the writes of its whole group, or makes a cache evict on all replicas.  So a
 * node takes a group only if it is at most FIT_PERCENT full afterwards, by each limit that it has.
 * These exceptions keep that rule from costing replicas:
 *
 *   - A new node takes as much as any node holds that is no larger.  If none is larger, it also
 *     takes every group that is short of a voter without it.
 *   - A cache is always full, so its memory refuses nothing.  It evicts instead.
 *   - A node whose share fits in the end may be a little fuller on the way there.
 *
 * A node is *too small* if it has no data yet, is smaller than the nodes that have, and its share
 * does not fit.  It takes nothing at all, because every group that it took would be held to its
 * size.
 *
 * Read next: control/status/intake.h, where a node applies this to itself.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum resource {
    /* The data with its tables and indexes counts against `maxmemory`. */
    RESOURCE_MEMORY,
    /* With `max-data` the data alone counts against that limit instead. */
    RESOURCE_DATA,
    /* What cannot go to the disk then counts against `maxmemory`. */
    RESOURCE_RESIDENT,
    /* Two generations of snapshots take space on the disk. */
    RESOURCE_DISK,
    RESOURCES,
};

/* This is how many bytes some data takes of each resource. */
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
    /* A limit of 0 is none. */
    struct footprint limit;
    /* The node would use so much without any data. */
    struct footprint fixed;
    /* Its data takes so much now. */
    struct footprint held;
    uint32_t weight;
    /* Its policy may evict any key. */
    bool is_cache;
};

enum fit_stage {
    /* The node was found too small, and the placement leaves it out. */
    FIT_LEFT_OUT,
    /* It votes in no group with data. */
    FIT_EMPTY,
    /* It was empty, and has only a part of its share so far. */
    FIT_FILLING,
    FIT_SERVING,
};

struct fit_question {
    struct fit_node node;
    enum fit_stage stage;
    /* The placement gives the node so much in all. */
    struct footprint share;
    /* Copies are on their way to the node, and are not given up for a little growth. */
    bool has_begun;
    /* A cache may shrink to make room. */
    bool may_evict;
    /* These are the other nodes that have data. */
    const struct fit_node *holders;
    uint32_t holders_count;
};

struct fit {
    struct fit_node node;
    bool is_too_small;
    /* The node may fill up to this level.  UINT64_MAX is any level. */
    struct footprint ceiling;
    /* The node has as much of this resource as some holder, and as each of them. */
    bool matches_one[RESOURCES], matches_all[RESOURCES];
};

/* Why the node is asked to take a group. */
enum fit_claim {
    FIT_NEW_COPY,
    /* The copy has begun, and is not given up for a little growth. */
    FIT_BEGUN_COPY,
    /* The node is new, and the group is short of a voter without it. */
    FIT_REPLACEMENT,
};

struct fit fit_judge(const struct fit_question *question);
/* Returns whether the node may take a group, if it then holds `after` in all. */
bool fit_takes(const struct fit *fit, const struct footprint *after, enum fit_claim claim);
/* Returns by how much each limit would have to rise for the node to hold `after`. */
struct footprint fit_lack(const struct fit *fit, const struct footprint *after,
                          enum fit_stage stage);
