/*
 * eviction_policy.h — decides which keys this node may evict.
 *
 * A leader evicts on all replicas, so one node with the configuration file of a cache could empty a
 * database.  A policy from a file or a flag therefore reaches only as far as most members' policies
 * do.  Members whose policy is not known (peers_evicts) are left out.  So a cache whose nodes agree
 * evicts whoever is down, and a leader has always heard from its voters.
 *
 * A policy from CONFIG SET needs no majority, because a client that is written for one Redis sends
 * that to one node.
 *
 * Read next: partition/memory/evict.h.
 */
#pragma once

#include "network/peer/protocol_peer.h"

struct node;

struct eviction_policy {
    /* True once CONFIG SET has named maxmemory-policy. */
    bool is_ordered;
    /* True if the other members allow less than this node's option. */
    bool is_overruled;
    /* What the majority allows.  It is used only while the option is overruled. */
    enum peer_evicts allowed;
    /* The value of peers_evicts_news at the last count. */
    uint64_t news;
};

/* Counts the members' policies anew, and tells them of a change in this node's. */
void eviction_policy_count(struct node *node);
/* Returns true if the policy in force evicts any keys. */
bool eviction_policy_evicts(const struct node *node);
/* Passes the limit and the policy in force to `node->evict`.  Returns true if they have changed. */
bool eviction_policy_follow(struct node *node);
