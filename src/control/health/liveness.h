/*
 * liveness.h — whether another member is alive, and whether it keeps up with a log.
 *
 * Gossip (SWIM) is the failure detector of a small cluster, and flooded reports are that of a large
 * one.  These functions hide the difference.  Their verdicts are advisory: they say when a step is
 * worth proposing, and Raft's safety does not depend on them.
 *
 * Read next: gossip.h, member_reports.h.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct replica;

enum node_state { NODE_ALIVE, NODE_SUSPECT, NODE_DEAD, NODE_LEFT };

enum node_state liveness_of(const struct cluster *cluster, uint64_t number);
const char *node_state_name(enum node_state state);
/* Returns for how long this node has seen the member continuously alive, or 0 if it is not
 * alive. */
uint64_t liveness_alive_ms(const struct cluster *cluster, uint64_t number);
/* Returns the uptime of the member's process if the member has reported it, and otherwise
 * liveness_alive_ms. */
uint64_t liveness_uptime_ms(const struct cluster *cluster, uint64_t number);
/* Returns the release that the member runs, or "" if it has not said so yet. */
const char *liveness_version(const struct cluster *cluster, uint64_t number);

/* A follower that lacks at most this many log entries counts as caught up. */
enum { CAUGHT_UP_ENTRIES = 1000 };
/* Returns whether follower `number` of a group that this node leads has answered recently, and
 * lacks at most `entries` log entries. */
bool liveness_keeps_up(const struct cluster *cluster, const struct replica *replica,
                       uint64_t number, uint64_t entries);
