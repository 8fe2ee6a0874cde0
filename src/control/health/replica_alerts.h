/*
 * replica_alerts.h — each member's health report: its disk, and the replicas that are far behind,
 * or stuck although their leader has more entries.  The identifiers call a health problem
 * `trouble`.
 *
 * Only a leader sees which of its followers are stuck.  So each node posts what it sees, and every
 * node can name these replicas (NODES, INFO, the log).
 *
 * A node that is not ALIVE is not counted, because its state says enough.  Neither is a node that
 * waits for snapshots while it is receiving some.
 *
 * Read next: replica_alerts_wire.h, board.h, leaderless_groups.h.
 */
#pragma once

#include "control/health/replica_alerts_wire.h"

#include <stdint.h>

struct board;
struct consensus;
struct io;
struct log;
struct snapshot_transfers;
struct trouble;

/* What the module borrows from its node. */
struct trouble_ground {
    struct board *board;
    const struct members *members;
    const struct consensus *consensus;
    const struct snapshot_transfers *transfers;
    const enum disk_state *disk;
    struct io *io;
    struct log *log;
    bool (*is_alive)(const void *context, uint64_t member);
    const void *context;
};

struct trouble *trouble_new(const struct trouble_ground *ground, uint32_t replicas);
/* Frees the state of the health checks.  NULL is allowed. */
void trouble_free(struct trouble *trouble);
/* Looks for stuck replicas, and reports and logs them.  Call it a few times a second. */
void trouble_step(struct trouble *trouble);
/* Makes the next step send this node's health report at once, because it has changed. */
void trouble_hurry(struct trouble *trouble);
/* Forgets the followers' progress after a split or merge. */
void trouble_regroup(struct trouble *trouble);

/* Returns the node's health report, or NULL if it has recently reported no problem.  `trouble` may
 * be NULL. */
const struct trouble_word *trouble_report(const struct trouble *trouble, uint64_t node);
/* Sums up what all leaders report about the node's replicas.  A replica is stuck if it has made no
 * progress for ten seconds although its leader has more entries.  `trouble` may be NULL. */
struct trouble_item trouble_of(const struct trouble *trouble, uint64_t node);
