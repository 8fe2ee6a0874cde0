/*
 * consensus_internal.h — what the files of consensus owe each other.
 *
 *   consensus.c   steps, and what they want done
 *   pace.c        the timing that all members keep to
 *   leadership.c  what a change of leader counts and logs
 *   retention.c   how much of a log stays in memory
 *   regroup.c     replicas give way to those of another layout
 */
#pragma once

#include "replication/consensus.h"

/* A replica with this node's options; NULL: its log contradicts its base. */
struct replica *consensus_replica_new(const struct consensus *consensus, uint32_t group,
                                      const struct replica_log *log);

/* Records in the AOF. */
void consensus_log_hard_state(struct consensus *consensus, struct replica *replica, bool more);
void consensus_log_layout(struct consensus *consensus, bool more);
void consensus_log_begin(struct consensus *consensus, const struct replica *replica,
                         const struct log_begin *begin, bool more);

/* The log from here on is needed for the replica's partitions, unless more of it is. */
void consensus_need_log(struct consensus *consensus, const struct replica *replica,
                        uint64_t sequence);

/* Gives all replicas the timing that the members have in common. */
void consensus_pace_follow(struct consensus *consensus);
/* Takes a member's timing from its greeting. */
void consensus_pace_note(struct consensus *consensus, const struct peer_hello *hello);

/* Freezes or thaws the replica, by its END and the attempts that are over. */
void consensus_freeze_follow(const struct consensus *consensus, struct replica *replica);

/* Raft's role, term or leader is another one than before this step, when they were these. */
void leadership_note(struct consensus *consensus, struct replica *replica, enum raft_role role,
                     uint64_t leader);

/* Raft's log gets memory for so many entries more, if it may have it. */
void retention_make_room(struct replica *replica, uint64_t entries);
