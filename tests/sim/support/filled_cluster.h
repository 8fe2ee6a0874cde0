/*
 * filled_cluster.h — for tests: a cluster (small_cluster.h) in which k and {k}other are "right",
 * and stay so.
 */
#pragma once

#include "support/small_cluster.h"

static const char RIGHT[] = "$5\r\nright\r\n";

static inline struct several fill(struct several nodes)
{
    CHECK(begins(ASK(nodes.leader, "MSET", "k", "right", "{k}other", "right"), "+OK"));
    wait_ms(&nodes, 2000);
    return nodes;
}

static inline struct several filled(uint64_t seed, uint32_t count)
{
    return fill(several_new(seed, count));
}

static inline void end_all_right(const struct several *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        const struct machine *machine = nodes->machines[i];
        CHECK(replica_on(nodes, machine)->is_vacant || holds(nodes, machine, "k"));
        CHECK(begins(ASK(nodes->machines[i], "GET", "k", "ANY"), RIGHT));
        CHECK(begins(ASK(nodes->machines[i], "GET", "k", "STRONG"), RIGHT));
        CHECK(begins(ASK(nodes->machines[i], "GET", "k", "ALL"), RIGHT));
    }
    several_free(nodes);
}
