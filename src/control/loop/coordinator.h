/*
 * coordinator.h — makes of the list of members what the groups should be, one small step at a time.
 *
 * A few times a second, for each group this node leads:
 *
 *   configuration   one step towards members_target (rebalance.h)
 *   leadership      members_home leads, if it answers and has nearly all of the log.  Few at a
 *                   time; none for a minute after an operator has moved leadership (FAILOVER).
 *                   But no node leads that is much farther from a majority than another
 *                   (distance_rule.h).
 *
 * Only leaders act and every step goes through the group's own log, so nothing has to be agreed on
 * beyond the list of members.
 *
 * Whether another node is there, gossip says (gossip.h); whether it is to be reached elsewhere than
 * the list says, the links.
 *
 * Read next: members.h, consensus.h.
 */
#pragma once

#include "base/compiler.h"
#include "meta/members.h"
#include "network/peer/protocol_peer.h"
#include "services/host/host_cluster.h"

struct coordinator;
struct cluster;
struct peer_event;
struct replica;

/* RAFT channel: leadership is being moved by hand, leave it where it is put.  Body: u32 for how
 * many ms, u8 1: the sender is about to stop, give it none. */
enum { PEER_FRAME_STAY = 2, STAY_BYTES = 5 };

enum node_state { NODE_ALIVE, NODE_SUSPECT, NODE_DEAD, NODE_LEFT };

/* written_index: of the list of members that the meta file holds.  is_settled: no replica of this
 * node is suspect. */
struct coordinator *coordinator_new(uint64_t written_index, bool is_settled);
void coordinator_free(struct coordinator *coordinator); /* NULL is allowed */

/* Once per iteration of a member's loop. */
void coordinator_step(struct cluster *cluster);
uint64_t coordinator_deadline_ms(const struct coordinator *coordinator);
/* The list of members has changed: the next step is due. */
void coordinator_hurry(struct coordinator *coordinator);
/* What FAILOVER has asked for is over. */
void coordinator_end_stay(struct coordinator *coordinator);
/* A link to or from a member is up: what it says of itself, its address above all, is the latest.
 */
void coordinator_on_hello(struct cluster *cluster, const struct peer_event *event);
/* Events of the RAFT links.  True: the frame was for the coordinator. */
bool coordinator_on_peer_event(struct cluster *cluster, const struct peer_event *event);

enum node_state coordinator_state(const struct cluster *cluster, uint64_t number);
const char *coordinator_state_name(enum node_state state);
/* Since when it has been alive without a break, as far as this node knows; 0: it is not. */
uint64_t coordinator_alive_ms(const struct cluster *cluster, uint64_t number);
/* How long its process runs, by its own word; as coordinator_alive_ms before it has said any.
 * 0: it is not alive. */
uint64_t coordinator_uptime_ms(const struct cluster *cluster, uint64_t number);
/* What a member said of itself in its last HELLO; "" when it has said nothing yet. */
const char *coordinator_version(const struct cluster *cluster, uint64_t number);
/* From the member's last HELLO, or this node's options.  All 0 if it has never been linked. */
struct peer_ports coordinator_ports(const struct cluster *cluster, uint64_t number);

/* A member as its last HELLO showed it; false: it has said nothing yet. */
bool coordinator_heard_at(const struct cluster *cluster, const struct member *listed,
                          struct member *out_now);

enum { COORDINATOR_READY_ENTRIES = 1000 }; /* who lacks no more than that has caught up */
/* Of a group this node leads: the peer answered lately and lacks no more entries than that. */
bool coordinator_peer_is_close(const struct cluster *cluster, const struct replica *replica,
                               uint64_t number, uint64_t entries);
/* Hands over leadership of a group, unless that was tried just now. */
void coordinator_hand_over(struct cluster *cluster, struct replica *replica, uint64_t target);

/* An operator moves leadership away from this node: of one group, or of all (group UINT32_MAX).
 * target: who shall lead; 0: whoever is best placed. */
enum host_failover coordinator_failover(struct cluster *cluster, uint32_t group, uint64_t target);

/* What an operator has asked for before (FAILOVER) is over: leaders go home, here and elsewhere.
 * Returns how many partitions are led by another node than they should, as far as this one knows.
 */
uint32_t coordinator_rebalance(struct cluster *cluster);

/* Whether the member is going to be given a group to lead, as soon as it has caught up. */
bool coordinator_will_lead(struct cluster *cluster, uint64_t number);

/* Tells the linked members that a clean stop has begun. */
void coordinator_announce_stop(struct cluster *cluster);
bool coordinator_is_stopping(const struct cluster *cluster, uint64_t number);
/* A clean stop: leadership goes to others first.  True when there is nothing left to hand over, or
 * nobody to take it, or it took too long. */
bool coordinator_may_stop(struct cluster *cluster);
