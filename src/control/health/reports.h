/*
 * reports.h — how the members of a large cluster know of each other without being linked.
 *
 * Up to MEMBERS_MESH_MAX members tell each other everything directly, and all follow the meta
 * group's log.  With more, a node keeps links only to its neighbours (cluster/swim/neighbours.h)
 * and to those that it shares a group with.  Gossip watches the neighbours alone.  Two things are
 * flooded (flood.h):
 *
 *   a report of each member   what it leads, its health, its room, and its verdicts on neighbours;
 *                             anew whenever that changes (report_wire.h)
 *   the meta group's state    who is not in that group takes it like a snapshot
 *
 * A member's state follows from the reports, so all come to the same.  A verdict counts until the
 * member reports a higher incarnation, which it does when it hears of one.  It is DEAD when two
 * others say so, or this node; SUSPECT when anybody doubts it, or when no chain of living
 * neighbours leads to it: then its death would have no witness that this node hears.
 *
 * Read next: reports_internal.h.
 */
#pragma once

#include "control/health/liveness.h"

struct cluster;
struct node_set;
struct peer_event;
struct reports;

struct reports *reports_new(struct cluster *cluster);
/* When the links know the members: asks for those that have to be heard first (identity.c). */
void reports_start(struct cluster *cluster);
void reports_free(struct reports *reports); /* NULL is allowed */

/* Events of the RAFT links.  True: the frame was for us. */
bool reports_on_peer_event(struct cluster *cluster, const struct peer_event *event);
/* Once per iteration, before anything follows the list of members: takes a later one. */
void reports_take_list(struct cluster *cluster);
/* Once per iteration, behind gossip and the coordinator. */
void reports_step(struct cluster *cluster);
uint64_t reports_deadline_ms(const struct cluster *cluster);
/* This node may have something new to say. */
void reports_hurry(struct reports *reports);
/* All are to end what FAILOVER has asked for. */
void reports_rebalance(struct reports *reports);
/* The epoch that this node says its disk has.  It lags, unless somebody waits for it. */
uint64_t reports_epoch(struct cluster *cluster, uint64_t written_epoch);

/* By place in the list of members. */
const struct node_set *reports_neighbours(struct cluster *cluster);

struct reported {
    enum node_state state;
    uint64_t since_ms;   /* in that state, of raft's clock */
    uint64_t started_ms; /* its process, in Unix time; 0: it has not reported */
    char version[32];
};
/* Of another member of a large cluster; NULL: there is no such one. */
const struct reported *reports_of(const struct reports *reports, uint64_t number);
