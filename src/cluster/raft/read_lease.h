/*
 * read_lease.h — the bookkeeping of followers' read leases (read_lease.c); part of struct raft.
 *
 * A lease is named by the number of the READ that asked for it.  Those numbers only grow, also
 * across the holder's restarts (read_index.c).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* What a leader knows of one follower's lease.  Times are of the leader's clock. */
struct raft_grant {
    /* The follower's READ that is waiting asks for a lease, and came from this boot; 0: neither. */
    uint64_t wanted_boot;
    /* No READ up to this number gets a lease any more: it was granted one, or has returned it. */
    uint64_t seq;
    /* The lease is surely over at this time; 0: it was returned, or is over. */
    uint64_t until_ms;
    /* The process with this boot was granted the lease, and has the log up to `received`. */
    uint64_t boot, received;
    /* A majority has this entry, and has waited for the holder since awaited_ms; 0: none. */
    uint64_t awaited, awaited_ms;
    /* The follower has delayed a commit, and gets no lease before this time. */
    uint64_t barred_until_ms;
    /* The length of that bar, which the next one doubles. */
    uint32_t bar_ms;
    /* The round trip of the latest heartbeat that the follower answered. */
    uint32_t trip_ms;
};

/* What a leader knows of all leases together. */
struct raft_grants {
    /* Some follower may hold a lease. */
    bool has_holders;
    /* With holders, the first lease that holds up a commit ends then; UINT64_MAX: none does. */
    uint64_t deadline_ms;
    /* Leases were recalled, and none is granted before this time. */
    uint64_t paused_until_ms;
};

/* What a follower knows of its own lease.  Times are of its own clock. */
struct raft_holding {
    /* The latest READ that asked for a lease had this number, and left at this time. */
    uint64_t wanted_seq, wanted_ms;
    /* Leases up to this number were returned, even if they have yet to arrive. */
    uint64_t returned_seq;
    /* The lease lasts from asked_ms to until_ms, and is of use once the log has `index`. */
    uint64_t asked_ms, until_ms, index;
    /* The leader may wait for receipts until this time.  The latest one named `receipted`. */
    uint64_t receipts_until_ms, receipted;
};
