/*
 * read_leases.h — the driver's part of followers' read leases (cluster/raft/read_lease.c).
 *
 * It decides whether a node takes part, and returns the leases of one that is about to stop taking
 * entries, so that no write has to wait for them to run out.
 *
 * It also keeps the leader's time, by which keys expire.  A grant carries the leader's wall clock,
 * and the holder knows only bounds on what that clock has shown since.  A key that may be due
 * within those bounds needs a read index.
 *
 * Nothing here is called unless the option follower_leases is set.
 *
 * Read next: request/exec/read/local_reads.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct consensus;
struct replica;

/* What the leader's wall clock shows now. */
struct leader_time {
    /* Replies go by this time. */
    uint64_t about_ms;
    /* The clock shows no more than this, unless it was set. */
    uint64_t latest_ms;
};

/* Once an iteration.  Without `is_willing` the node neither grants nor holds leases. */
void read_leases_follow(struct consensus *consensus, bool is_willing);
/* Sends word at once.  The keepalive thread may call this while a command runs. */
void read_leases_return(struct consensus *consensus);
/* Returns how old consensus->wall_ms is.  A grant carries that in `commit`, because the holder
 * needs a time that was read after it asked, and a long command may have run earlier in the turn.
 */
uint64_t read_leases_turn_ms(const struct consensus *consensus);
/* After each step of the replica. */
void read_leases_note_step(struct consensus *consensus, struct replica *replica);

/* Whether the replica's log has everything that was committed when consensus->now_ms was read. */
MUST_USE bool read_lease_holds(const struct consensus *consensus, const struct replica *replica,
                               struct leader_time *out_time);
/* The lease has confirmed a read.  In its second half, that makes the replica ask for the next. */
void read_lease_use(const struct consensus *consensus, struct replica *replica);
