/*
 * demand.h — whether the data of a cluster with `groups on-demand` asks for a split, and what the
 * operator is told about its one group.
 *
 * Each node knows how near its own data is to half of its memory.  While there are nodes without a
 * replica, it tells the others.  When any is there, the leader of the meta group begins a split
 * (regrouping.h).  The layout that this commits is the record of the decision: members.h keeps a
 * cluster split, whatever becomes of its data.  So nothing here has to survive a restart.
 *
 * No split spreads a family of keys (base/families.h), so a node warns of one that grows large.
 *
 *   DEMAND   u32 percent, u64 requests, u64 those that would span groups       on the RAFT channel
 */
#pragma once

#include "base/limits.h"
#include "request/front/spanning.h"

#include <stdbool.h>
#include <stddef.h>

struct cluster;
struct peer_event;

enum { PEER_FRAME_DEMAND = 62 };

struct demand_report {
    uint64_t node;
    uint32_t percent; /* its data, of the size that asks for a split */
    struct spanning_tally tally;
};

/* What the log has said last. */
enum demand_stage { DEMAND_NONE, DEMAND_FAR, DEMAND_NEAR, DEMAND_DUE };

/* All zero at first. */
struct demand {
    struct demand_peer {
        struct demand_report report;
        uint64_t until_ms;     /* so long it counts */
        uint64_t told_link;    /* on which it has our report */
    } peers[MEMBERS_MESH_MAX]; /* by place in the list; more members are split anyway */
    uint32_t percent;
    uint64_t overhead; /* of this node's memory, smoothed */
    uint64_t stepped_ms, tell_ms, age_ms;
    enum demand_stage stage;
    /* The log has said that these families are large. */
    bool is_family_large[FAMILY_NAMES_MAX];
    uint64_t test_bytes; /* for tests: the size that asks for a split, unless 0 */
};

/* The size of a node's data that asks for a split.  `overhead` counts against `limit`, too. */
uint64_t demand_threshold(uint64_t limit, uint64_t overhead);
/* A split is for good, so a brief overhead must not cause one.  The overhead that counts falls to
 * the sample at once, and rises towards it by at most `limit` in a minute. */
uint64_t demand_overhead(uint64_t before, uint64_t sample, uint64_t limit, uint64_t elapsed_ms);

/* A few times a second, after memory was sampled.  machine_bytes: for a node without a limit. */
void demand_step(struct cluster *cluster, uint64_t machine_bytes);
/* True: the frame was for us. */
bool demand_on_frame(struct cluster *cluster, const struct peer_event *event);

/* Some node's data, or the number of nodes, asks for a split. */
bool demand_is_there(const struct cluster *cluster);
/* Returns how many groups there should be, under any value of the setting `groups`. */
uint32_t demand_groups(struct cluster *cluster);
/* Returns whether this node has another number of groups than that. */
bool demand_needs_regrouping(struct cluster *cluster);

/* Both 0 unless the cluster is one group that could split on demand with the nodes that it has. */
struct demand_figures {
    uint32_t data_percent, spanning_percent;
};
struct demand_figures demand_figures(const struct cluster *cluster);
/* Why the cluster is one group, how near a split is, and how to have it now.  "": it has several,
 * or one node. */
void demand_explain(const struct cluster *cluster, char *out, size_t size);
