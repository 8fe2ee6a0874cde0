/*
 * regrouping.h — groups are split and merged while clients are served.
 *
 * CockroachDB splits one range by an entry in its log.  Here all groups change at once, by a
 * two-phase commit whose record is in the meta group: END prepares, and READY is a node's vote.
 * Like a merge there, it needs every replica, and groups that merge must be on the same nodes.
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
 * The attempt's own states are replicated (meta/layout.h).  A node's part in it is kept in memory,
 * and begins anew with each attempt and each start:
 *
 *   WATCHING ── it should hold a group ──> ENDING ──> SYNCING ──> READY
 *
 *   READY   u64 attempt, u64 the highest index in the sender's logs        on the RAFT channel
 */
#pragma once

#include "base/node_set.h"
#include "meta/members.h"

struct cluster;
struct peer_event;

enum { PEER_FRAME_READY = 95 };

enum regrouping_state {
    /* The node has no vote, and only follows the outcome. */
    REGROUPING_WATCHING,
    /* It waits until it has applied the END of each group that it should hold. */
    REGROUPING_ENDING,
    /* It has logged that those ENDs are committed, and waits for its disk. */
    REGROUPING_SYNCING,
    /* It repeats its vote until the attempt is over. */
    REGROUPING_READY,
};

/* All zero at first. */
struct regrouping {
    /* The fields up to `index` describe this attempt, the latest that the node has seen. */
    uint64_t attempt;
    enum regrouping_state state;
    /* The node heard of the attempt at this time. */
    uint64_t began_ms;
    /* From SYNCING on, the log must be synced up to here before a READY is sent. */
    uint64_t sequence;
    /* No READY is sent before this time. */
    uint64_t tell_ms;

    /* The rest serves the leader of the meta group.  These members have voted, by position. */
    struct node_set ready;
    /* This is the highest log index that they have named. */
    uint64_t index;
    /* No attempt begins before this time. */
    uint64_t next_ms;
    /* This member keeps an attempt from beginning, and the log names it at `complain_ms`. */
    uint64_t awaited, complain_ms;
    /* The pause between attempts doubles with each one that is aborted. */
    uint32_t pause_ms;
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
