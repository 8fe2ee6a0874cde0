/*
 * group_split_trigger.h — decides when a cluster with `groups on-demand` has enough data to split
 * its single group, and explains that to the operator.
 *
 * Each node knows how near its own data is to half of its memory.  While there are nodes without a
 * replica, it tells the others.  When any node reaches that size, the leader of the meta group
 * begins a split (split_merge.h).  The committed layout is the record of the decision: members.h
 * keeps a cluster split, whatever becomes of its data.  So nothing here has to survive a restart.
 *
 * No split spreads a family of keys (base/key_colocation_rules.h) over groups, so a node warns of a
 * family that grows large.
 *
 *   DEMAND   u32 percent, u64 requests, u64 those that would span groups       on the RAFT channel
 */
#pragma once

#include "base/limits.h"
#include "request/front/cross_group_request_sampler.h"

#include <stddef.h>

struct cluster;
struct peer_event;

enum { PEER_FRAME_DEMAND = 62 };

struct demand_report {
    uint64_t node;
    /* The node's data size, as a percentage of the size that triggers a split. */
    uint32_t percent;
    struct spanning_tally tally;
};

/* How close the cluster is to a split, as last logged. */
enum demand_stage { DEMAND_NONE, DEMAND_FAR, DEMAND_NEAR, DEMAND_DUE };

/* This node's view of whether the cluster's single group needs to split.  It is
 * zero-initialised. */
struct demand {
    /* The peers' reports on how close they are to needing a split, by index in the list of members.
     * A cluster with more than MEMBERS_MESH_MAX members is split anyway. */
    struct demand_peer {
        struct demand_report report;
        /* The time at which the peer's report on its need for a split expires. */
        uint64_t until_ms;
        /* The link over which this node last told the peer how close it is to needing a split. */
        uint64_t told_link;
    } peers[MEMBERS_MESH_MAX];
    uint32_t percent;
    /* This node's memory use apart from its data, smoothed over time. */
    uint64_t overhead;
    uint64_t stepped_ms, tell_ms, age_ms;
    enum demand_stage stage;
    /* For each family of keys that the option `together` keeps in one group, whether a warning
     * about its size has been logged. */
    bool is_family_large[FAMILY_NAMES_MAX];
    /* If this is not 0, it replaces the data size that triggers a split.  Only tests set it. */
    uint64_t test_bytes;
};

/* Returns the data size at which a node with the memory `limit` asks for a split.  `overhead`
 * counts against the limit too. */
uint64_t demand_threshold(uint64_t limit, uint64_t overhead);
/* Returns the smoothed memory overhead, which falls to `sample` at once but rises by at most
 * `limit` a minute.  A split is permanent, so a brief spike must not cause one. */
uint64_t demand_overhead(uint64_t before, uint64_t sample, uint64_t limit, uint64_t elapsed_ms);

/* Measures and reports how close this node is to needing a split.  Call it a few times a second,
 * after sampling memory.  `machine_bytes` is used if the node has no memory limit. */
void demand_step(struct cluster *cluster, uint64_t machine_bytes);
/* Stores another node's report on how close it is to needing a split.  Returns false if the frame
 * is of another kind. */
bool demand_on_frame(struct cluster *cluster, const struct peer_event *event);

/* Returns true if some node's data size, or the number of nodes, calls for splitting the single
 * group. */
bool demand_is_there(const struct cluster *cluster);
/* Returns how many Raft groups the cluster should have, for any value of the setting `groups`. */
uint32_t demand_groups(struct cluster *cluster);
/* Returns true if this node's number of groups differs from demand_groups, so that a split or merge
 * is due. */
bool demand_needs_regrouping(struct cluster *cluster);

/* How close the fullest node is to triggering a split, and the share of requests that would then
 * span groups.  Both are 0 unless the cluster is one group that could split on demand with its
 * present nodes. */
struct demand_figures {
    uint32_t data_percent, spanning_percent;
};
struct demand_figures demand_figures(const struct cluster *cluster);
/* Writes a text that says why the cluster has one group, how near a split is, and how to force it.
 * Writes "" if there are several groups or only one node. */
void demand_explain(const struct cluster *cluster, char *out, size_t size);
