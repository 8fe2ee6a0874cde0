/*
 * role.h — what a node runs beside its shard and its cluster port: the loop's half of the seam.
 *
 * A member drives Raft and the modules of this folder (member.c).  A lone node has started none of
 * them (lone.c).  Every node begins as a lone one, and cluster_start changes that.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct peer_event;

struct role {
    /* Of a link that is not a newcomer's. */
    void (*on_peer_event)(struct cluster *cluster, const struct peer_event *event);
    /* Others have said something of this node (peers_verdict). */
    void (*on_verdict)(struct cluster *cluster);
    /* In this order in each iteration: before requests run, and before and behind the log's
     * write. */
    void (*step)(struct cluster *cluster);
    void (*flush)(struct cluster *cluster);
    void (*send)(struct cluster *cluster);
    /* When it wants the next one; 0: at once. */
    uint64_t (*deadline_ns)(const struct cluster *cluster);
    /* A clean stop has nothing more to wait for. */
    bool (*may_stop)(struct cluster *cluster);
    /* Frees what was started, once the log is closed. */
    void (*end)(struct cluster *cluster);
};

extern const struct role lone_role, member_role;
