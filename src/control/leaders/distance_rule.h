/*
 * distance_rule.h — when a leader is so far from its majority that another should lead.  Pure.
 *
 * A voter's distance is the round trip within which it reaches a majority: what the network would
 * add to each commit if it led.  Three things keep leadership from flapping:
 *
 *   a margin      A leader leaves at twice the other's distance and 20 ms.  A group goes home only
 *                 well below that.
 *   own delays    A busy loop lengthens a node's round trips, and its load would follow the group.
 *                 So they do not count.
 *   patience      The margin has to last for 5 s, and four times as long after each hand-over.
 *
 * Read next: distance.h.
 */
#pragma once

#include "cluster/raft/quorum.h"

enum {
    DISTANCE_UNKNOWN = UINT16_MAX, /* longer than any round trip */
    DISTANCE_NEAR_MS = 10,         /* a shorter one decides nothing */
};

/* A node's memory of one group. */
struct distance_watch {
    uint64_t far_since_ms; /* 0: it is not a far leader */
    uint64_t left_ms;      /* when it last handed over for that */
    uint32_t strikes;      /* how often it has done so lately */
};

/* trips_ms: from one voter to each member of the configuration, 0 to itself. */
uint32_t distance_to_majority(const struct raft_config *config,
                              const uint32_t trips_ms[RAFT_PEERS_MAX]);
/* late_ms: by how much the leader's loop has missed its timers. */
bool distance_is_far(uint32_t own_ms, uint32_t late_ms, uint32_t other_ms);
bool distance_bars_home(uint32_t own_ms, uint32_t home_ms);

/* Takes the latest verdict.  True: it is time to hand over. */
bool distance_watch_step(struct distance_watch *watch, bool is_far, uint64_t now_ms);
/* The hand-over has begun. */
void distance_watch_leave(struct distance_watch *watch, uint64_t now_ms);
