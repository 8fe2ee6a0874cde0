/*
 * power_loss.h — a cluster returns by itself after most of its voters have lost power.
 *
 * With a relaxed appendfsync those replicas are suspects, and would wait for a leader for ever.  If
 * every log is still there, a person could only do what this module does: go on with the best one.
 * power_loss_plan.h says when that is safe.  All other cases wait for CLUSTER RECOVER.
 *
 *   survey   A node with a leaderless suspect asks all members for reports, in rounds.  The nodes
 *            that it asks do the same, because one that kept its power may have the best log.
 *   vote     The node with a group's best log asks for votes in its next rounds.  A node that votes
 *            forgets what it has heard of the lost entries.
 *   lead     With the votes of all, the candidate leads.  Its first write raises all versions.
 *   vouch    When that write is synced, the suspects may catch up and count again.
 *
 * CLUSTER RECOVER relies on the old voters never having a majority again, so the two exclude each
 * other.  A node that reports to that command drops the votes that it has collected, withdraws its
 * own, and gives none until all reports must have been made.  A vote after that cancels the
 * command's orders for it.
 *
 * Nothing is stored but Raft's state, so an attempt that is interrupted just begins again.
 *
 * Read next: cluster/raft/restore.c, power_loss_plan.h, quorum_loss.h.
 */
#pragma once

#include "control/recovery/power_loss_plan.h"

struct cluster;
struct peer_event;
struct power_loss;
struct replica_log;

/* These frames use the RAFT channel. */
enum {
    /* u64 round, u8 whether the sender has a leaderless suspect, and for each group the u64 term in
     * which it wants a vote (or 0) and the u64 last index of its log. */
    PEER_FRAME_POWER_ASK = 196,
    /* u64 round, and a report (power_loss_plan.h). */
    PEER_FRAME_POWER_REPORT = 197,
};

/* Recovery judges only the log.  This adds the doubts about the directory as a whole, before the
 * replicas are made. */
void power_loss_add_doubts(const struct cluster *cluster, struct replica_log *logs, uint32_t count);

struct power_loss *power_loss_new(const struct cluster *cluster);
void power_loss_free(struct power_loss *power);

/* The loop calls it in each turn. */
void power_loss_step(struct cluster *cluster);
/* Sees the frames of the RAFT links, and returns true for its own. */
bool power_loss_on_frame(struct cluster *cluster, const struct peer_event *event);

/* This node reports to CLUSTER RECOVER, and neither votes nor wins before `until_ms`. */
void power_loss_yield(const struct cluster *cluster, uint64_t until_ms);
/* Returns true if this node has yielded, and has not voted since. */
bool power_loss_has_yielded(const struct power_loss *power);

/* Returns what keeps the cluster from recovering, once that has lasted some seconds. */
enum power_obstacle power_loss_obstacle(const struct power_loss *power);
/* Returns the wall clock's time of the last recovery that this process took part in, or 0. */
uint64_t power_loss_recovered_ms(const struct power_loss *power);
