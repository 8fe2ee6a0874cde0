/*
 * expiry.h — active expiry: leaders log the removal of expired keys and hash fields, in rounds.
 *
 * A client's write waits for everything that was logged before it.  So a group's round is small,
 * and the next one begins when it is applied.  While more has expired than a round can take, the
 * next round grows with the expiries that clients have set meanwhile, so they cannot outrun it.
 * Groups do not wait for each other.
 *
 * Read next: storage/kv/kv_expiry.c (what has expired), partition/shard_apply.c (the removal).
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>

struct shard;

struct expiry_group {
    /* The log index at which the group's newest expiry round ends, or 0 if there is no such round
     * to wait for. */
    uint64_t last_index;
    /* If is_behind is set, the number of keys and fields with an expiry that remain after the last
     * round. */
    uint64_t left;
    /* A round-robin counter that selects the group's next partition to check for expired keys. */
    uint32_t hand;
    /* True if the group's last expiry round reached its work limit before it had removed all
     * expired keys. */
    bool is_behind;
    bool wants_round;
};

struct expiry {
    /* True if some group may want to run an expiry round. */
    bool wants_round;
    /* A round-robin counter that selects the next group to run an expiry round. */
    uint32_t hand;
    /* The expiry state of each Raft group, indexed by replica slot. */
    struct expiry_group groups[PARTITIONS_MAX];
};

/* Requests an expiry round in each group.  It is called `hz` times a second. */
void expiry_look(struct expiry *expiry, const struct shard *shard);
/* Runs some of the expiry rounds that are ready.  Call it in each iteration of the event loop in
 * which the node may append to the log. */
void expiry_step(struct expiry *expiry, struct shard *shard);
/* Returns true if some group's expiry round can begin right now. */
bool expiry_has_work(const struct expiry *expiry, const struct shard *shard);
