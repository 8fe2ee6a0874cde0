/*
 * node_role.h — the callbacks through which the event loop runs a node either standalone or as a
 * cluster member.
 *
 * A member drives Raft and the modules of this folder (member_role.c).  A standalone node starts
 * none of them (standalone_role.c).  Every node begins as a standalone node, and cluster_start
 * makes it a member.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct peer_event;

struct role {
    /* Handles an event on a link to another node, except the links of nodes that ask to join. */
    void (*on_peer_event)(struct cluster *cluster, const struct peer_event *event);
    /* Handles a verdict of other nodes about this node (peers_verdict), for example that it was
     * removed. */
    void (*on_verdict)(struct cluster *cluster);
    /* Each turn of the event loop calls `step` before requests run, `flush` before the log is
     * written, and `send` after that. */
    void (*step)(struct cluster *cluster);
    void (*flush)(struct cluster *cluster);
    void (*send)(struct cluster *cluster);
    /* Returns the time at which the next turn of the event loop is needed, or 0 for at once. */
    uint64_t (*deadline_ns)(const struct cluster *cluster);
    /* Returns true if a clean shutdown has nothing more to wait for. */
    bool (*may_stop)(struct cluster *cluster);
    /* Frees the modules that the role has started.  It is called after the log is closed. */
    void (*end)(struct cluster *cluster);
};

extern const struct role lone_role, member_role;
