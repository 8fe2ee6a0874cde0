/*
 * quorum_loss_plan.h — chooses the replica that takes over a group whose majority is lost, and
 * tells whether writes may be lost.  The module is pure.
 *
 * Read next: quorum_loss.h.
 */
#pragma once

#include "base/buffer.h"
#include "cluster/raft/quorum.h"

/* The Raft state of a replica, either as its node reports it or as the recovery orders it to
 * continue. */
struct loss_replica {
    uint32_t slot;
    bool leads;
    /* True if the replica may have lost entries that it acknowledged. */
    bool is_suspect;
    /* True if the replica cannot lead in its current state, for example because it is still
     * fetching a snapshot. */
    bool is_unfit;
    uint64_t term;
    uint64_t last_term, last_index;
    struct raft_config config;
};

/* Encodes a replica's state as u16 slot, u8 flags (1 `leads`, 2 `is_suspect`, 4 `is_unfit`), u64
 * term, u64 last term, u64 last index, and a u16 size followed by the Raft configuration
 * (cluster/raft/confchange.h). */
void loss_replica_write(const struct loss_replica *replica, struct buffer *out);
/* Decodes one replica's state from the start of the untrusted `bytes`, and advances past it.
 * Returns false if it is malformed. */
[[nodiscard]] bool loss_replica_read(struct slice *bytes, struct loss_replica *out);

struct loss_survivor {
    uint64_t node, incarnation;
    struct loss_replica replica;
};

enum loss_outcome {
    /* The group needs no recovery, because it has a leader or can elect one. */
    LOSS_NONE,
    /* No write is lost, because none can have been acknowledged without a surviving replica. */
    LOSS_COMPLETE,
    /* The lost replicas may have had writes that no surviving replica has. */
    LOSS_INCOMPLETE,
    /* No surviving node has any of the group's data. */
    LOSS_EMPTY,
    /* Some surviving nodes have the group's data, but none of them is fit to lead. */
    LOSS_STUCK,
};

/* Plans the recovery of one group that may have lost its majority.  `survivors` lists every
 * remaining node (at least one), whether or not it holds the group, and `voters_wanted` is a
 * group's normal number of voters.  Unless the result is LOSS_NONE or LOSS_STUCK,
 * survivors[*out_best] is to lead, with the term and configuration in `*out_order`. */
enum loss_outcome loss_plan(const struct loss_survivor *survivors, uint32_t count,
                            uint32_t voters_wanted, uint32_t *out_best,
                            struct loss_replica *out_order);
