/*
 * blocked_tally.h — counts this node's blocked clients and the keys that they wait for, as they
 * come and go, so that INFO has to visit none of them.
 */
#pragma once

#include "base/hash_index.h"
#include "services/host/node_stats.h"

struct conn_waiter;

/* A tally that has nothing but its seed is empty. */
struct blocked_tally {
    uint64_t seed;
    struct host_blocked counts;
    /* The keys that clients wait for.  Keys with the same hash count as one. */
    struct hash_index keys;
};

/* All clients must have been removed. */
void blocked_tally_deinit(struct blocked_tally *tally);
void blocked_tally_add(struct blocked_tally *tally, const struct conn_waiter *waiter);
void blocked_tally_remove(struct blocked_tally *tally, const struct conn_waiter *waiter);
