/*
 * read_leases.h — the node's side of followers' read leases, whose Raft logic is in
 * cluster/raft/read_lease.c.
 *
 * The module decides whether a node takes part.  It also returns the leases of a node that is about
 * to stop accepting entries, so that no write has to wait for them to expire.
 *
 * It also tracks the leader's time, by which keys expire.  A grant carries the leader's wall clock,
 * and the lease holder knows only bounds on what that clock has shown since.  A read of a key that
 * may expire within those bounds needs a read index.
 *
 * Nothing here is called unless the option follower_leases is set.
 *
 * Read next: request/exec/read/local_reads.h.
 */
#pragma once

#include <stdint.h>

struct consensus;
struct replica;

/* A read lease holder's estimate of what the leader's wall clock shows now. */
struct leader_time {
    /* The best estimate of the leader's wall clock.  Reads use it as their current time. */
    uint64_t about_ms;
    /* An upper bound on the leader's wall clock, unless that clock has been set forward. */
    uint64_t latest_ms;
};

/* Decides whether the node grants and holds read leases, and returns its leases if it stops.
 * Without `is_willing` it does neither.  Call it once per iteration of the event loop. */
void read_leases_follow(struct consensus *consensus, bool is_willing);
/* Gives up this node's read leases, and tells the leaders at once.  The keepalive thread may call
 * this while a command runs. */
void read_leases_return(struct consensus *consensus);
/* Returns how old consensus->wall_ms is.  A lease grant carries that age in its field `commit`,
 * because the holder needs a time that was read after its request, and a long command may have run
 * earlier in the loop's iteration. */
uint64_t read_leases_turn_ms(const struct consensus *consensus);
/* Records the leader's time if the replica has just been granted a read lease, and logs a follower
 * that was barred from leases.  Call it after each Raft step. */
void read_leases_note_step(struct consensus *consensus, struct replica *replica);

/* Returns true if the replica holds a read lease, so that its log has everything that was committed
 * when consensus->now_ms was read.  *out_time is then set to the leader's estimated time. */
[[nodiscard]] bool read_lease_holds(const struct consensus *consensus,
                                    const struct replica *replica, struct leader_time *out_time);
/* Records that the read lease has served a read.  In the second half of the lease, this makes the
 * replica request a renewal. */
void read_lease_use(const struct consensus *consensus, struct replica *replica);
