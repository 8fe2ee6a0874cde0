/*
 * leadership.h — which voter leads each group.
 *
 * Raft elects any voter.  A leader then transfers its leadership, as etcd's MoveLeader does:
 *
 *   - to a voter with a sound disk, if its own is full, stalled or damaged (disk_watch.h);
 *   - to a voter that is much nearer to a majority (distance_rule.h);
 *   - to the group's preferred leader (members_home), if that answers and has caught up;
 *   - at FAILOVER, before a clean stop, and before a move takes its vote.
 *
 * The second and third are *balancing*.  It moves few groups at a time, and pauses on all nodes for
 * a minute after FAILOVER.
 *
 * Read next: switchover.h, which carries a transfer out.
 */
#pragma once

#include "services/host/host_cluster.h"

struct cluster;
struct leadership;
struct peer_event;
struct replica;

/* RAFT channel: leadership is being moved by hand, leave it where it is put.  Body: u32 for how
 * many ms, u8 1: the sender is about to stop, give it none. */
enum { PEER_FRAME_STAY = 2, STAY_BYTES = 5 };

struct leadership *leadership_new(void);
void leadership_free(struct leadership *leadership); /* NULL is allowed */
/* The coordinator calls this at each tick. */
void leadership_step(struct cluster *cluster);
/* Returns whether the frame was a STAY. */
bool leadership_on_frame(struct cluster *cluster, const struct peer_event *event);

/* Hands over leadership of a group, unless that was tried just now. */
void leadership_hand_over(struct cluster *cluster, struct replica *replica, uint64_t target);

/* An operator moves leadership away from this node: of one group, or of all (group UINT32_MAX).
 * target: who shall lead; 0: whoever is best placed. */
enum host_failover leadership_failover(struct cluster *cluster, uint32_t group, uint64_t target);

/* What an operator has asked for before (FAILOVER) is over: leaders go home, here and elsewhere.
 * Returns how many partitions are led by another node than they should, as far as this one knows.
 */
uint32_t leadership_rebalance(struct cluster *cluster);

/* Whether the member is going to be given a group to lead, as soon as it has caught up. */
bool leadership_will_lead(struct cluster *cluster, uint64_t number);

/* Tells the linked members that a clean stop has begun. */
void leadership_announce_stop(struct cluster *cluster);
/* A clean stop: leadership goes to others first.  True when there is nothing left to hand over, or
 * nobody to take it, or it took too long. */
bool leadership_may_stop(struct cluster *cluster);
