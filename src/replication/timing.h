/*
 * timing.h — silence that is no failure: slow links, and nodes that run a long command.
 *
 * Slow links.  The round trip to each member is measured.  Whatever waits for an answer (a leader
 * for its majority, a candidate for votes) waits longer by the slack that follows from the slowest.
 * Followers wait for heartbeats, which come as often over a slow link as over a quick one: so a
 * leader that dies is missed as soon as ever.
 *
 * Long commands.  While one keeps the loop away, a thread (io/linux/io_standby.h) tells the others
 * that this node is busy.  They neither replace it as a leader nor step down for lack of its
 * answers, and when it is back it does not hold the time against them.  That ends after
 * RAFT_BUSY_MS_MAX.  A process that dies or is stopped says nothing, and is missed as soon as ever.
 *
 * Only timeouts change.  Promises and leases do not, so no guarantee rests on any of this.
 *
 * Read next: cluster/raft/election.c.
 */
#pragma once

#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct consensus;
struct peer_event;

enum { PEER_FRAME_BUSY = 51 }; /* RAFT channel; no body */

struct link_timing {
    uint64_t node;
    uint32_t sample_ms;     /* the latest round trip */
    uint32_t round_trip_ms; /* the shorter of the latest two: a node may just have been busy */
    bool is_slow;           /* as last logged */
};

struct timing {
    struct link_timing links[PEER_MEMBERS_MAX]; /* by place among the peers */
    uint32_t slack_ms;
    uint64_t busy_ms;       /* so long this node has been busy, in all ... */
    uint64_t excused_ms;    /* ... and so much of that its replicas know */
    uint64_t busy_until_ns; /* counted up to here */
};

/* A few times a second. */
void timing_measure(struct consensus *consensus);
/* To the member; 0: not known, or no link. */
uint32_t timing_round_trip_ms(const struct consensus *consensus, uint64_t node);

/* How often timing_say_busy is to be called while a command runs. */
uint32_t timing_busy_period_ms(const struct consensus *consensus);
/* A command runs, in an iteration that began at since_ns. */
void timing_say_busy(struct consensus *consensus, uint64_t since_ns, uint32_t cluster_version);
/* Before timers are looked at. */
void timing_excuse(struct consensus *consensus);
/* Events of the RAFT links.  True: the frame was for us. */
bool timing_on_frame(struct consensus *consensus, const struct peer_event *event);
