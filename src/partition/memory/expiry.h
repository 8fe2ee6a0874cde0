/*
 * expiry.h — leaders log the removal of keys and fields that are due, in rounds.
 *
 * A client's write waits for all that was logged before it.  So a group's round is small, and the
 * next one begins when it is applied.  While more is due than a round takes, the next one grows
 * with the expiries that clients have set meanwhile, so they cannot outrun it.  Groups do not wait
 * for each other.
 *
 * Read next: storage/kv/kv_expiry.c (what is due), partition/shard_apply.c (the removal).
 */
#pragma once

#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct shard;

struct expiry_group {
    uint64_t last_index; /* of its newest round; 0: applied */
    uint64_t left;       /* is_behind: the keys and fields with an expiry that this round leaves */
    uint32_t hand;       /* counts the partitions that have had their turn */
    bool is_behind;      /* that round was cut short */
    bool wants_round;
};

struct expiry {
    bool wants_round;                           /* some group may */
    uint32_t hand;                              /* counts the groups that have had their turn */
    struct expiry_group groups[PARTITIONS_MAX]; /* by slot */
};

/* `hz` times a second: each group is to remove what is due. */
void expiry_look(struct expiry *expiry, const struct shard *shard);
/* Each iteration in which the node may log: begins some of the rounds that can begin. */
void expiry_step(struct expiry *expiry, struct shard *shard);
/* A round can begin right now. */
bool expiry_has_work(const struct expiry *expiry, const struct shard *shard);
