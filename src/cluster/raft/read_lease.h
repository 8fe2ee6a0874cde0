/*
 * read_lease.h — the state of followers' read leases (read_lease.c), which is part of struct raft.
 *
 * A lease is identified by the sequence number of the READ message that asked for it.  These
 * numbers only grow, even across restarts of the lease holder (read_index.c).
 */
#pragma once

#include <stdint.h>

/* What a leader knows of one follower's lease.  Times are of the leader's clock. */
struct raft_grant {
    /* The boot number of the follower process whose pending READ asks for a lease, or 0 if no
     * pending READ asks for one. */
    uint64_t wanted_boot;
    /* The follower's read index requests (READ) up to this sequence number get no more leases,
     * because their lease was already granted or returned. */
    uint64_t seq;
    /* The time by which the lease has certainly expired, or 0 if it was returned or has expired. */
    uint64_t until_ms;
    /* The boot number of the follower process that was granted the lease, and the last log index
     * that this process has received. */
    uint64_t boot, received;
    /* The index of an entry that a majority has but whose commit waits for the lease holder (0 if
     * none), and the time at which the wait began. */
    uint64_t awaited, awaited_ms;
    /* The follower gets no lease before this time, because it has delayed a commit. */
    uint64_t barred_until_ms;
    /* The length of the follower's latest ban from leases.  The next ban is twice as long. */
    uint32_t bar_ms;
    /* The round trip of the latest heartbeat that the follower answered. */
    uint32_t trip_ms;
};

/* The leader's summary of all read leases that it has granted. */
struct raft_grants {
    /* True if some follower may still hold a read lease. */
    bool has_holders;
    /* The time at which the first lease that blocks a commit expires, or UINT64_MAX if none blocks.
     * It is valid only if `has_holders` is set. */
    uint64_t deadline_ms;
    /* The leader has recalled its read leases, and grants no new ones before this time. */
    uint64_t paused_until_ms;
};

/* What a follower knows of its own lease.  Times are of its own clock. */
struct raft_holding {
    /* The sequence number and the send time of the latest READ message that asked for a lease. */
    uint64_t wanted_seq, wanted_ms;
    /* Leases asked for by read index requests (READ) up to this sequence number count as returned,
     * even if their grant has yet to arrive. */
    uint64_t returned_seq;
    /* The lease lasts from `asked_ms` to `until_ms`, and can be used once the follower's log has
     * reached `index`. */
    uint64_t asked_ms, until_ms, index;
    /* The time until which the leader may wait for this follower to confirm received entries, and
     * the last index that it has confirmed. */
    uint64_t receipts_until_ms, receipted;
};
