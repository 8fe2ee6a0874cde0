/*
 * distance.h — how far each voter of a group is from a majority (distance_rule.h).
 *
 * Every second a node takes the shortest round trip that each of its links has had.  While one of
 * them is slow it tells them all to the nodes that it is linked to, so a quick cluster sends
 * nothing.  Only the choice of leaders rests on this.
 *
 * Read next: leadership.h (who hands over), replication/timing.h (who measures).
 */
#pragma once

#include "control/leaders/distance_rule.h"

struct cluster;
struct distances;
struct peer_event;

/* RAFT channel.  For each link of the sender: u64 the member's number, u16 the round trip in ms. */
enum { PEER_FRAME_ROUND_TRIPS = 61 };

struct distances *distances_new(void);
void distances_free(struct distances *distances);
/* After each timing_measure, which came late_ms after its time. */
void distances_step(struct distances *distances, const struct cluster *cluster, uint64_t late_ms);
/* Events of the RAFT links.  True: the frame was for us. */
bool distances_on_frame(struct distances *distances, const struct cluster *cluster,
                        const struct peer_event *event);

/* Of a member of the configuration, which may be this node; or DISTANCE_UNKNOWN. */
uint32_t distance_of(const struct distances *distances, const struct raft_config *config,
                     uint64_t node);
/* Some node has a slow link. */
bool distances_matter(const struct distances *distances);
/* The most by which a step was late while this node's round trips were taken. */
uint32_t distances_late_ms(const struct distances *distances);
