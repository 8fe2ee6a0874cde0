/*
 * switchover.h — a planned handover of the first partition, whose leader is Sentinel's master.
 *
 * At +switch-master, libraries such as go-redis close their connections to the old master, and send
 * what is unanswered to the new one.  So if any node has a subscriber of that event, the old master
 * sees to it that no unanswered write has run:
 *
 *   finishing      new requests wait (request/front/barring.h); writes and transactions end
 *   transferring   Raft moves the leadership
 *   announced      the nodes publish the event, and clients close
 *
 * Then it drops the writes of those that have closed, and serves the others.  All of that takes at
 * most SWITCHOVER_MS_MAX, of which transactions get half.  A write may need longer, because it
 * waits for another group that is moving.  If its connection is held, it prolongs the first state,
 * by SWITCHOVER_PROLONG_MS_MAX at most.
 *
 * A busy client may need longer to act on the event, so one state follows:
 *
 *   lingering      only the writes of libraries that are known to leave go on waiting
 *
 * It ends when those have left, or at SWITCHOVER_LINGER_MS_MAX.  Times are Raft's.
 *
 * Groups that are frozen for a split or merge can finish no write.  So a handover is deferred
 * until that attempt is over, and this node leads again.
 *
 * Read next: node/sentinel.h, which publishes the event.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct peer_event;
struct replica;

/* RAFT channel, to the master, without a body: the sender has a subscriber of +switch-master. */
enum { PEER_FRAME_LISTENERS = 185 };

enum switchover_state {
    SWITCHOVER_NONE,
    SWITCHOVER_DEFERRED,
    SWITCHOVER_FINISHING,
    SWITCHOVER_TRANSFERRING,
    SWITCHOVER_ANNOUNCED,
    SWITCHOVER_LINGERING,
};

/* It begins as zeros. */
struct switchover {
    enum switchover_state state;
    /* This node is to take over. */
    uint64_t target;
    uint64_t began_ms;
    /* Slow writes have added so much time to FINISHING.  A stop adds it to its own limits. */
    uint64_t prolonged_ms;
    /* The states FINISHING and ANNOUNCED end at this time, unless work is still under way. */
    uint64_t until_ms;
    /* The next step is due at this time. */
    uint64_t step_ms;
    /* Another node is known to have a subscriber until this time. */
    uint64_t heard_until_ms;
    /* This node last told that master of its own subscribers at that time. */
    uint64_t told_node, told_ms;
};

static inline bool switchover_holds_all(const struct switchover *switchover)
{
    return switchover->state >= SWITCHOVER_FINISHING && switchover->state <= SWITCHOVER_ANNOUNCED;
}

/* Hands over a group that this node leads: at once, or when its clients are ready for that.  False:
 * it cannot be handed to that node now. */
bool switchover_transfer(struct cluster *cluster, struct replica *replica, uint64_t target);
/* Whether the group's transfer is decided, and has not begun yet. */
bool switchover_is_pending(const struct cluster *cluster, const struct replica *replica);
/* Once per iteration. */
void switchover_step(struct cluster *cluster);
/* UINT64_MAX: the loop need not wake for it. */
uint64_t switchover_deadline_ms(const struct switchover *switchover);
/* A frame of a RAFT link: true when it was for this module. */
bool switchover_on_frame(struct cluster *cluster, const struct peer_event *event);
