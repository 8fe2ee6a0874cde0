/*
 * regrouping.h — groups are split and merged while clients are served.
 *
 * When the setting `groups` asks for another number than there are, and every group is where the
 * placement wants it, the leader of the meta group begins an attempt (meta/layout.h):
 *
 *   the meta group's leader        a group's leader         every holder of a group
 *   BEGIN ------------------------> logs END, and freezes
 *                                                           has applied END in all groups that it
 *                                                           should hold, and its disk says so
 *          <----------------------------------------------- READY
 *   COMMIT, or ABORT after a second ----------------------> takes the new replicas, or thaws
 *
 * Clients of a frozen group wait, as during a change of leader.  Nothing is copied: all replicas
 * are at their END, so each node makes the new groups of what it has (replication/regroup.h).  That
 * is why an attempt needs every holder, and why no leader of an old group can still be
 * serving when a new one begins.  After a crash at any step the logs say enough: the END freezes
 * the group again, and the meta group knows how the attempt ended.
 *
 *   READY   u64 attempt, u64 the highest index in the sender's logs        on the RAFT channel
 */
#pragma once

#include "base/node_set.h"
#include "meta/members.h"

struct cluster;
struct peer_event;

enum { PEER_FRAME_READY = 95 };

/* All zero at first. */
struct regrouping {
    uint64_t attempt;  /* that the following is about */
    uint64_t began_ms; /* when this node heard of it */
    uint64_t sequence; /* what it is ready by is in the log up to here; 0: it is not ready */
    uint64_t tell_ms;
    bool is_holder;
    /* The meta group's leader. */
    struct node_set ready; /* members, by their place in the list */
    uint64_t index;        /* the highest that they have named */
    uint64_t next_ms;
    uint64_t awaited, complain_ms; /* the member that keeps it from beginning */
    uint32_t pause_ms;             /* after an attempt that failed */
};

/* After entries of the meta group were applied: the replicas follow its layout and attempts. */
void regrouping_follow(struct cluster *cluster);

/* Once per iteration. */
void regrouping_step(struct cluster *cluster);
uint64_t regrouping_deadline_ms(const struct cluster *cluster);

/* True: the frame was for us. */
bool regrouping_on_frame(struct cluster *cluster, const struct peer_event *event);

/* Those who should hold a group.  The others have nothing to end, and follow when they hear. */
struct node_set regrouping_holders(struct cluster *cluster);

/* A lone node becomes a cluster: its list of members gets the setting, and the layout for one. */
void regrouping_found(struct cluster *cluster);
