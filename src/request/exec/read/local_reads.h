/*
 * local_reads.h — STRONG reads that this node's own replica answers, whether it leads or follows.
 *
 * All reads of a turn share one read index for each group (cluster/raft/read_index.c).  A follower
 * asks its leader for it.  They wait here until it is confirmed and applied, and then run together.
 * The index comes with the time of the leader's clock, by which keys expire.
 *
 * Whatever is not plain goes to the leader as any request does (forward.h):
 *
 *   the replica    is incomplete, distrusted or halted, or does not get there within a heartbeat
 *   the leader     names no time: it wants to see which keys are used, or a partition is in dispute
 *   the key        may be changed by what is under way (partition/settled.h), or its memory is bad
 *
 * In order.  A read is taken only while nothing else of its connection is under way in the group.
 * Whatever follows it and is not taken as well sends it to the leader first.  Behind one that goes
 * there, those of its connection follow.
 *
 * Read next: route.c, seen.h.
 */
#pragma once

#include "answer/pending.h"

#include <stdbool.h>
#include <stdint.h>

struct local_read;
struct dispatch;
struct replica;
struct request;

/* Part of struct dispatch; zeros to begin with. */
struct local_reads {
    struct local_read *items; /* owned, in the order in which they came */
    uint32_t count, capacity;
    struct late_spares spares;
    uint64_t answered, to_leader; /* statistics */
};

void local_reads_free(struct local_reads *reads); /* the askers get no answer */

/* For each request of a client to a group.  True: it is answered exactly once, not before this
 * returns.  False: it is to go its way, and no read of its connection waits here any more. */
bool local_reads_take(struct dispatch *dispatch, struct replica *replica,
                      const struct request *request);

/* Once per iteration, after apply and before forward_flush. */
void local_reads_flush(struct dispatch *dispatch);
uint64_t local_reads_deadline_ms(const struct local_reads *reads); /* UINT64_MAX: none */

/* The groups are about to be others: all reads go to the leaders. */
void local_reads_leave_groups(struct dispatch *dispatch);
