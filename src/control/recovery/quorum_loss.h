/*
 * quorum_loss.h — CLUSTER RECOVER: groups whose majority is lost for good go on with what is left.
 *
 * Only an operator can know that a disk is gone, so nothing here begins by itself.  The meta group
 * may be among the victims, so nothing here needs a leader: the node that was asked does it.
 *
 *   ASK      to every member that was not named as lost; all of them have to answer
 *   REPORT   how far each of its replicas has come
 *   FORGET   tells every survivor which groups may have lost entries (lost_entries.h)
 *   ORDER    the best replica of each group without a majority (quorum_loss_plan.h) takes a new
 *            term without votes, and logs a configuration of the survivors.  The usual moves then
 *            bring the group back to its replication factor
 *   fence    the leader of the meta group strikes the lost disks off the list: should one turn up
 *            after all, it is refused
 *
 * All that lasts is in the logs.  A command that was cut short can be sent again.  The automatic
 * recovery yields to it (power_loss.h).
 *
 * Read next: quorum_loss_plan.h, cluster/raft/election.c (raft_force).
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/node_set.h"

struct cluster;
struct peer_event;
struct quorum_loss;
struct reply;

/* RAFT channel.  Replicas stand as in quorum_loss_plan.h. */
enum {
    PEER_FRAME_LOSS_ASK = 52,    /* u64 id */
    PEER_FRAME_LOSS_REPORT = 53, /* u64 id, u64 epoch of the members, all replicas */
    PEER_FRAME_LOSS_ORDER = 54,  /* u8 count, (u64 number, u64 incarnation) of the lost, replicas */
    /* From version 0.7 on, this has the orders of all groups that are incomplete or empty. */
    PEER_FRAME_LOSS_FORGET = 198,
};

struct quorum_loss *quorum_loss_new(void);
void quorum_loss_free(struct quorum_loss *loss); /* NULL is allowed */

/* named: by place in the list of members.  False: `error` says why not. */
MUST_USE bool quorum_loss_begin(struct cluster *cluster, const struct node_set *named,
                                struct buffer *error);
bool quorum_loss_is_over(const struct cluster *cluster);
/* Once it is over. */
void quorum_loss_answer(const struct cluster *cluster, struct reply *reply);

/* Each iteration. */
void quorum_loss_step(struct cluster *cluster);
/* Events of the RAFT links.  True: the frame was for us. */
bool quorum_loss_on_frame(struct cluster *cluster, const struct peer_event *event);
